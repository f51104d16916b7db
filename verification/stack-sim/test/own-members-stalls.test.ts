/**
 * Members of `startMember` log their marks and checksums although their disks or processes stall.
 */

import assert from "node:assert/strict";
import { test } from "node:test";
import { pause } from "@quorate/foundation";
import { describeVerdict } from "@quorate/sim";
import { MemberProcesses } from "../src/own-members/member-processes.ts";
import { stackPlan } from "../src/plan.ts";
import type { SimulatedMachine, SimulatedTestbed } from "../src/simulated/simulated-testbed.ts";
import { StackSimulation } from "../src/simulated/stack-simulation.ts";

type Script = {
  readonly testbed: SimulatedTestbed;
  readonly processes: MemberProcesses;
  readonly machine: SimulatedMachine;
  readonly sleep: (delayMs: number) => Promise<void>;
  /** From now on, a marked command has another result. */
  readonly editCode: () => void;
};

const patient = { timeoutMs: 30_000 };

/** Runs the script as soon as the first of the members has started. */
async function run(members: number, script: (context: Script) => Promise<void>): Promise<void> {
  const plan = stackPlan(2_440_001, { members, hasFaults: false, workloads: [] });
  const drive = async (testbed: SimulatedTestbed): Promise<void> => {
    let isEdited = false;
    const processes = new MemberProcesses(testbed, {
      machine: "disk",
      hasDigest: false,
      limits: { flushIntervalMs: 600_000 },
      flawOf: () => (isEdited ? { effect: "result", salt: "edited" } : null),
      onEvent: () => undefined,
    });
    const sleep = (delayMs: number): Promise<void> => pause(testbed.clock, delayMs);
    const machines = testbed.machines.slice(0, members);
    for (const one of machines) processes.start(one, machines, false);
    for (const one of machines)
      while ((await processes.call(one, async () => undefined)).kind !== "ok") await sleep(1);
    const machine = machines[0] as SimulatedMachine;
    await script({ testbed, processes, machine, sleep, editCode: () => (isEdited = true) });
  };
  const { verdict } = await new StackSimulation({ ...plan, settings: {} }, null, null, null, { drive }).run();
  assert.equal(verdict.kind, "pass", describeVerdict(verdict));
}

for (const stalled of ["disk", "process"])
  test(`a stop logs the last checksum although the member's ${stalled} stalls for 2 s`, () =>
    run(1, async ({ testbed, processes, machine, sleep, editCode }) => {
      await sleep(3000);
      await processes.call(machine, (one) => one.append({ token: "a", kind: "marked" }, patient));
      const finishing = processes.call(machine, async ({ member }) => member.beforeStop?.());
      const resume = stalled === "disk" ? testbed.breakDisk(machine, "stalled") : testbed.pause(machine);
      testbed.clock.setTimer(resume, 2000);
      await finishing;
      await machine.stop("kill");
      editCode();
      machine.expectedExits.add(/differ from those that this member has logged/);
      machine.start();
      await sleep(3000);
      const read = await processes.call(machine, (one) => one.read({ timeoutMs: 1000 }));
      assert.notEqual(read.kind, "ok", "the member serves a replay with an edited command");
    }));

test("the first command fails alone if it throws, although the first election outlasts the first mark", () =>
  run(3, async ({ testbed, processes, machine }) => {
    const lead = await processes.call(machine, async ({ member }) => member.lead);
    assert.deepEqual(lead, { kind: "ok", value: 0 });
    for (const one of testbed.machines.slice(0, 3))
      testbed.clock.setTimer(testbed.breakDisk(one, "stalled"), 1300);
    const end = await processes.call(machine, (one) => one.append({ token: "a", kind: "poison" }, patient));
    assert.equal(end.kind === "refused" && end.code, "command-failed");
  }));
