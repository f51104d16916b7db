/**
 * Three processes of examples/shop, whose timers and effects go through kills, a rolling deploy and its rollback.
 */

import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer } from "node:http";
import { join, resolve } from "node:path";
import { json } from "node:stream/consumers";
import { type TestContext, test } from "node:test";
import { setTimeout as delay } from "node:timers/promises";
import { freePort, until } from "@quorate/testkit";
import { isDrill } from "../support/drill.ts";
import { buildRelease, type Deployment, deploy, quorate } from "../support/example-replicas.ts";

const example = resolve(import.meta.dirname, "../../examples/shop");
const source = readFileSync(join(example, "shop.ts"), "utf8");
const payWithinMs = 1_000;
const { kills, callers, deployed } = isDrill
  ? { kills: 6, callers: 15, deployed: 3 }
  : { kills: 1, callers: 6, deployed: 1 };

/** The next release. Its expiries and mails differ from those of the first. */
const edited = source
  .replace('["expired", nowMs]', '["expired", nowMs, 2]')
  .replace("is paid", "is paid, thanks");

type Order = { readonly id: string; readonly events: [name: string, atMs: number, release?: number][] };
type Mail = { readonly to: string; readonly text: string };

/** A mail provider, which sends one mail for each idempotency key. While `isStalled`, it sends them without a response. */
async function startMailer(context: TestContext) {
  const port = await freePort();
  const mailer = {
    url: `http://127.0.0.1:${port}`,
    sent: new Map<string, Mail>(),
    repeats: 0,
    stalled: 0,
    isStalled: false,
  };
  const server = createServer((request, response) => {
    const key = String(request.headers["idempotency-key"]);
    const accept = async (mail: unknown): Promise<void> => {
      if (mailer.sent.has(key)) mailer.repeats++;
      else mailer.sent.set(key, mail as Mail);
      if (mailer.isStalled) mailer.stalled++;
      await until(() => !mailer.isStalled);
      response.end();
    };
    json(request).then(accept, () => response.destroy());
  });
  context.after(() => server.close().closeAllConnections());
  await once(server.listen(port, "127.0.0.1"), "listening");
  return mailer;
}

/** Places orders until `stop`. A third is never paid, a third at once, and a third at about its deadline. */
function startLoad(context: TestContext, { at }: Deployment) {
  const load = { orders: 0, paid: new Set<string>(), tooLate: 0, isPaying: isDrill, isStopped: false };
  /** Resolves to false if the shop rejects the request. A caller without a response repeats it at the next replica. */
  const put = async (path: string, body: string, first: number): Promise<boolean> => {
    let next = first;
    const status = await until(async () => {
      context.signal.throwIfAborted();
      const code = await fetch(`${at(next++).url}/orders/${path}`, { method: "PUT", body })
        .then(async (response) => (await response.text(), response.status))
        .catch(() => 503);
      return code !== 503 && code;
    });
    assert.ok(status === 200 || status === 409, `${path}: ${status}`);
    return status === 200;
  };
  const call = async (_: unknown, caller: number): Promise<void> => {
    while (!load.isStopped) {
      const number = load.orders++;
      const id = `${number}`;
      assert.ok(await put(id, `${id}@example.org`, caller), `order ${id} is rejected`);
      if (number % 3 === 2) await delay(payWithinMs - (number % 50));
      if (number % 3 === 0 || !load.isPaying) continue;
      if (await put(`${id}/payment`, "", caller + 1)) load.paid.add(id);
      else load.tooLate++;
    }
  };
  return Object.assign(load, { ended: Promise.all(Array.from({ length: callers }, call)) });
}

test("shop: the example has at most 30 lines", () => {
  assert.ok(source.trimEnd().split("\n").length <= 30);
});

