/// <reference lib="esnext.temporal" />
/** The values of `Temporal` in schedules, maps and machines. */

import assert from "node:assert/strict";
import { defineMachine, type ScheduleTime, type StandardSchema } from "@quorate/client";
import type { Rig } from "@quorate/testkit/fixtures/client/rig";
import { simulatedTest as test } from "@quorate/testkit/fixtures/client/simulated-rig";

const instant = Temporal.Instant.from("2090-01-07T09:00:00Z");
const zoned = instant.toZonedDateTimeISO("Europe/Berlin");
const duration = (text: string): Temporal.Duration => Temporal.Duration.from(text);
const values = [instant, zoned, zoned.toPlainDate(), zoned.toPlainDateTime(), duration("PT1H")];
const ignore = (): void => undefined;

const connect = async (rig: Rig) => rig.connect({ endpoints: (await rig.start()).endpoints });

test("Temporal: schedule, reschedule and schedules.set store the times of a Date or an interval", async (rig) => {
  const client = await connect(rig);
  const cases: readonly [ScheduleTime, string][] = [
    [instant, "@at 2090-01-07T09:00:00.000Z"],
    [zoned.add({ milliseconds: 1 }), "@at 2090-01-07T09:00:01.000Z"],
    [duration("PT1H30M"), "@every 90m"],
    [duration("P2D"), "@every 2d"],
    [Temporal.Duration.from({ milliseconds: 2_000 }), "@every 2s"],
    [{ everyMs: 60_000, startAt: zoned }, "@every 1m from 2090-01-07T09:00:00.000Z"],
    [{ everyMs: duration("P7D"), startAt: instant }, "@every 7d from 2090-01-07T09:00:00.000Z"],
  ];
  for (const [index, [when, text]] of cases.entries()) {
    client.schedule(`declared ${index}`, when, ignore);
    await client.schedule(`changed ${index}`, "@manual", ignore).reschedule(when);
    await client.schedules.set(`stored ${index}`, when, { handler: "any" });
    for (const kind of ["declared", "changed", "stored"])
      assert.equal((await client.schedules.get(`${kind} ${index}`).status()).cron, text);
  }
});

test("Temporal: a schedule rejects a time without a zone, and a duration without a fixed length", async (rig) => {
  const client = await connect(rig);
  for (const [when, message] of [
    [duration("P1M"), /P1M has calendar units.*cron expression/],
    [duration("P1Y"), /calendar units/],
    [duration("P1W"), /calendar units/],
    [{ everyMs: duration("P1D"), startAt: zoned }, /two readings: days of 24 hours, or/],
    [duration("PT1.5S"), /PT1.5S is not a positive number of whole seconds/],
    [duration("PT1.000000001S"), /whole seconds/],
    [duration("-PT1H"), /positive/],
    [duration("PT0S"), /positive/],
    [zoned.toPlainDateTime(), /Temporal.PlainDateTime has no time zone.*toZonedDateTime/],
    [{ everyMs: 1_000, startAt: zoned.toPlainDate() }, /Temporal.PlainDate has no time zone/],
  ] as const)
    assert.throws(() => client.schedule("job", when as ScheduleTime, ignore), { code: "invalid", message });
});

test("Temporal: a map rejects its values, unless a schema reads them back", async (rig) => {
  const client = await connect(rig);
  const plain = await client.map("plain");
  for (const value of values)
    for (const entry of [value, { list: [value] }])
      await assert.rejects(plain.set("key", entry), {
        code: "invalid",
        message: /it has a Temporal\.\w+, which would be read as a string/,
      });
  assert.equal(plain.size, 0);
  const validate = (value: unknown) => ({ value: Temporal.Instant.from(value as string) });
  const schema: StandardSchema<Temporal.Instant, Temporal.Instant> = {
    "~standard": { version: 1, validate },
  };
  const typed = await client.map("typed", { schema });
  await typed.set("key", instant);
  await typed.update("key", (before) => (before ?? assert.fail()).add({ hours: 1 }));
  assert.equal(typed.get("key")?.epochMilliseconds, instant.epochMilliseconds + 3_600_000);
});

test("Temporal: a machine rejects its values as state, input and result", async (rig) => {
  const client = await connect(rig);
  const initial: { kept: unknown } = { kept: null };
  const definition = defineMachine({
    initial,
    commands: {
      take: (state, input: unknown) => void (state.kept = input),
      keep: (state, index: number) => void (state.kept = { at: values[index] }),
      give: (_, index: number) => [values[index]],
    },
  });
  const machine = await client.machine("times", definition);
  const message = /an instance of \w+, which cannot be replicated/;
  for (const [index, value] of values.entries()) {
    await assert.rejects(machine.propose("take", { value }), { message });
    await assert.rejects(machine.propose("keep", index), { message });
    await assert.rejects(machine.propose("give", index), { message });
    const open = async () => client.machine("other", defineMachine({ initial: { value }, commands: {} }));
    await assert.rejects(open, { message });
  }
  assert.equal(await machine.read(({ kept }) => kept), null);
});
