/** Which slots run after an outage, a pause, a change of times or a removal, and how the others are reported. */

import assert from "node:assert/strict";
import { type ClientError, type JobContext, op, type ScheduleOptions } from "@quorate/client";
import { formatFinished } from "@quorate/coordination/schedule-state";
import type { Rig } from "@quorate/testkit/fixtures/client/rig";
import { onSimulatedAndEtcd } from "./simulated-and-etcd.ts";

const hourly = "0 * * * *";
const yearly = "0 2 1 6 *";
const startMs = Date.parse("2090-01-01T00:00Z");
const hourMs = 3_600_000;
const handler = "mail";
const at = (hours: number): Date => new Date(startMs + hours * hourMs);

onSimulatedAndEtcd("the slots of a schedule", { concurrency: 2, timeout: 180_000 }, (test, kind) => {
  /** On etcd, a late slot runs only if that is asked for. */
  const runsLate: ScheduleOptions = kind === "etcd" ? { missed: "latest" } : {};

  /** Starts a store, and a client whose wall clock shows `time.hours`. */
  async function setUp(rig: Rig, choice: ScheduleOptions = runsLate) {
    const cluster = await rig.start();
    const time = { hours: 0.5 };
    const clock = {
      ...rig.clock,
      wallNow: (): number => at(time.hours).getTime(),
      setTimer: (callback: () => void, delayMs: number) =>
        rig.clock.setTimer(callback, delayMs === 30_000 ? 10 : delayMs),
    };
    const client = await rig.connect({ endpoints: cluster.endpoints, clock });
    const runs: number[] = [];
    const errors: ClientError[] = [];
    const job = ({ slot }: JobContext) => runs.push((slot.getTime() - startMs) / hourMs);
    const options = { ...choice, onError: (error: Error) => errors.push(error as ClientError) };
    const control = client.schedules.get("job");
    const history = async (): Promise<string[]> =>
      (await control.status()).runs
        .map(({ slot, status }) => `${(slot.getTime() - startMs) / hourMs} ${status}`)
        .toReversed();
    return {
      ...{ client, time, runs, errors, job, options, control },
      /** Declares the schedule, and waits until this replica is its candidate. */
      declare: async (when: string | Date, work: (context: JobContext) => unknown = job) => {
        const schedule = client.schedule("job", when, work, options);
        await rig.until(async () => (await control.status()).replicas === 1);
        return schedule;
      },
      untilHistory: (...expected: string[]) =>
        rig.until(async () => (await history()).join() === expected.join()),
      untilReported: (pattern: RegExp) =>
        rig.until(() => errors.find(({ message }) => pattern.test(message))),
    };
  }

  test("the latest slot of an outage runs, and the others are reported", async (rig) => {
    const { time, declare, runs, untilHistory, untilReported } = await setUp(rig);
    await (await declare(hourly)).stop();
    time.hours = 3.5;
    await declare(hourly);
    await untilHistory("1 skipped", "3 succeeded");
    assert.equal((await untilReported(/01:00:00.000Z: no replica could run it.*02:00:00/)).code, "skipped");
    assert.deepEqual(runs, [3]);
  });

  if (kind === "etcd")
    test("by default, a store that records no restore runs no late slot, but a date that is set late", async (rig) => {
      const { client, time, declare, job, options, runs, untilHistory, untilReported } = await setUp(rig, {});
      await (await declare(hourly)).stop();
      await client.schedules.set("date", at(1.25), { handler });
      time.hours = 1.5;
      await declare(hourly);
      await untilHistory("1 skipped");
      assert.equal(
        (await untilReported(/01:00:00.000Z: .*records no restore.*missed: "latest"/)).code,
        "skipped",
      );
      client.schedules.handle(handler, job, options);
      await untilReported(/01:15:00.000Z: .*records no restore/);
      await client.schedules.set("past", at(0.25), { handler });
      await rig.until(() => runs.length === 1);
      time.hours = 2;
      await untilHistory("1 skipped", "2 succeeded");
      assert.deepEqual(runs, [0.25, 2]);
    });

  test("the slots of a pause and of an overlap are recorded and reported", async (rig) => {
    const { time, declare, untilHistory, untilReported } = await setUp(rig);
    const schedule = await declare(hourly, () => (time.hours = 3.5));
    await schedule.pause();
    time.hours = 1.001;
    await schedule.resume();
    await untilReported(/was paused/);
    time.hours = 2;
    await untilReported(/previous run had not ended/);
    await untilHistory("1 skipped", "2 succeeded", "3 skipped");
  });

  test("a slot that is due runs although a declaration or reschedule changes the times", async (rig) => {
    const { time, declare, control, untilHistory } = await setUp(rig);
    await (await declare(hourly)).stop();
    time.hours = 1.75;
    const changed = await declare("30 * * * *");
    await untilHistory("1 succeeded");
    await changed.stop();
    time.hours = 2.75;
    await assert.rejects(control.reschedule(at(2.749)), {
      code: "failed-precondition",
      message: /later date/,
    });
    await control.reschedule(yearly);
    assert.deepEqual((await control.status()).next, at(2.5));
    await declare("30 * * * *");
    await untilHistory("1 succeeded", "2.5 succeeded");
  });

  test("a declaration that changes the times to a past date is reported, and does not run", async (rig) => {
    const { time, declare, untilHistory, untilReported } = await setUp(rig);
    await (await declare(yearly)).stop();
    time.hours = 1.001;
    await declare(at(1));
    await untilReported(/its date was past/);
    await untilHistory("1 skipped");
  });

  test("stored dates that were due at a change run with their own arguments, up to a limit", async (rig) => {
    const { client, time, options } = await setUp(rig);
    const set = (hour: number) => client.schedules.set("job", at(hour), { handler, argument: hour });
    const hours = Array.from({ length: 17 }, (_, index) => index + 1);
    for (const hour of hours) {
      await set(hour);
      time.hours = hour + 0.5;
    }
    await assert.rejects(set(18), { code: "busy", message: /16 earlier times/ });
    const seen: unknown[] = [];
    client.schedules.handle(handler, ({ argument }) => seen.push(argument), options);
    await rig.until(() => seen.length >= hours.length);
    assert.deepEqual(seen, hours);
  });

  test("a date runs once although its record expires or is removed, and it is stored or declared again", async (rig) => {
    const { client, job, options, control, runs, errors, untilHistory } = await setUp(rig);
    const key = "/quorate/stored-schedule/job/state";
    client.schedules.handle(handler, job, options);
    await client.schedules.set("job", at(0.25), { handler });
    await untilHistory("0.25 succeeded");
    await client.revokeLease((await client.get(key))?.lease ?? assert.fail());
    await client.schedules.set("job", at(0.25), { handler });
    assert.equal(await client.get(key), null);
    await assert.rejects(client.schedules.set("job", at(0), { handler }), { code: "failed-precondition" });

    client.schedule("job", at(0.5), job, options);
    await untilHistory("0.5 succeeded");
    await control.remove();
    await client.schedules.set("job", at(0.5), { handler });
    assert.equal(await client.get(key), null);
    // The request creates the record before the declaration's own runner may.
    const again = client.schedule("job", at(0.5), job, options);
    await again.pause();
    assert.equal((await again.status()).next, null);
    await again.stop();
    assert.deepEqual([runs, errors], [[0.25, 0.5], []]);
  });

  test("a removed schedule that a replica with a slower clock creates again does not repeat its last slot", async (rig) => {
    const { time, declare, control, runs, untilHistory } = await setUp(rig);
    const first = await declare(hourly);
    time.hours = 1;
    await untilHistory("1 succeeded");
    await first.stop();
    await control.remove();
    time.hours = 0.999;
    await declare(hourly);
    assert.deepEqual([(await control.status()).next, runs], [at(2), [1]]);
  });

  test("a declaration with the name of a stored schedule waits for its removal, and repeats no slot", async (rig) => {
    const { client, time, job, options, control, runs, untilHistory, untilReported } = await setUp(rig);
    await client.schedules.set("job", hourly, { handler });
    client.schedules.handle(handler, job, options);
    client.schedule("job", hourly, job, options);
    assert.equal((await untilReported(/stored schedule has the same name.*rename/)).code, "already-exists");
    time.hours = 1;
    await untilHistory("1 succeeded");
    assert.deepEqual(
      (await client.schedules.list()).map((info) => info.handler),
      [handler],
    );
    await control.remove();
    await rig.until(async () => (await control.status()).replicas === 1);
    time.hours = 2;
    await untilHistory("2 succeeded");
    assert.deepEqual(runs, [1, 2]);
  });

  test("beyond 10,000 finished names the oldest are forgotten, and their dates are rejected", async (rig) => {
    const { client, job, options, untilHistory } = await setUp(rig);
    const prefix = "/quorate/finished-schedule/";
    const dateOf = (index: number): Date => new Date(at(-10).getTime() + 1_000 * index);
    const puts = Array.from({ length: 10_001 }, (_, index) =>
      op.put(`${prefix}${index}`, formatFinished(dateOf(index).getTime())),
    );
    while (puts.length > 0)
      await client
        .txn()
        .do(...puts.splice(0, 125))
        .commit();
    client.schedules.handle(handler, job, options);
    await client.schedules.set("job", at(0), { handler });
    await untilHistory("0 succeeded");
    // Two keys are no names: the forgotten time, and the count of stored schedules.
    assert.equal(await client.count({ prefix }), 9_003);
    const set = (name: string, index: number) =>
      client.schedules.set(name, dateOf(index), { handler: "none" });
    await assert.rejects(set("1000", 1_000), { code: "failed-precondition", message: /no longer remembers/ });
    await set("1001", 1_001);
    await set("new", 1_001);
    assert.deepEqual(
      (await client.schedules.list()).map(({ name }) => name),
      ["job", "new"],
    );
  });
});
