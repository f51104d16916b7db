/** What the next holder of a lock finds, on three members that each have a caller. */

import assert from "node:assert/strict";
import { suite, test } from "node:test";
import type { Client, ClientError, Hold } from "@quorate/client";
import { type Clock, pause } from "@quorate/foundation";
import { systemClock } from "@quorate/foundation/system-clock";
import { join } from "@quorate/quorate";
import { freePorts } from "@quorate/testkit";
import { simulatedTest } from "@quorate/testkit/fixtures/client/simulated-rig";

type Run = <Result>(
  client: Client,
  name: string,
  work: (hold: Hold) => Result | Promise<Result>,
) => Promise<Result>;

const runs: Record<string, Run> = {
  mutex: (client, name, work) => client.mutex(name).run(work),
  lock: (client, name, work) => client.withLock(name, work),
};

/** Each caller follows each of the other two, whichever member is the leader. */
const turns = [0, 1, 2, 0, 2, 1, 0];

type Scene = {
  readonly clients: readonly Client[];
  readonly clock: Clock;
  /** Times for which a lock is held or nothing happens. */
  readonly pausesMs: readonly number[];
  /** The longest time from a release to the grant of a waiter. */
  readonly handoverMsMax: number;
  /** Called before a holder writes. */
  readonly beforeWrite?: (at: number) => void;
};

/** Each caller writes a rising number under the lock, after it has checked that its local copies have the previous one. */
async function openLedger(
  { clients, beforeWrite }: Scene,
  name: string,
): Promise<(at: number, label: string) => Promise<void>> {
  const maps = await Promise.all(clients.map((client) => client.map<number>(name)));
  let latest: number | undefined;
  return async (at, label) => {
    const [client, map] = [clients[at] ?? assert.fail(), maps[at] ?? assert.fail()];
    assert.equal(map.get("latest"), latest, `map.get, ${label}`);
    const found = await client.get(name, { serializable: true });
    assert.equal(found?.value.length, latest, `serializable read, ${label}`);
    beforeWrite?.(at);
    latest = (latest ?? 0) + 1;
    await Promise.all([client.put(name, new Uint8Array(latest)), map.set("latest", latest)]);
  };
}

const checks: Record<string, (scene: Scene) => Promise<void>> = {
  async "local reads are fresh under a lock that another replica has released"(scene) {
    const { clients, clock, pausesMs } = scene;
    const checkAndWrite = await openLedger(scene, "free");
    for (const [kind, run] of Object.entries(runs))
      for (const pauseMs of pausesMs)
        for (const at of turns)
          await run(clients[at] ?? assert.fail(), kind, async () => {
            if (pauseMs > 0) await checkAndWrite(at, kind).then(() => pause(clock, pauseMs));
            await checkAndWrite(at, `${kind} on ${at}, held for ${pauseMs} ms`);
          });
  },

  async "a waiter gets a released lock at once, and its local reads are fresh"(scene) {
    const { clients, clock, pausesMs, handoverMsMax } = scene;
    const checkAndWrite = await openLedger(scene, "contended");
    for (const [kind, run] of Object.entries(runs))
      for (const pauseMs of pausesMs) {
        let releasedMs: number | null = null;
        const takeTurn = async (turn: number): Promise<void> => {
          const at = turns[turn];
          if (at === undefined) return;
          const label = `${kind} on ${at}, after a wait of ${pauseMs} ms`;
          const [next] = await run(clients[at] ?? assert.fail(), kind, async () => {
            const handoverMs = clock.now() - (releasedMs ?? clock.now());
            assert.ok(handoverMs <= handoverMsMax, `the handover took ${handoverMs} ms: ${label}`);
            await checkAndWrite(at, label);
            const waiting = takeTurn(turn + 1);
            await pause(clock, pauseMs);
            await checkAndWrite(at, label);
            releasedMs = clock.now();
            return [waiting];
          });
          await next;
        };
        await takeTurn(0);
      }
  },

  async "fencing tokens rise across names, kinds of lock and replicas"({ clients }) {
    const tokens: number[] = [];
    const note = ({ fencingToken }: Hold): unknown => tokens.push(fencingToken);
    for (const [turn, at] of turns.entries()) {
      const client = clients[at] ?? assert.fail();
      await using held = await client.mutex(`outer-${turn}`).acquire();
      note(held);
      for (const [kind, run] of Object.entries(runs))
        for (const name of [`${kind}-${turn}`, kind]) await run(client, name, note);
      await client.semaphore("pool", { limit: 2 }).run(note);
    }
    assert.deepEqual(
      tokens,
      [...new Set(tokens)].sort((a, b) => a - b),
    );
  },

  async "a try fails while another replica has the lock, and succeeds directly after its release"(scene) {
    const { clients, clock, pausesMs } = scene;
    const tries: Record<string, (client: Client) => Promise<{ release(): Promise<void> } | null>> = {
      mutex: (client) => client.mutex("job").tryAcquire(),
      lock: (client) =>
        client.lock("task", { waitMs: 0 }).catch((error: unknown) => {
          assert.equal((error as ClientError).code, "lock-timeout");
          return null;
        }),
    };
    for (const [kind, tryOn] of Object.entries(tries))
      for (const pauseMs of pausesMs)
        for (const [turn, at] of turns.entries()) {
          const label = `${kind} on ${at}, held for ${pauseMs} ms`;
          const held = (await tryOn(clients[at] ?? assert.fail())) ?? assert.fail(`refused: ${label}`);
          // Every other holder is seen by the next one, and the others by nobody.
          if (turn % 2 === 1)
            assert.equal(await tryOn(clients[turns[turn + 1] ?? 1] ?? assert.fail()), null, label);
          if (pauseMs > 0) await pause(clock, pauseMs);
          await held.release();
        }
  },
};

suite("three servers in virtual time", () => {
  for (const [title, check] of Object.entries(checks))
    simulatedTest(title, async (rig) => {
      const { endpoints } = await rig.start(3);
      const clients = await Promise.all(endpoints.map((url) => rig.connect({ endpoints: [url] })));
      // The limit is far below the interval of heartbeats.
      await check({ clients, clock: rig.clock, pausesMs: [0, 17, 430], handoverMsMax: 15 });
    });
});

for (const [title, check] of Object.entries(checks).slice(0, 2))
  simulatedTest(`with a member that gets several commits at once, ${title}`, async (rig) => {
    const { endpoints, members } = await rig.start(3);
    const clients = await Promise.all(endpoints.map((url) => rig.connect({ endpoints: [url] })));
    let isPaused = false;
    const beforeWrite = (at: number): void => {
      if (isPaused) return;
      isPaused = true;
      const resume = (members[(at + 1) % 3] ?? assert.fail()).pause();
      rig.clock.setTimer(() => ((isPaused = false), resume()), 30);
    };
    await check({ clients, clock: rig.clock, pausesMs: [0, 35], handoverMsMax: 50, beforeWrite });
  });

test("three replicas of join()", { timeout: 120_000 }, async (context) => {
  const ports = await freePorts(3);
  const peers = ports.map((port) => `127.0.0.1:${port}`);
  const options = {
    host: "127.0.0.1",
    peers,
    expect: 3,
    temporary: true,
    secret: "lock-handover-0123456789",
  } as const;
  const clients = await Promise.all(ports.map((port) => join({ ...options, port, log: { write() {} } })));
  context.after(() => Promise.all(clients.map((client) => client.close())));
  for (const [title, check] of Object.entries(checks))
    await context.test(title, () =>
      check({ clients, clock: systemClock, pausesMs: [2], handoverMsMax: Infinity }),
    );
});
