/**
 * Three processes of examples/seat-booking, through kills, a rolling deploy of a new version, a restore and a blocked event loop.
 */

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { type TestContext, test } from "node:test";
import { setTimeout as delay } from "node:timers/promises";
import { Subprocess, until } from "@quorate/testkit";
import { program } from "@quorate/testkit/fixtures/processes";
import { isDrill } from "../support/drill.ts";
import { buildRelease, type Deployment, deploy, quorate } from "../support/example-replicas.ts";

const example = resolve(import.meta.dirname, "../../examples/seat-booking");
const { kills, callers, ordersPerStep } = isDrill
  ? { kills: 6, callers: 50, ordersPerStep: 300 }
  : { kills: 1, callers: 6, ordersPerStep: 120 };

/** The next release of booking.ts. A seat says which version has booked it. */
const version2 = `
import { booking as version1 } from ${JSON.stringify(join(example, "booking.ts"))};
export const booking = version1.upgrade({
  migrate(state) {
    for (const seats of state.shows.values()) for (const seat of seats) seat.version = 1;
    return state;
  },
  commands: {
    book(state, input, context) {
      const number = version1.commands.book(state, input, context);
      state.shows.get(input.show)[number - 1].version = 2;
      return number;
    },
  },
});`;

/** Makes a replica block its event loop for 500 ms at a signal. */
const blocker = `data:text/javascript,process.on("SIGUSR2", () => {
  for (const endMs = performance.now() + 500; performance.now() < endMs; );
  console.log("was blocked");
})`;

type Seat = { readonly guest: string; readonly bookedAtMs: number; readonly version?: number };

/** A show has room for each of its orders twice, so that a repeat would show. Long names fill the log, which causes checkpoints. */
const showOf = (order: number): number => Math.floor(order / 50);
const guestOf = (order: number): string => `${order} `.padEnd(isDrill ? 100 : 1000, "x");

/** In a process of its own, because the callers keep this one busy. */
async function snapshot(...args: string[]): Promise<void> {
  await using command = new Subprocess([process.execPath, program, "snapshot", ...args]);
  assert.equal((await command.ended).code, 0, command.output);
}

/** Books until `stop`. A caller without a response repeats its order at the next replica. */
function startLoad(context: TestContext, { at, replicas }: Deployment) {
  /** The acknowledged seat of each order. */
  const seats = new Map<number, number>();
  const counts = { orders: 0, repeats: 0 };
  let [isStopped, goal] = [false, 0];
  const book = async (order: number, first: number): Promise<number> => {
    let next = first;
    return until(async () => {
      context.signal.throwIfAborted();
      if (next > first) counts.repeats++;
      const [status, text] = await fetch(`${at(next++).url}/${showOf(order)}/${order}`, {
        method: "PUT",
        body: guestOf(order),
      })
        .then(async (response) => [response.status, await response.text()] as const)
        .catch(() => [503, ""] as const);
      assert.ok(status === 200 || status === 503, text);
      return status === 200 && (JSON.parse(text) as { seat: number }).seat;
    });
  };
  const call = async (_: unknown, caller: number): Promise<void> => {
    while (!isStopped) {
      const order = counts.orders++;
      seats.set(order, await book(order, caller));
      // At full speed, the load would take the CPU time that a starting replica needs.
      if (!isDrill && seats.size >= goal)
        await Promise.race([delay(100), Promise.allSettled(replicas.map(({ listening }) => listening))]);
    }
  };
  const ended = Promise.all(Array.from({ length: callers }, call));
  const reach = (count: number) => Promise.race([ended, until(() => seats.size >= count)]);
  return {
    ...{ seats, counts, book },
    step: () => reach((goal = seats.size + ordersPerStep)),
    stop: () => ((isStopped = true), ended),
  };
}

async function readShow(url: string, show: number): Promise<Seat[]> {
  const response = await fetch(`${url}/${show}`);
  assert.equal(response.status, 200, await response.clone().text());
  return (await response.json()) as Seat[];
}