test("shop: through kills, a deploy and a rollback, each order ends once, and each paid one is mailed", async (context) => {
  const mailer = await startMailer(context);
  /** When the first replica applied each expiry. */
  const expiredMs = new Map<string, number>();
  let lastExpired = -1;
  const onLine = (line: string): void => {
    const [, time, id] = /^(\S+) expired (\d+)$/.exec(line) ?? [];
    if (time === undefined || id === undefined) return;
    expiredMs.set(id, Math.min(Date.parse(time), expiredMs.get(id) ?? Number.POSITIVE_INFINITY));
    lastExpired = Math.max(lastExpired, Number(id));
  };
  const env = { MAIL_URL: mailer.url, PAY_WITHIN_MS: `${payWithinMs}` };
  const deployment = await deploy(context, example, { env, onLine });
  const { folder, replicas, at, leadership } = deployment;
  const release = buildRelease(example, folder, "shop.ts", edited);
  const load = startLoad(context, deployment);
  const reach = (check: () => boolean | Promise<boolean>) => Promise.race([load.ended, until(check)]);
  /** Waits for the expiry of an order that is placed after the call. */
  const step = (first = load.orders) => reach(() => lastExpired >= first);
  const hasMail = (text: string): boolean => mailer.sent.values().some((mail) => mail.text.endsWith(text));
  const read = async ({ url }: { url: string }) => (await (await fetch(`${url}/orders`)).json()) as Order[];
  const isExpiredByEdited = ({ events }: Order): boolean => events[1]?.[2] === 2;

  for (let left = isDrill ? 10 : 1; left > 0; left--) await step();
  const killsFromMs = Date.now();
  // The newest replica inherits the tasks of those that are gone, so the kills alternate between it and the leader.
  let newest = at(0);
  for (let kill = 0; kill < kills; kill++) {
    const victim = kill % 2 === 0 ? at((await leadership()).leader) : newest;
    // A killed replica's effects wait for 30 s, so only the drill has payments by now.
    const { stalled } = mailer;
    mailer.isStalled = isDrill;
    if (isDrill) await reach(() => mailer.stalled > stalled);
    await victim.process.stop("SIGKILL");
    [mailer.isStalled, load.isPaying] = [false, true];
    await step();
    await (newest = victim).start(example);
    if (isDrill) await step();
  }
  const deployFromMs = Date.now();
  for (const code of [release, example]) {
    for (const replica of replicas.slice(0, deployed)) {
      assert.equal((await replica.process.stop("SIGTERM")).code, 0, replica.process.output);
      await replica.start(code);
      await step();
    }
    // A replica runs the timers and effects of the orders that it has taken.
    await reach(async () => hasMail("thanks") && (await read(at(0))).some(isExpiredByEdited));
  }
  load.isStopped = true;
  await load.ended;
  const tasks = () => quorate(["machine", "get", "shop", "--tasks", "-w", "json"], at(0).dataDir);
  await until(async () => !/(timer|effect)\//.test(await tasks()) || (await delay(500, false)));

  const [orders = [], ...others] = await Promise.all(replicas.map(read));
  for (const other of others) assert.deepEqual(other, orders);
  assert.equal(orders.length, load.orders);
  const lateMs = {
    "without a fault": [] as number[],
    "during the kills": [] as number[],
    "during the deploys": [] as number[],
  };
  for (const { id, events } of orders) {
    const names = events.map(([name]) => name);
    assert.deepEqual(names, ["placed", load.paid.has(id) ? "paid" : "expired"], `order ${id}`);
    if (load.paid.has(id)) continue;
    const [placedMs = 0, endedMs = 0] = events.map(([, atMs]) => atMs);
    const dueMs = placedMs + payWithinMs;
    assert.ok(endedMs >= dueMs, `order ${id} has expired early`);
    const appliedMs = expiredMs.get(id) ?? endedMs;
    const phase =
      appliedMs < killsFromMs
        ? "without a fault"
        : dueMs < deployFromMs
          ? "during the kills"
          : "during the deploys";
    lateMs[phase].push(appliedMs - dueMs);
  }
  const mailed = [...mailer.sent.values()].map(({ to }) => to.replace("@example.org", ""));
  assert.deepEqual(mailed.sort(), [...load.paid].sort());
  assert.ok(orders.some(isExpiredByEdited), "the edited code has fired no timer");

  const { paid, tooLate } = load;
  context.diagnostic(
    `${orders.length} orders: ${paid.size} paid, ${orders.length - paid.size} expired, ${tooLate} payments too late`,
  );
  context.diagnostic(`${mailed.length} mails, ${mailer.repeats} repeats`);
  for (const [phase, all] of Object.entries(lateMs)) {
    all.sort((one, other) => one - other);
    const [median, p99, max = 0] = [0.5, 0.99, 1].map((share) => all[Math.ceil(share * all.length) - 1]);
    context.diagnostic(
      `${all.length} timers ${phase}: late by ${median} ms (median), ${p99} ms (p99), ${max} ms (max)`,
    );
    // The default run shares its cores with other tests.
    if (isDrill)
      assert.ok(max <= (phase === "without a fault" ? 1_000 : 10_000), `a timer was late ${phase}`);
  }
  if (isDrill) assert.ok(mailer.repeats > 0, "no kill has interrupted an effect");
});
