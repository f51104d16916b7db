/**
 * The rule that assigns shards, in steps of one second in which each plan takes effect at once.
 */

import assert from "node:assert/strict";
import { test } from "node:test";
import { nextPlan, type PlanInput } from "../src/shards/plan.ts";
import type { Plan } from "../src/shards/shard-layout.ts";

type Event = readonly [second: number, kind: "join" | "close" | "vanish", process: number];
type Sequence = (size: number, random: () => number) => Event[];

const [settleSeconds, returnSeconds] = [30, 2];

function randomOf(seed: number): () => number {
  let state = seed * 7_919;
  return () => (state = (state * 48_271) % 2_147_483_647) / 2_147_483_647;
}

const range = (count: number): number[] => Array.from({ length: count }, (_, at) => at);

/** The processes `[0, size)` have run for long. A move is a shard that is planned for another running process than before. */
function run(
  shards: number,
  size: number,
  events: readonly Event[],
  check?: (plan: Plan, input: PlanInput) => void,
) {
  const names = new Set(range(shards).map(String));
  const joinedAt = new Map(range(size).map((process) => [`${process}`, Number.NEGATIVE_INFINITY]));
  const vanishedAt = new Map<string, number>();
  const holders = new Map<string, string>();
  const moves = range(shards).fill(0);
  const end = Math.max(...events.map(([second]) => second)) + settleSeconds + returnSeconds;
  // Nothing else changes the rule's input.
  const times = new Set([-1, ...events.flatMap(([at]) => [at, at + returnSeconds, at + settleSeconds]), end]);
  let plan: Plan | null = null;
  for (const now of [...times].sort((one, other) => one - other)) {
    for (const [, kind, process] of events.filter(([second]) => second === now)) {
      if (kind === "join") joinedAt.set(`${process}`, now);
      else joinedAt.delete(`${process}`);
      if (kind === "vanish") vanishedAt.set(`${process}`, now);
    }
    if (joinedAt.size === 0) continue;
    const input: PlanInput = {
      mode: "key",
      names,
      live: Array.from(joinedAt, ([id, since]) => ({ id, isSettled: now - since >= settleSeconds })),
      absenceOf(id) {
        const since = vanishedAt.get(id);
        if (since === undefined) return "closing";
        return now < since + returnSeconds ? "vanished" : "gone";
      },
    };
    plan = nextPlan(plan, input);
    check?.(plan, input);
    for (const { id, stack } of plan.seats.filter((seat) => joinedAt.has(seat.id)))
      for (const name of stack) {
        if ((holders.get(name) ?? id) !== id) moves[Number(name)] = (moves[Number(name)] ?? 0) + 1;
        holders.set(name, id);
      }
  }
  const loads = [...joinedAt.keys()].map(
    (id) => plan?.seats.find((seat) => seat.id === id)?.stack.length ?? 0,
  );
  assert.ok(Math.max(...loads) - Math.min(...loads) <= 1, `the final loads are ${loads.join()}`);
  return { mean: moves.reduce((sum, count) => sum + count) / shards, most: Math.max(...moves) };
}

/** A new process declares its shards 3 to 10 s after its creation, and is ready `readySeconds` later. */
function rolling(surgeShare: number | "one", downShare: number | "one", readySeconds = 10): Sequence {
  return (size, random) => {
    const surge = surgeShare === "one" ? 1 : Math.ceil(size * surgeShare);
    const down = downShare === "one" ? 1 : Math.floor(size * downShare);
    const [events, readyAt] = [[] as Event[], [] as number[]];
    for (let now = 0, old = size; old > 0 || readyAt.length < size; now++) {
      while (old > 0 && old + readyAt.filter((at) => at <= now).length > size - down)
        events.push([now, "close", --old]);
      while (readyAt.length < size && old + readyAt.length < size + surge) {
        const at = now + 3 + Math.floor(random() * 8);
        events.push([at, "join", 100 + readyAt.length]);
        readyAt.push(at + readySeconds);
      }
    }
    return events;
  };
}