/** All replicas have the same seats, no order has two, and each of `expected` has its own. Resolves to the number of seats. */
async function checkSeats({ replicas }: Deployment, orders: number, expected: Map<number, number>) {
  const found = new Map<number, number>();
  for (let show = 0; show <= showOf(orders); show++) {
    const [seats = [], ...others] = await Promise.all(replicas.map(({ url }) => readShow(url, show)));
    for (const other of others) assert.deepEqual(other, seats);
    for (const [at, { guest, bookedAtMs }] of seats.entries()) {
      const order = Number.parseInt(guest, 10);
      assert.ok(!found.has(order), `order ${order} has two seats`);
      assert.ok(bookedAtMs >= (seats[at - 1]?.bookedAtMs ?? 1), `the time went back at order ${order}`);
      found.set(order, at + 1);
    }
  }
  for (const [order, seat] of expected) assert.equal(found.get(order), seat, `the seat of order ${order}`);
  return found.size;
}

test("seat booking: the example has at most 40 lines", () => {
  const text = ["booking.ts", "app.ts"].map((file) => readFileSync(join(example, file), "utf8")).join("");
  assert.ok(text.trimEnd().split("\n").length <= 40);
});

test("seat booking: three processes keep each acknowledged order exactly once", async (context) => {
  const deployment = await deploy(context, example, { nodeFlags: ["--import", blocker] });
  const { folder, replicas, at, leadership } = deployment;
  const release = buildRelease(example, folder, "booking.ts", version2);

  await context.test("a block of 500 ms in the leader's application causes no election", async () => {
    // A busy machine can cause an election too. A member on the application's thread loses its leadership in most blocks.
    for (let series = 1; ; series++) {
      const before = await leadership();
      const { process: leader } = at(before.leader);
      for (let left = isDrill ? 8 : 4; left > 0; left--) {
        const from = leader.lines.length;
        leader.signal("SIGUSR2");
        await leader.line("was blocked", from);
      }
      const { term } = await leadership();
      if (term === before.term) return;
      assert.ok(series < 3, `the term rose from ${before.term} to ${term}`);
    }
  });

  const load = startLoad(context, deployment);
  for (let kill = 0; kill < kills; kill++) {
    await load.step();
    const victim = at((await leadership()).leader + (kill % 2));
    await victim.process.stop("SIGKILL");
    await Promise.all([load.step(), victim.start(example)]);
  }
  for (const replica of replicas) {
    assert.equal((await replica.process.stop("SIGTERM")).code, 0, replica.process.output);
    await Promise.all([load.step(), replica.start(release)]);
  }
  const trimmedBytes = async (): Promise<number> => {
    const head = await quorate(["get", "/quorate/machine/seats/head", "--print-value-only"], at(0).dataDir);
    return (JSON.parse(head) as { checkpoint: { totals: { logBytes: number } } }).checkpoint.totals.logBytes;
  };
  const trimmedBeforeMigration = await trimmedBytes();
  await quorate(["machine", "activate", "seats"], at(0).dataDir);
  await until(async () => (await readShow(at(0).url, showOf(load.counts.orders) - 1)).at(-1)?.version === 2);
  await load.step();
  const [backup, beforeBackup] = [join(folder, "backup.db"), new Map(load.seats)];
  await snapshot("save", backup, `--endpoints=replica://${at(0).dataDir}`);
  await load.step();
  await load.stop();
  const { orders, repeats } = load.counts;
  context.diagnostic(`${orders} orders, ${repeats} repeats, ${beforeBackup.size} before the backup`);

  await context.test(`after kills and a rolling upgrade under load`, async () => {
    assert.ok(repeats >= kills);
    assert.ok(trimmedBeforeMigration + (await trimmedBytes()) > 0, "no checkpoint besides the migration");
    assert.equal(await load.book(0, 1), load.seats.get(0));
    assert.equal(await checkSeats(deployment, orders, load.seats), orders);
  });

  await context.test("after a restore, up to the backup", async () => {
    await Promise.all(replicas.map((replica) => replica.process.stop()));
    for (const replica of replicas) replica.dataDir += "-restored";
    await snapshot("restore", backup, "--data-dir", at(0).dataDir);
    await Promise.all(replicas.map((replica) => replica.start(release)));
    const restored = await checkSeats(deployment, orders, beforeBackup);
    assert.ok(restored < orders);
    // The backup has the IDs of its own orders, and no others.
    assert.equal(await load.book(0, 2), load.seats.get(0));
    const expected = new Map(beforeBackup).set(orders - 1, await load.book(orders - 1, 2));
    assert.equal(await checkSeats(deployment, orders, expected), restored + 1);
  });
});
