/** Clients that stand for the processes of `join()`, in virtual time, with shards that record what happens to them. */

import assert from "node:assert/strict";
import { EventEmitter, once } from "node:events";
import type { ClientError, ShardHold, Shards, ShardsOptions } from "@quorate/client";
import { linkProcesses } from "@quorate/client/embedded";
import { aborted, pause } from "@quorate/foundation";
import type { SimulatedRig } from "@quorate/testkit/fixtures/client/simulated-rig";
import { SocketLinks } from "@quorate/testkit/socket-links";

type Context = { readonly signal: AbortSignal };

export type Room = {
  say(text: string): Promise<number>;
  where(): string;
  echo(value: unknown): unknown;
  fail(): void;
  /** Takes so many milliseconds, whatever its signal says. */
  linger(ms: number): Promise<void>;
  /** Takes so many milliseconds, fails if its signal was aborted meanwhile, and returns its replica. */
  work(ms: number, context: Context): Promise<string>;
  untilAborted(_: undefined, context: Context): Promise<void>;
  /** Calls another key after a delay. */
  relay(input: { afterMs: number; key: string }): Promise<string>;
  from(next: number, context: Context): AsyncGenerator<string>;
  count(): AsyncGenerator<number>;
};

/** Starts a server. A room's log stands for a database. Two live objects for a key, or a token that falls, fail the test. */
export async function setUpRooms(rig: SimulatedRig) {
  const { endpoints } = await rig.start();
  const { application, clock } = rig;
  const logs = new Map<string, string[]>();
  const holds = new Map<string, ShardHold & { replica: string }>();
  const [events, errors, violations]: [string[], string[], string[]] = [[], [], []];
  const counted = { items: 0 };
  const wait = (ms: number) => pause(clock, ms);
  rig.after(() => assert.deepEqual(violations, []));

  const open =
    (replica: string, rooms: () => Shards<Room>) =>
    (hold: ShardHold): Room & AsyncDisposable => {
      const { key, fencingToken } = hold;
      const former = holds.get(key);
      if (former?.signal.aborted === false)
        violations.push(`${key} is open on ${former.replica} and ${replica}`);
      if (former && fencingToken < former.fencingToken + Number(former.replica !== replica))
        violations.push(`the token of ${key} has not risen`);
      if (key === "broken") throw Object.assign(new Error("no such room"), { code: "E_ROOM" });
      holds.set(key, { ...hold, replica });
      events.push(`${replica} opens ${key}`);
      const [log, emitter] = [logs.getOrInsert(key, []), new EventEmitter().setMaxListeners(0)];
      return {
        async say(text) {
          await wait(1);
          emitter.emit("said", log.push(text));
          return log.length;
        },
        where: () => replica,
        echo: (value) => value,
        fail() {
          throw Object.assign(new RangeError("too loud"), { decibels: 120 });
        },
        linger: (ms) => wait(ms),
        async work(ms, { signal }) {
          await wait(ms);
          signal.throwIfAborted();
          return replica;
        },
        async untilAborted(_, { signal }) {
          events.push(`${key} waits`);
          await aborted(signal);
          events.push(`${key} is aborted: ${(signal.reason as ClientError).code}`);
        },
        async relay({ afterMs, key: other }) {
          await wait(afterMs);
          return rooms().call(other, "where");
        },
        async *from(next, { signal }) {
          for (;;)
            if (next < log.length) yield log[next++] ?? "";
            else await once(emitter, "said", { signal });
        },
        async *count() {
          try {
            for (;;) yield counted.items++;
          } finally {
            events.push(`${key} stops counting`);
          }
        },
        async [Symbol.asyncDispose]() {
          events.push(`${replica} disposes of ${key}`);
        },
      };
    };

  const connect = async (replica: string) => {
    const proxy = await rig.proxy(endpoints[0] ?? "");
    const client = await rig.connect({ endpoints: [proxy.url], coordination: { replica } });
    const links = new SocketLinks(application.host.sockets, application.ip, application.reservePort());
    linkProcesses(client, links);
    rig.after(() => links.destroy());
    const kill = (): void => {
      client.destroy();
      links.destroy();
    };
    return { client, links, proxy, kill, close: () => client.close().then(kill) };
  };
  const start = async (replica: string, options: ShardsOptions = {}) => {
    const process = await connect(replica);
    const onError = (error: Error) => void errors.push(`${replica}: ${error.message}`);
    const rooms: Shards<Room> = process.client.shards(
      "rooms",
      open(replica, () => rooms),
      { onError, ...options },
    );
    return { ...process, rooms };
  };
  const caller = async () => {
    const process = await connect("caller");
    return { ...process, rooms: process.client.shards<Room>("rooms") };
  };
  return { start, caller, logs, holds, events, errors, counted, wait };
}

/** How many of the keys each replica holds, by name; `none` counts the others. */
export function loadsOf(
  shards: Pick<Shards<unknown>, "holder">,
  keys: readonly string[],
): Record<string, number> {
  const groups = Object.groupBy(keys, (key) => shards.holder(key)?.replica ?? "none");
  return Object.fromEntries(Object.entries(groups).map(([replica, own = []]) => [replica, own.length]));
}

export const keysUpTo = (count: number): string[] => Array.from({ length: count }, (_, at) => `k${at}`);