const crashLoop: Sequence = () =>
  range(10).flatMap((turn): Event[] => [
    [turn * 20, "join", 100 + turn],
    [turn * 20 + 15, "vanish", 100 + turn],
  ]);

/** The mean and the most moves of a shard, with 3 processes and 1,024 shards, and with 30 and 4,096. */
const table: readonly (readonly [
  title: string,
  sequences: readonly Sequence[],
  small: string,
  large: string,
])[] = [
  ["one more process", [() => [[0, "join", 100]]], "0.25 (1)", "0.03 (1)"],
  ["a deploy with a surge of 100 %", [rolling(1, 0)], "1.00 (1)", "1.00 (1)"],
  ["a deploy with a surge of one", [rolling("one", 0)], "1.00 (1)", "1.00 (1)"],
  ["a deploy without surge", [rolling(0, "one")], "1.67 (2)", "1.07 (2)"],
  ["a deploy with 25 % surge and 25 % down", [rolling(0.25, 0.25)], "1.00 (1)", "1.34 (7)"],
  [
    "deploys slower than settleMs",
    [rolling(1, 0, 60), rolling("one", 0, 60), rolling(0, "one", 60)],
    "2.00 (3)",
    "2.00 (5)",
  ],
  [
    "a crash and a restart within 2 s",
    [
      () => [
        [0, "vanish", 0],
        [1, "join", 100],
      ],
    ],
    "0.33 (1)",
    "0.03 (1)",
  ],
  ["a new process that crashes ten times", [crashLoop], "0.00 (0)", "0.00 (0)"],
];

for (const [title, sequences, ...expected] of table)
  test(`nextPlan: moves of a shard in ${title}`, () => {
    const worstOf = (size: number, shards: number): string => {
      const results = sequences.flatMap((sequence) =>
        [1, 2, 3, 4, 5].map((seed) => run(shards, size, sequence(size, randomOf(seed)))),
      );
      const mean = Math.max(...results.map((result) => result.mean));
      return `${mean.toFixed(2)} (${Math.max(...results.map(({ most }) => most))})`;
    };
    assert.deepEqual([worstOf(3, 1_024), worstOf(30, 4_096)], expected);
  });

test("nextPlan: a cold start spreads the shards without waiting for settleMs", () => {
  const loads: string[] = [];
  const joins = range(3).map((process): Event => [process, "join", process]);
  run(60, 0, joins, ({ seats }) => loads.push(seats.map(({ stack }) => stack.length).join("/")));
  assert.deepEqual(loads.slice(0, 3), ["60", "30/30", "20/20/20"]);
});

test("nextPlan: in random sequences, each shard is planned once, and planning twice changes nothing", () => {
  for (let seed = 1; seed <= 300; seed++) {
    const random = randomOf(seed);
    const [shards, live, events] = [1 + Math.floor(random() * 100), range(3), [] as Event[]];
    for (let step = 0, now = 0; step < 30; step++, now += Math.floor(random() ** 3 * 50)) {
      const isJoin = live.length === 0 || step === 29 || random() < 0.5;
      if (isJoin) live.push(100 + step);
      const [process = 100 + step] = isJoin ? [] : live.splice(Math.floor(random() * live.length), 1);
      events.push([now, isJoin ? "join" : random() < 0.5 ? "close" : "vanish", process]);
    }
    run(shards, 3, events, (plan, input) => {
      const planned = plan.seats.flatMap(({ stack }) => stack.map(Number));
      assert.deepEqual(
        planned.sort((one, other) => one - other),
        range(shards),
        `seed ${seed}`,
      );
      assert.deepEqual(nextPlan(plan, input), plan, `seed ${seed}`);
      for (const { id } of plan.seats)
        assert.ok(
          input.live.some((one) => one.id === id) || input.absenceOf(id) === "vanished",
          `seed ${seed}`,
        );
    });
  }
});
