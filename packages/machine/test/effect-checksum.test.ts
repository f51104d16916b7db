/** Which differences between two runs of a command change its checksum, and the stored forms of the comparison. */

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { defineMachine } from "../src/define-machine.ts";
import { MachineRunner } from "../src/index.ts";

const initial = () => ({
  one: { n: 0, text: "" },
  other: { n: 0, text: "" },
  list: [1, 2, 3],
  map: new Map<unknown, unknown>(),
  at: new Date(0),
  bytes: new Uint8Array(2),
});
type Run = (state: ReturnType<typeof initial>) => unknown;

function runnerOf(run: Run): MachineRunner {
  const runner = new MachineRunner(defineMachine({ initial: initial(), commands: { run } }));
  runner.compareAs(1);
  return runner;
}

function sumOf(run: Run): number | undefined {
  const runner = runnerOf(run);
  const requests = [
    { kind: "mark", topic: "outcomes" },
    { kind: "command", name: "run", input: null },
  ] as const;
  runner.apply(
    requests.map((request, at) => ({ index: at + 2, term: 1, data: runner.encode(request, true) })),
  );
  return runner.comparison.state?.sum;
}

test("checksum: commands with other effects have other checksums", () => {
  const runs: Run[] = [
    () => undefined,
    () => 0,
    () => -0,
    () => "0",
    () => 0n,
    () => [0],
    () => assert.fail(),
    ({ one }) => void (one.n = 1),
    ({ one }) => void (one.n = 1.5),
    ({ other }) => void (other.n = 1),
    ({ one, other }) => void ([one.n, other.n] = [1, 2]),
    ({ one, other }) => void ([one.n, other.n] = [2, 1]),
    ({ one }) => void (one.text = `${"x".repeat(100)}a`),
    ({ one }) => void (one.text = `${"x".repeat(100)}b`),
    ({ list }) => void list.pop(),
    ({ list }) => void list.shift(),
    ({ map }) => void map.set("a", 1).set("b", 1),
    ({ map }) => void map.set("b", 1).set("a", 1),
    ({ map }) => void map.set(1, { deep: [1] }),
    ({ map }) => void map.set(1, { deep: [2] }),
    ({ map, one }) => void map.set(1, one),
    ({ map, other }) => void map.set(1, other),
    ({ map, one }) => void map.set(1, [one]),
    ({ map, other }) => void map.set(1, [other]),
    ({ at }) => void at.setTime(1),
    ({ at }) => void at.setTime(2),
    ({ bytes }) => void (bytes[0] = 1),
    ({ bytes }) => void (bytes[1] = 1),
  ];
  assert.equal(new Set(runs.map(sumOf)).size, runs.length);
});

test("checksum: reordered or repeated writes, further reads and another error text change nothing", () => {
  const pairs: [Run, Run][] = [
    [
      ({ one, other }) => void ([one.n, other.n] = [1, 2]),
      ({ other, one, list }) => void ([other.n, one.n] = [2, list[0] ?? 0]),
    ],
    [({ one }) => (one.n += 2), ({ one }) => ++one.n && ++one.n],
    [() => undefined, ({ one }) => void (one.n = 0)],
    [
      (state) => void (state.map.set(1, {}), (state.list = [4])),
      (state) => void ((state.list = [4]), state.map.set(1, {})),
    ],
    [() => assert.fail("one"), () => assert.fail("other")],
  ];
  for (const [one, other] of pairs) assert.equal(sumOf(one), sumOf(other), String(one));
});

/** It makes every kind of change. */
const recordedCommand: Run = (state) => {
  state.map.set(`key ${state.one.n++}`, { text: "x".repeat(100), other: state.other }).delete("key 0");
  state.list.splice(1, 2, 0.5, -7, 2 ** 40);
  state.at.setTime(state.one.n);
  state.bytes[1] = state.one.n;
  return [state.map.size, "é"];
};

test("checksum: a recorded snapshot and log of comparison 1 replay, and an edited command does not", () => {
  const { snapshot, entries } = JSON.parse(
    readFileSync(new URL("comparison-1.json", import.meta.url), "utf8"),
  ) as { snapshot: string; entries: string[] };
  const replay = (run: Run): MachineRunner => {
    const runner = runnerOf(run);
    const writer = runner.restore();
    for (const byte of Uint8Array.fromHex(snapshot)) writer.write(Uint8Array.of(byte));
    writer.finish();
    runner.apply(
      entries.map((hex: string, at: number) => ({ index: at + 10, term: 1, data: Uint8Array.fromHex(hex) })),
    );
    return runner;
  };
  assert.equal(replay(recordedCommand).comparison.state?.outcomes.confirmedIndex, 11);
  assert.throws(
    () => replay((state) => (state.other.n++, recordedCommand(state))),
    /outcomes of entries 3–11 differ/,
  );
});

test("comparison: the majority decides about a member that has reported another checksum before", () => {
  const replay = (ofMajority: (own: number) => number): MachineRunner => {
    const runner = runnerOf(() => 1);
    const apply = (index: number, request: Parameters<MachineRunner["encode"]>[0]) =>
      runner.apply([{ index, term: 1, data: runner.encode(request, true) }]);
    apply(2, { kind: "mark", topic: "outcomes" });
    apply(3, { kind: "command", name: "run", input: null });
    apply(4, { kind: "mark", topic: "outcomes" });
    const own = runner.comparison.state?.sum ?? 0;
    for (const [at, sum] of [own + 1, ofMajority(own), ofMajority(own)].entries())
      apply(5 + at, { kind: "report", topic: "outcomes", index: 4, member: at + 1, sum, voters: [1, 2, 3] });
    return runner;
  };
  assert.equal(replay((own) => own).comparison.state?.outcomes.confirmedIndex, 4);
  assert.throws(() => replay((own) => own + 1), /differ from those that this member has logged/);
});
