/**
 * Users of locks and elections. Processes contend for the same names through the client and through the server's services; afterwards
 * the queues must drain, and a healed cluster must serve them in order.
 */

import type { Client } from "@quorate/client";
import type { Round, Workload } from "../../run/round.ts";
import { Contender } from "./contender.ts";
import { Contention, names } from "./contention.ts";
import { checkImpatience, checkWholeTtl } from "./grants.ts";
import { checkOrder, checkServices } from "./healed-queue.ts";
import { Observer } from "./observer.ts";
import { checkProgress } from "./progress.ts";

export const locksWorkload: Workload = {
  name: "locks",
  percent: 50,
  invariants: {
    XL1: "a lock has one holder at a time",
    XL2: "fencing tokens only rise",
    XL3: "only the holder's guarded writes succeed",
    XL4: "a lock is granted in order of request",
    XL5: "a free lock is granted",
    XL6: "an abandoned wait leaves no key",
    XL7: "observers see the true leader",
    XL8: "a lock reports why it failed",
    XL9: "the lock services follow etcd's rules",
    XL10: "impatient tasks get their share",
    XL11: "a grant has its whole TTL",
  },
  async run(round) {
    const contention = new Contention(round);
    const observer = new Observer(contention, round.random.pick(["client", "service"] as const), names[0]);
    const stop = new AbortController();
    const contenders: Contender[] = [];
    const contend = async (): Promise<void> => {
      while (round.isActive) {
        const contender = new Contender(contention, `p${contenders.length + 1}`);
        contenders.push(contender);
        await contender.run();
      }
    };
    await Promise.all([
      contend(),
      contend(),
      observer.run(stop.signal),
      checkHealed(contention, contenders, observer).finally(() => stop.abort()),
    ]);
    contention.holders.finish();
  },
};

async function checkHealed(
  contention: Contention,
  contenders: readonly Contender[],
  observer: Observer,
): Promise<void> {
  const { round } = contention;
  await round.healed;
  // After a rollback, watches may wait for revisions that never come, and released keys may be back under living leases.
  if (round.isRolledBack) for (const contender of contenders) contender.kill();
  const client = round.client(round.startApplication("check"));
  await contention.eventually("XL5", async () => {
    const pending = contenders.flatMap((one) => [...one.pending].map((entry) => entry.join(" ")));
    return pending.length === 0
      ? null
      : `${pending.join("; ")}; the queues hold ${await queued(round, client)}`;
  });
  await contention.eventually("XL6", async () => {
    const keys = await queued(round, client);
    return keys === "" ? null : `nobody waits, but the queues hold ${keys}`;
  });
  await round.insist(() => electLast(contention, client, observer));
  let attempts = 0;
  for (const script of round.random.chance(300_000) ? [checkOrder, checkServices] : [checkOrder])
    await round.insist(() => script(contention, client, `${round.prefix}script${++attempts}`));
  if (round.random.chance(400_000))
    await round.insist(() => checkProgress(contention, `${round.prefix}script${++attempts}`));
  for (const script of [checkImpatience, checkWholeTtl])
    if (round.random.chance(400_000))
      await round.insist(() => script(round, `${round.prefix}script${++attempts}`));
  await round.insist(() => client.delete({ prefix: round.prefix }));
}

async function queued(round: Round, client: Client): Promise<string> {
  const keys = await round.insist(() => client.getAll(round.prefix + names[0]));
  return keys.map((one) => `${one.keyText()}@${one.createRevision}=${one.text()}`).join(", ");
}

/** The last leader's token must exceed all earlier ones, and the observer must catch up with its latest value. */
async function electLast(contention: Contention, client: Client, observer: Observer): Promise<void> {
  const { round, holders } = contention;
  const granted = holders.request(names[0], "the last leader");
  await using last = await client.campaign(round.prefix + names[0], "last");
  granted(last.fencingToken, last.lease.ttlSeconds);
  await last.proclaim("last#2");
  if (round.isRolledBack) return;
  await contention.eventually("XL7", () => {
    last.throwIfLost();
    const value = Buffer.from(observer.latest?.value ?? []).toString();
    return value === "last#2" ? null : `the ${observer.kind}'s observer still sees the leader "${value}"`;
  });
}
