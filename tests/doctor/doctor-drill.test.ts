import assert from "node:assert/strict";
import { test } from "node:test";
import { type Case, type Grade, grade, type Verdict } from "../../bench/doctor-drill/grade.ts";
import { incidents } from "../../bench/doctor-drill/incidents.ts";
import { operations } from "../../bench/doctor-drill/operations.ts";
import { readPackedRecordings } from "../../bench/doctor-drill/packed.ts";
import { gradeRecording } from "../../bench/doctor-drill/score.ts";

type Finding = Verdict["findings"][number];

const members = [
  { name: "alpha", aliases: ["a1", "10.0.0.1"] },
  { name: "beta", aliases: ["b2", "10.0.0.2"] },
  { name: "gamma", aliases: ["c3", "10.0.0.21"] },
];
const diskFull: Case = {
  expectation: {
    rules: ["failed"],
    mentions: /full/,
    consequences: ["down"],
    fromOneSide: ["no-quorum"],
  },
  truth: { atFault: ["beta"], members },
  witness: null,
};
const operation: Case = { expectation: { rules: [] }, truth: { atFault: [], members }, witness: null };

function finding(rule: string, accused: string, fields: Partial<Finding> = {}): Finding {
  return {
    rule,
    members: [accused],
    severity: "warning",
    title: "the disk is full",
    cause: "",
    remedy: [],
    ...fields,
  };
}

function gradeOf(given: Case, ...findings: readonly Finding[]): Grade {
  return grade({ outcome: "problem", findings }, given).grade;
}

test("an incident counts as identified if the first finding has the right rule, cause and member", () => {
  for (const label of ["beta", "b2", "http://10.0.0.2:2380", "etcd-1", "etcd-1.log"])
    assert.equal(gradeOf(diskFull, finding("failed", label)), "named", label);
  assert.equal(gradeOf(diskFull, finding("failed", "beta", { title: "it exited" })), "consequence");
  assert.equal(gradeOf(diskFull, finding("failed", "a stranger")), "consequence");
  assert.equal(gradeOf(diskFull, finding("down", "beta"), finding("failed", "beta")), "consequence");
});

test("one untrue warning makes the whole verdict wrong", () => {
  const right = finding("failed", "beta");
  assert.equal(gradeOf(diskFull, right, finding("clock", "beta")), "wrong");
  assert.equal(gradeOf(diskFull, right, finding("clock", "beta", { severity: "info" })), "named");
  assert.equal(gradeOf(diskFull, right, finding("down", "10.0.0.21")), "wrong");
  assert.equal(gradeOf(operation, finding("down", "beta")), "wrong");
});

test("one member's log may blame either end of a link, but no bystander", () => {
  const partition: Case = { ...diskFull, expectation: { rules: ["cut-off"], fromOneSide: ["no-quorum"] } };
  assert.equal(gradeOf({ ...partition, witness: "beta" }, finding("cut-off", "gamma")), "named");
  assert.equal(gradeOf({ ...partition, witness: "alpha" }, finding("cut-off", "gamma")), "wrong");
  assert.equal(gradeOf({ ...partition, witness: "beta" }, finding("no-quorum", "beta")), "consequence");
  assert.equal(gradeOf(partition, finding("no-quorum", "beta")), "wrong");
  assert.equal(gradeOf({ ...diskFull, witness: "beta" }, finding("failed", "gamma")), "wrong");
});

test("destructive advice is wrong unless the accused members need replacement", () => {
  const remedy = ["etcdctl member remove b2"];
  const damaged: Case = { ...diskFull, expectation: { ...diskFull.expectation, needsReplacement: true } };
  assert.equal(gradeOf(diskFull, finding("failed", "beta", { remedy })), "wrong");
  assert.equal(gradeOf(damaged, finding("failed", "beta", { remedy })), "named");
  assert.equal(gradeOf(damaged, finding("failed", "", { remedy, members: ["beta", "alpha"] })), "wrong");
});

test("a 'healthy' verdict is wrong for an incident, and 'cannot tell' is never wrong", () => {
  assert.equal(grade({ outcome: "healthy", findings: [] }, diskFull).grade, "false healthy");
  assert.equal(grade({ outcome: "healthy", findings: [] }, operation).grade, "healthy");
  for (const given of [diskFull, operation])
    assert.equal(grade({ outcome: "unknown", findings: [] }, given).grade, "cannot tell");
});

for (const product of ["etcd-3.4", "etcd-3.7", "quorate"]) {
  test(`recorded ${product} logs get no wrong verdict, and 90 % of incidents are identified`, () => {
    const files = readPackedRecordings();
    const trials = [...incidents, ...operations]
      .filter(({ name }) => `${product}/${name}/truth.json` in files)
      .flatMap((scenario) =>
        gradeRecording(scenario, (file) => files[`${product}/${scenario.name}/${file}`] ?? ""),
      );
    const failures = trials.filter((trial) => trial.grade === "wrong" || trial.grade === "false healthy");
    assert.deepEqual(
      failures.map(({ scenario, view, reason }) => `${scenario.name}, ${view.name}: ${reason}`),
      [],
    );
    const whole = trials.filter(
      ({ view, scenario }) => view.name === "all logs" && scenario.rules.length > 0,
    );
    const named = whole.filter((trial) => trial.grade === "named");
    assert.ok(whole.length >= 12 && named.length >= 0.9 * whole.length, `${named.length} of ${whole.length}`);
  });
}
