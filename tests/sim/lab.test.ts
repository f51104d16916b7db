/** `quorate lab` on real processes, and the commands of its guides. Timing thresholds are not asserted. */

import assert from "node:assert/strict";
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { connect } from "@quorate/client";
import type { RunRecord } from "@quorate/sim";
import { isInstalled, Subprocess, scratch } from "@quorate/testkit";
import { program, startTestbed } from "@quorate/testkit/fixtures/processes";
import { isDrill, onlyInDrills } from "../support/drill.ts";
import { runRejected } from "../support/rejected-command.ts";

const folder = scratch();
const onlyDrills = onlyInDrills("the guide's commands run the lab");
const needs = (tool: string) =>
  !(process.getuid?.() === 0 && isInstalled(tool)) && `it takes root and ${tool}`;
const document = (name: string) => readFileSync(new URL(`../../docs/${name}.md`, import.meta.url), "utf8");
const commandsOf = (name: string) =>
  [...document(name).matchAll(/^quorate (.*)$/gm)].map(([, line = ""]) => line);
writeFileSync(
  join(folder, "mine.yaml"),
  /```yaml\n(.*?)```/s.exec(document("guide-failure-handling"))?.[1] ?? "",
);

async function quorate(line: string) {
  const child = new Subprocess([process.execPath, program, ...line.split(" ")], { cwd: folder });
  const { code } = await child.ended;
  return { code, said: [...child.stdout, ...child.stderr, ""].join("\n") };
}

/** Runs the lab, asserts that its checks pass, and returns the records. */
async function passing(line: string): Promise<readonly RunRecord[]> {
  const { code, said } = await quorate(`${line} --report report --out runs`);
  assert.ok(code === 0 || code === 6, said);
  assert.match(said, / [0-9a-f]{8}$/m);
  assert.match(said, /^no acknowledged write is lost \(S12\) +(\d+ )?passed$/m);
  assert.doesNotMatch(readFileSync(join(folder, "report/report.html"), "utf8"), / in 0 terms/);
  const { runs } = JSON.parse(readFileSync(join(folder, "report/report.json"), "utf8")) as {
    runs: RunRecord[];
  };
  for (const { finding, problem, figures } of runs) {
    assert.deepEqual(finding, { kind: "pass" });
    assert.doesNotMatch(problem ?? "", /never happened|must not/);
    assert.ok(figures.answered > 0 && figures.faults > 0, said);
  }
  return runs;
}

for (const line of commandsOf("guide-failure-handling")) {
  const skip =
    (line.includes("--target etcd") && onlyInDrills("the guide's other commands run the lab")) ||
    (line.includes("--target etcd") && !isInstalled("etcd") && "etcd is not installed");
  test(`guide command works: quorate ${line}`, { skip }, async (t) => {
    if (line.startsWith("sim")) return assert.equal((await quorate(line)).code, 0);
    if (!line.includes("--endpoints")) {
      const [run] = await passing(line);
      const ends = run?.measurement?.timeline?.lanes.flatMap((lane) => lane.ends);
      assert.equal(ends?.length, line.includes("leader-lost") ? 1 : 0, "only faults show as kills");
      return assert.notDeepEqual(run?.measurement?.outages ?? [], [], "a leader was lost");
    }
    const cluster = await startTestbed("quorate");
    t.after(() => cluster.stop());
    await using client = await connect({ endpoints: cluster.hosts.split(",") });
    await client.put("quorate-lab/somebody else's", "stays");
    await passing(line.replace(/--endpoints \S+/, `--endpoints ${cluster.hosts}`));
    assert.deepEqual(
      (await client.getAll()).map((row) => row.text()),
      ["stays"],
    );
  });
}

