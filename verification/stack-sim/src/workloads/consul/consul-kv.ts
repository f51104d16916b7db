/**
 * Users of Consul's keys, transactions, sessions and locks, over HTTP.
 */

import type { Round, Workload } from "../../run/round.ts";
import { Inconclusive } from "../observer/http-session.ts";
import { ConsulClient, entriesOf } from "./consul-client.ts";
import { checkRequests, checkWakeUps, cleanUp, type Stage } from "./healed-scripts.ts";
import { History } from "./history.ts";
import { KeyUser } from "./key-user.ts";
import { createSession, destroySession, touchSession } from "./sessions.ts";
import { followKeys, ParkedQuery } from "./watchers.ts";

/** How long a healed cluster may take to wake a query, or to end a session that is overdue. */
const patienceMs = 30_000;

export const consulKvWorkload: Workload = {
  name: "consul-kv",
  percent: 35,
  invariants: {
    XC1: "Consul's keys and locks are linearizable",
    XC2: "Consul's indexes never fall",
    XC3: "a blocking query misses no change",
    XC4: "sessions and lock-delays end on time",
    XC5: "Consul's API responds as documented",
  },
  async run(round) {
    const history = new History(round);
    const marker = `${round.prefix}marker`;
    const parked = round.enabledMachines.map((machine) => new ParkedQuery(round, machine));
    const work = async (): Promise<void> => {
      await Promise.all([
        ...["1", "2", "3"].map((name) => new KeyUser(round, history, name).run()),
        followKeys(round, history),
        round.random.chance(400_000) ? checkExpiry(round) : null,
        round.healed,
      ]);
      await perform(round, (stage) => finishHistory(stage, history));
      if (!round.isRolledBack) {
        history.check();
        await checkParked(round, parked, marker);
      }
      for (const query of parked) query.stop();
      await perform(round, round.nextOf("script", [checkWakeUps, checkRequests]));
      await perform(round, cleanUp);
    };
    await Promise.all([work(), ...parked.map((query) => query.run(marker))]);
  },
};

/** Repeats a script until none of its requests fails. */
async function perform(round: Round, script: (stage: Stage) => Promise<unknown>): Promise<void> {
  for (let attempt = 1; ; attempt++) {
    const application = round.startApplication("script");
    const [one, other] = [new ConsulClient(round, application), new ConsulClient(round, application)];
    try {
      await script({ round, one, other, folder: `${round.prefix}script${attempt}/` });
      return;
    } catch (error) {
      if (!(error instanceof Inconclusive)) throw error;
      await round.sleep(300);
    } finally {
      for (const { http } of [one, other]) http.close();
    }
  }
}

/** Ends all sessions, and reads the final state. */
async function finishHistory({ round, one, other }: Stage, history: History): Promise<void> {
  for (const session of history.sessions) {
    if (session.destroyedAtMs < Infinity) continue;
    await touchSession(round, other, session, "info");
    if (!(await destroySession(round, one, session))) throw new Inconclusive("a session was not destroyed");
  }
  const calledAt = round.nowMs;
  history.recordRead(
    history.keys,
    calledAt,
    entriesOf(await other.served(`GET /v1/kv/${round.prefix}keys/?recurse`)),
  );
}

async function checkParked(round: Round, parked: readonly ParkedQuery[], marker: string): Promise<void> {
  await perform(round, ({ one }) => one.served(`PUT /v1/kv/${marker}`));
  for (const endMs = round.nowMs + patienceMs; ;) {
    await round.sleep(200);
    const waiting = parked.filter(({ isWoken, client }) => !isWoken && client.machine.isEnabled);
    if (waiting.length === 0) return;
    if (round.nowMs > endMs)
      return round.fail("XC3", `a query at ${waiting[0]?.client.machine.name} is not woken`);
    for (const { client } of waiting) client.http.probe();
  }
}

/** A session that is not renewed expires and frees its lock, and an older one that is renewed does not. */
export async function checkExpiry(round: Round): Promise<void> {
  const application = round.startApplication("expiry");
  const key = `/v1/kv/${round.prefix}expiring`;
  const request = { lifetime: "ttl", isDeleting: round.random.chance(500_000), lockDelayMs: 0 } as const;
  let client = new ConsulClient(round, application);
  const renewed = await createSession(round, client, request);
  const idle = await createSession(round, client, request);
  if (renewed === null || idle === null) return;
  await client.send(`PUT ${key}?acquire=${idle.id}`);
  // The count begins once the cluster is healed: until then operators change the leader, and each new one renews every lease.
  // The patience covers one further election.
  let isHealed = false;
  void round.healed.then(() => (isHealed = true));
  for (let overdueMs = -idle.lifeMs; !round.isRolledBack; overdueMs += 3000) {
    await round.sleep(3000);
    if (!isHealed) overdueMs = -idle.lifeMs;
    client.http.close();
    client = new ConsulClient(round, application);
    const isAlive = await touchSession(round, client, idle, "info");
    await touchSession(round, client, renewed, "renew");
    if (isAlive === null) overdueMs = -idle.lifeMs;
    else if (isAlive && overdueMs > patienceMs)
      return round.fail("XC4", `the session ${idle.id} does not expire`);
    else if (!isAlive) break;
  }
  round.mark("session expired");
  if ((await client.send(`GET ${key}`)).text.includes(idle.id))
    round.failUnlessRolledBack("XC4", `the expired session ${idle.id} still holds its lock`);
}
