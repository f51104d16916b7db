/**
 * One process of the benchmark: a `join()` replica of the built package, with a machine whose commands only leave timers and effects.
 */

import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import type * as Quorate from "@quorate/quorate";
import { type Place, serveCalls } from "../remote-process.ts";

export type Calls = typeof calls;

const built = new URL("../../dist/index.js", import.meta.url).href;
const { defineMachine, join } = (await import(built)) as typeof Quorate;

setFlagsFromString("--expose-gc");
const collectGarbage = runInNewContext("gc") as () => void;

const hourMs = 3_600_000;
type Batch = {
  readonly prefix: string;
  readonly first: number;
  readonly count: number;
  readonly dueMs: number;
  readonly command: "fire" | "emit";
};

const definition = defineMachine({
  initial: { fired: 0 },
  commands: {
    /** The due times are scattered, so that a timer moves within its queue. */
    set: (_state, id: number, { setTimer }) =>
      setTimer(`order-${id}`, { afterMs: hourMs + Math.random() * hourMs, command: "fire", input: id }),
    setMany(_state, { prefix, first, count, dueMs, command }: Batch, { nowMs, setTimer }) {
      for (let id = first; id < first + count; id++)
        setTimer(`${prefix}-${id}`, { afterMs: dueMs - nowMs, command, input: id });
    },
    fire: (state, _id: number) => ++state.fired,
    repeat(state, left: number, { setTimer }) {
      if (left === 0) state.fired++;
      else setTimer("repeat", { afterMs: 0, command: "repeat", input: left - 1 });
    },
    emit: (_state, id: number, { emit }) => emit("mail", id),
    nothing: () => undefined,
  },
});

let cluster: Quorate.JoinedCluster;
let machine: Awaited<ReturnType<typeof openMachine>>;
let [mails, nextId] = [0, 0];

function openMachine() {
  return cluster.machine("timers", definition, { effects: { mail: () => void mails++ } });
}

/** Each caller awaits one call before it makes the next. */
async function repeat(count: number, callers: number, call: () => Promise<unknown>): Promise<void> {
  let left = count;
  const loop = async (): Promise<void> => {
    while (left-- > 0) await call();
  };
  await Promise.all(Array.from({ length: callers }, loop));
}

const calls = {
  async join({ ports, port, dataDir }: Place): Promise<void> {
    const founding = {
      peers: ports.map((each) => `127.0.0.1:${each}`),
      expect: 3,
      bootstrap: "auto",
    } as const;
    const secret = "the secret of this benchmark";
    cluster = await join({ ...founding, name: `${port}`, dataDir, secret, host: "127.0.0.1", port });
  },
  open: async (): Promise<void> => void (machine = await openMachine()),
  close: (): Promise<void> => machine.close(),

  async setMany(
    prefix: string,
    count: number,
    dueMs: number,
    command: Batch["command"] = "fire",
  ): Promise<void> {
    for (let first = 0; first < count; first += 1000)
      await machine.propose("setMany", {
        prefix,
        first,
        count: Math.min(1000, count - first),
        dueMs,
        command,
      });
  },
  /** Replaces timers, so that as many stay pending. */
  set: (pending: number, count: number, callers: number): Promise<void> =>
    repeat(count, callers, () => machine.propose("set", (nextId = (nextId + 7919) % pending))),
  /** Starts a timer that sets itself again so often, and then counts as fired. */
  repeat: (count: number): Promise<void> => machine.propose("repeat", count),
  emit: (count: number, callers: number): Promise<void> =>
    repeat(count, callers, () => machine.propose("emit", 0)),
  nothing: (): Promise<void> => machine.propose("nothing"),

  fired: (): Promise<number> => machine.read(({ fired }) => fired, { consistency: "stale" }),
  mails: (): number => mails,
  sync: (): Promise<null> => machine.read(() => null),
  cpuUs(): number {
    const { user, system } = process.cpuUsage();
    return user + system;
  },
  /** Of the application's thread. */
  heapBytes(): number {
    collectGarbage();
    collectGarbage();
    const { heapUsed, arrayBuffers } = process.memoryUsage();
    return heapUsed + arrayBuffers;
  },
};

serveCalls(calls);
