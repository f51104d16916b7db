/** Virtual time: the order of tasks, and that promises settle between them. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { Priority, VirtualTime } from "../src/time/virtual-time.ts";

const never = (): boolean => false;

test("virtual time: tasks run by time, then priority, then creation order", async () => {
  const time = new VirtualTime();
  const ran: string[] = [];
  const add = (delayUs: number, priority: Priority, name: string): void => {
    time.after(delayUs, priority, () => ran.push(name));
  };
  add(20, Priority.timer, "late");
  add(10, Priority.turn, "turn");
  add(10, Priority.arrival, "first arrival");
  add(10, Priority.arrival, "second arrival");
  add(10, Priority.fault, "fault");
  const cancelled = time.after(5, Priority.timer, () => ran.push("cancelled"));
  time.cancel(cancelled);
  assert.equal(await time.run(1000, never), false);
  assert.deepEqual(ran, ["fault", "first arrival", "second arrival", "turn", "late"]);
  assert.equal(time.nowUs, 1000);
});

test("virtual time: a promise chain of any length settles before the next task", async () => {
  const time = new VirtualTime();
  let links = 0;
  let atNext = -1;
  const chain = async (): Promise<void> => {
    for (; links < 1000; links++) await Promise.resolve();
  };
  time.after(1, Priority.timer, () => void chain());
  time.after(1, Priority.timer, () => {
    atNext = links;
  });
  await time.run(10, never);
  assert.equal(atNext, 1000);
});

test("virtual time: stops on request, at the time of the last task", async () => {
  const time = new VirtualTime();
  let count = 0;
  const tick = (): void => {
    count++;
    time.after(7, Priority.timer, tick);
  };
  tick();
  assert.equal(await time.run(1_000_000, () => count === 5), true);
  assert.equal(time.nowUs, 28);
});

test("virtual time: a task's exception propagates to the caller", async () => {
  const time = new VirtualTime();
  time.after(1, Priority.timer, () => {
    throw new Error("no");
  });
  await assert.rejects(time.run(10, never), /no/);
});

test("an exception in a tick callback fails the run, and later runs still work", async () => {
  const time = new VirtualTime();
  time.after(1, Priority.timer, () =>
    process.nextTick(() => {
      throw new Error("no listener");
    }),
  );
  await assert.rejects(
    time.run(10, () => false),
    /no listener/,
  );
  time.after(1, Priority.timer, () => undefined);
  assert.equal(await time.run(10, () => time.steps === 2), true);
});

test("end() silently removes the listeners of the run's composite signals, and of no others", async () => {
  const time = new VirtualTime();
  const source = new AbortController();
  const aborted: string[] = [];
  const listen = (name: string): void =>
    AbortSignal.any([source.signal]).addEventListener("abort", () => aborted.push(name));
  listen("before");
  time.after(1, Priority.timer, () => listen("during"));
  await time.run(10, never);
  listen("after");
  time.end();
  source.abort();
  assert.equal(time.steps, 1);
  assert.deepEqual(aborted, ["before", "after"]);
});