test("a cluster that never recovers fails its recovery threshold, in the simulator and the lab", async () => {
  const faults = [{ kind: "pod-failure", atMs: 1000, selector: { mode: "all" } }];
  const scenario = { name: "outage", members: 1, safetyMs: 1500, faults, thresholds: { recoveryMaxMs: 500 } };
  writeFileSync(join(folder, "outage.json"), JSON.stringify(scenario));
  for (const command of ["sim", "lab"]) {
    const { code, said } = await quorate(`${command} --scenario outage.json --out outage`);
    assert.match(said, /threshold recoveryMaxMs: the cluster did not recover/);
    assert.equal(code, 6);
  }
});

test("the lab fails a run whose writes pause for longer than the scenario expects", async () => {
  // A run without any acknowledged write is undecided, so the clients get some time first.
  const faults = [{ kind: "pod-failure", atMs: 3000, selector: { mode: "all" } }];
  const expect = { unansweredMs: { atMost: 500 } };
  writeFileSync(
    join(folder, "pause.json"),
    JSON.stringify({ name: "pause", members: 1, safetyMs: 4000, faults, expect }),
  );
  const { code, said } = await quorate("lab --scenario pause.json --out pause");
  assert.match(said, /without a response to a command is \d+ ms; expected: 0 to 500 ms/);
  assert.match(said, /; the cluster did not recover from the loss of its leader/);
  assert.notEqual(code, 0);
});

test("the scenarios in what-happens-when.md exist and pass", async () => {
  const lines = commandsOf("what-happens-when");
  assert.equal(lines.length, 7);
  const { said: book } = await quorate("sim --list");
  for (const line of lines) assert.match(book, new RegExp(`^${line.replace("sim --scenario ", "")} `, "m"));
  for (const line of isDrill ? lines : lines.slice(0, 1)) assert.equal((await quorate(line)).code, 0, line);
});

test("the lab catches an unsynced acknowledgement, and keeps the member's data", {
  skip: needs("strace"),
}, async () => {
  writeFileSync(
    join(folder, "hasty.cjs"),
    `const fs = require("node:fs"), { write } = fs;
    fs.write = (handle, bytes, from, length, position, done) => {
      if (!/log-\\d/.test(fs.readlinkSync("/proc/self/fd/" + handle)) || length > 65536 || position === 0) return write(handle, bytes, from, length, position, done);
      write(handle, Buffer.from(bytes), from, length, position, () => {});
      setImmediate(done, null, length);
    };
    require("node:module").syncBuiltinESMExports();`,
  );
  writeFileSync(
    join(folder, "hasty"),
    `#!/bin/sh\nexec "${process.execPath}" -r ./hasty.cjs "${program}" "$@"\n`,
    { mode: 0o755 },
  );
  const { code, said } = await quorate(
    "lab --scenario killed-while-writing --members 1 --program ./hasty --out caught",
  );
  assert.match(said, /violation of S12 .* acknowledged writes were lost/);
  assert.match(said, /\(V3\) +passed\n.*\(S12\) +failed\n.*\(S5\) +not run$/m);
  assert.equal(code, 4);
  assert.ok(readdirSync(join(folder, /kept: (.*)/.exec(said)?.[1] ?? "")).includes("a.log"));
});

test("soak checks a round with TLS, and leaves nothing behind", {
  timeout: 120_000,
}, async () => {
  const { code, said } = await quorate(
    `lab soak --duration 100ms --round 1s --seed 1 --workload keys --members ${isDrill ? 3 : 1} --out soak`,
  );
  assert.equal(code, 0, said);
  assert.match(said, /^passed: 1 round in \S+, [1-9]\d* calls .*, (?:1 fault|(?!1 )[1-9]\d* faults),/m);
  assert.deepEqual(readdirSync(join(folder, "soak")), []);
});

