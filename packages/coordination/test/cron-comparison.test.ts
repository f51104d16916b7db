/**
 * Generated cron expressions, as Quorate, node-cron and cron-parser read them. Each is rejected, or has the slots of both libraries,
 * except for the one difference that is named here. `QUORATE_SEEDS` multiplies their number.
 */

import assert from "node:assert/strict";
import { test } from "node:test";
import { ClientError } from "@quorate/etcd-client/error";
import { type RandomStream, randomStream } from "@quorate/testkit/random";
import { CronExpressionParser } from "cron-parser";
import { createTask, validate } from "node-cron";
import { parseTiming } from "../src/schedule/schedule-changes.ts";

const expressionCount = 2_000 * Number(process.env["QUORATE_SEEDS"] ?? 1);
const slotCount = 4;
const months = "jan february MAR apr may June jul aug sep oct November dec".split(" ");
const weekdays = "sun monday TUE wed thu Friday sat sun".split(" ");

function drawField(
  random: RandomStream,
  low: number,
  high: number,
  names: readonly string[],
  forms: readonly string[],
): string {
  const value = (): string => {
    const drawn = random.pick([low, high, random.between(low, high), random.between(low, high)]);
    return random.pick([String(drawn), names[drawn - low] ?? String(drawn)]);
  };
  const step = (): number => random.pick([1, 2, 3, random.between(1, high + 2)]);
  const item = (): string =>
    random
      .pick(["N", "N", "N", "N-N", "N-N", "*/S", "N-N/S", "N/S", `${low}-${high}`, ...forms])
      .replaceAll(/[NS]/g, (letter) => (letter === "N" ? value() : String(step())));
  return random.pick([item, item, item, () => `${item()},${item()}`])();
}

function drawExpression(random: RandomStream): readonly string[] {
  const field = (
    low: number,
    high: number,
    names: readonly string[] = [],
    forms: readonly string[] = [],
  ): string =>
    random.below(100) === 0 ? "?" : random.pick(["*", drawField(random, low, high, names, forms)]);
  const time = (high: number): string => random.pick([field(0, high), String(random.below(high))]);
  const day = random.pick([field(1, 31, [], ["L", "LW", "NW", "L-S", "*"]), field(1, 31), field(1, 31), "?"]);
  const weekday = field(0, 7, weekdays, ["NL", "N#2", "N#5", "?", "*"]);
  return [...random.pick([[], [time(59)]]), time(59), time(23), day, field(1, 12, months), weekday];
}

/** The first slots, or the reason for a rejection. */
function ownSlots(expression: string, fromMs: number): readonly number[] | string {
  try {
    const { slots } = parseTiming(expression, "UTC", "UTC", fromMs);
    let atMs = fromMs;
    return Array.from({ length: slotCount }, () => (atMs = slots.next(atMs) ?? assert.fail(expression)));
  } catch (error) {
    if (error instanceof ClientError && error.code === "invalid") return error.message;
    throw error;
  }
}

/** The first slots after `Date.now()`. */
function nodeCronSlots(expression: string): readonly number[] | null {
  if (!validate(expression)) return null;
  const task = createTask(expression, () => undefined, { timezone: "UTC" });
  try {
    return task.getNextRuns(slotCount).map(Number);
  } catch {
    // It finds no date.
    return [];
  } finally {
    void task.destroy();
  }
}

function cronParserSlots(expression: string, fromMs: number): readonly number[] | null {
  try {
    const parsed = CronExpressionParser.parse(expression, { currentDate: fromMs, tz: "UTC" });
    return Array.from({ length: slotCount }, () => parsed.next().getTime());
  } catch {
    return null;
  }
}

test("a generated expression is rejected, or has the slots of node-cron and of cron-parser", (context) => {
  const random = randomStream(1, "cron");
  context.mock.timers.enable({ apis: ["Date"] });
  const differences: string[] = [];
  const counts = { "node-cron": 0, "cron-parser": 0, rejected: 0 };
  for (let index = 0; index < expressionCount; index++) {
    const fields = drawExpression(random);
    const expression = fields.join(" ");
    const fromMs = Date.UTC(2031, 0, 1 + random.below(1_461), 23, 59, 58);
    context.mock.timers.setTime(fromMs);
    const own = ownSlots(expression, fromMs);
    if (typeof own === "string") {
      counts.rejected++;
      if (!own.includes("two readings") && (nodeCronSlots(expression)?.length ?? 0) > 0)
        differences.push(own);
      continue;
    }
    const compare = (
      name: keyof typeof counts,
      ours: readonly number[] | string,
      theirs: readonly number[] | null,
    ): void => {
      if (typeof ours === "string" || theirs === null) return;
      counts[name]++;
      const shown = (slots: readonly number[]): string => slots.map((slot) => new Date(slot).toJSON()).join();
      if (String(ours) !== String(theirs))
        differences.push(`${expression}: ${shown(ours)}, but ${name} ${shown(theirs)}`);
    };
    compare("cron-parser", own, cronParserSlots(expression, fromMs));
    // Cron takes the days of either field, and node-cron those of both, which Quorate writes with a plus sign.
    const [day = "", , weekday = ""] = fields.slice(-3);
    const hasBoth = ![day, weekday].some((field) => field === "*" || field === "?");
    const narrowed = hasBoth ? ownSlots([...fields.slice(0, -1), `+${weekday}`].join(" "), fromMs) : own;
    compare("node-cron", narrowed, nodeCronSlots(expression));
  }
  assert.deepEqual(differences, []);
  context.diagnostic(JSON.stringify(counts));
  assert.ok(
    Math.min(counts["node-cron"], counts["cron-parser"]) > expressionCount / 3,
    JSON.stringify(counts),
  );
});