test("soak reports a violation, and keeps the trace and the logs", { timeout: 60_000 }, async () => {
  writeFileSync(join(folder, "broken"), "#!/bin/sh\necho out of order\nexit 1\n", { mode: 0o755 });
  const { code, said } = await quorate("lab soak --members 1 --program ./broken --out failed");
  assert.equal(code, 4, said);
  assert.match(said, /^X4: .*\nviolation of X4 .*: a exited: exit code 1: out of order$/m);
  const kept = readdirSync(/^kept: (\S+)/m.exec(said)?.[1] ?? "");
  assert.ok(kept.includes("trace.log") && kept.includes("a.log"));
});

test("the eight default scenarios and two more pass", {
  skip: onlyDrills || needs("strace"),
}, async () => {
  assert.equal((await passing("lab")).length, 8);
  await passing("lab --scenario killed-while-writing --scenario busy-machine");
});

test("the lab partitions network namespaces", {
  skip: onlyDrills || needs("nft"),
}, async () => {
  const [run] = await passing("lab --scenario one-way-links --network namespaces");
  assert.ok((run?.measurement?.elections.leaderChanges ?? 0) >= 2);
});

test("the lab rejects a scenario file with a mistake, or with a part that it cannot inject", async () => {
  const one = (fault: object) => ({ faults: [{ atMs: 1000, ...fault }] });
  const path = join(folder, "mistake.json");
  for (const [fields, remedy] of [
    [{ expect: { never: ["life kiled"] } }, /expect.never\[0\] .* did you mean life killed\?/],
    [{ settings: { timing: { electionMinMS: 200 } } }, /did you mean electionMinMs\?/],
    [one({ kind: "x-link-cut", links: ["a>b", "z>a"] }), /links\[1\] .* no such member/],
    [one({ kind: "io-fault", errno: "EIO", methods: ["wirte"] }), /did you mean write\?/],
    [one({ kind: "io-fault", errno: "EIO", methods: ["rename"] }), /has the method rename/],
    [one({ kind: "pod-kill", losesPower: true }), /has losesPower/],
    [one({ kind: "stress-cpu", workers: 1, selector: { mode: "x-names", value: ["a"] } }), /has a selector/],
    [
      { topology: "ring", settings: { leaseReads: true }, workload: { parameters: { leases: 1 } } },
      /cannot apply topology, settings.leaseReads, workload.parameters.leases;/,
    ],
  ] as const) {
    writeFileSync(path, JSON.stringify({ name: "seed 7", ...fields }));
    assert.match((await runRejected("lab", "--scenario", path)).stderr, remedy);
  }
});

test("the lab fails a scenario whose faults find only a dead member, whatever its name", async () => {
  const selector = { mode: "x-names", value: ["c"] };
  const faults = [
    { kind: "pod-failure", atMs: 0, selector },
    { kind: "pod-kill", atMs: 200, selector },
    { kind: "network-partition", atMs: 200, selector },
  ];
  writeFileSync(join(folder, "dead.json"), JSON.stringify({ name: "seed 7", safetyMs: 1500, faults }));
  const { code, said } = await quorate("lab --scenario dead.json --out dead");
  assert.equal(code, 6, said);
  assert.match(
    said,
    /fault f2 \(pod-kill\) was not injected.*fault f3 \(network-partition\) was not injected/,
  );
});

test("the lab rejects unsupported requests with a remedy", async () => {
  for (const [line, remedy] of [
    ["--scenario fast-clock", /x-clock-drift.* can only be simulated/],
    ["--scenario leader-lost --endpoints 127.0.0.1:1", /needs access to the members' machines/],
    ["--scenario delay-and-partition --network namespaces", /is injected by the proxy/],
    ["--scenario leader-lots", /did you mean leader-lost/],
    ["--endpoints 127.0.0.1:1 --user root:secret", /^(?!.*secret).*QUORATE_PASSWORD/],
    [
      "--scenario leader-lost --target etcd --program /no/such/etcd",
      /is unavailable before any fault.*\/no\/such\/etcd ENOENT/,
    ],
  ] as const)
    assert.match((await runRejected("lab", ...line.split(" "))).stderr, remedy);
});
