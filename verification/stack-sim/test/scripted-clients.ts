/** One server in virtual time, and clients whose calls a test can delay, repeat or fail one by one. */

import {
  type Client,
  type ClientError,
  type ClientOptions,
  type Connection,
  createClient,
  type Hold,
  statusError,
} from "@quorate/client";
import { createClientAsEmbedded } from "@quorate/client/embedded";
import { RpcCode } from "@quorate/etcd-api";
import { ProcessLeases } from "@quorate/quorate/simulation";
import { VirtualScenario } from "@quorate/testkit/fixtures/virtual-scenario";
import type { SimulatedApplication } from "../src/simulated/simulated-testbed.ts";
import { wrapDial } from "../src/workloads/wrap-dial.ts";

/** Takes over a call. `send` passes the request to the server, and may be called more than once. */
type Interceptor = <Response>(send: () => Promise<Response>) => Promise<Response>;

/** The wall clock at virtual time 0, which is the start of an hour. */
export const originMs = Date.UTC(2030, 0, 1);

const ignore = (): void => undefined;
export const dropped = (): ClientError => statusError(RpcCode.unavailable, "Connection dropped", null);

/** The three ways to hold something alone, each with a TTL of 10 s by default. */
export const holdKinds = {
  lock: (client, name, ttlSeconds = 10) => client.lock(name, { ttlSeconds }),
  semaphore: (client, name, ttlSeconds = 10) => client.semaphore(name, { limit: 1, ttlSeconds }).acquire(),
  singleton: (client, name, ttlSeconds = 10) =>
    new Promise<Hold>((resolve) => void client.singleton(name, resolve, { ttlSeconds })),
} satisfies Record<string, (client: Client, name: string, ttlSeconds?: number) => Promise<Hold>>;

/** Runs a script with the clients of `connect()`, and again with clients that make the calls of `join()`. */
export async function withBothClients(script: (scene: Scene) => Promise<void>): Promise<void> {
  await withClients(script);
  await withClients(script, true);
}

/** Runs a script once the server is up. `SEED=N` changes the seed. */
export function withClients(
  script: (scene: Scene) => Promise<void>,
  isEmbedded = false,
  members = 1,
): Promise<void> {
  // Leases expire as with `join()`.
  const plan = () => ({ settings: { "prompt-lease-expiry": true } });
  const virtual = new VirtualScenario(Number(process.env["SEED"] ?? 1), { plan, members });
  const { testbed, sleep, until } = virtual;
  const now = (): number => testbed.clock.now();
  const sleepUntil = (atMs: number): Promise<void> => sleep(atMs - now());
  let tags = 0;
  const startWith: Scene["startWith"] = (name, adjust) =>
    new ScriptedClient(virtual, name, isEmbedded ? new ProcessLeases(++tags) : null, members, adjust);
  const start = (name: string): ScriptedClient => startWith(name, (options) => options);
  const servers = testbed.machines.slice(0, members);
  for (const server of servers) {
    // As in production, a watch that catches up gets many revisions in one response.
    Object.assign(server.thresholds.member, { watchLimits: {} });
    server.start();
  }
  const done = sleepUntil(3000).then(() =>
    script({ now, sleep, sleepUntil, until, start, startWith, servers }),
  );
  return virtual.run(done, 3_600_000);
}

/** What a script gets. Its times are true ones, in milliseconds. */
export type Scene = Pick<VirtualScenario, "sleep" | "until"> & {
  readonly servers: VirtualScenario["testbed"]["machines"];
  readonly now: () => number;
  readonly sleepUntil: (atMs: number) => Promise<void>;
  /** Starts a process with a client. */
  readonly start: (name: string) => ScriptedClient;
  readonly startWith: (name: string, adjust: AdjustOptions) => ScriptedClient;
};

/** Returns the options of a client, given the usual ones. */
type AdjustOptions = (options: ClientOptions) => ClientOptions;

export class ScriptedClient {
  readonly process: SimulatedApplication;
  readonly client: Client;
  /** How far its wall clock is ahead. */
  skewMs = 0;
  /** Delays the responses to renewals that have a stream of their own, as at a grant. */
  renewalDelayMs = 0;
  /** The methods of its unary calls and keep-alive messages. Each list has those that were sent while another of them was open. */
  readonly rounds: string[][] = [];
  /** Replaces the next lease ID of a client of `join()`. */
  nextLeaseId: bigint | null = null;
  /** Drops the events of watches, but not their confirmations. */
  hidesEvents = false;
  private openCalls = 0;
  private readonly virtual: VirtualScenario;
  private readonly interceptors = new Map<string, Interceptor>();
  private readonly streams = new Set<() => void>();
  /** The messages of watches that are held back. */
  private held: (() => void)[] | null = null;
  private isRefused = false;

  constructor(
    virtual: VirtualScenario,
    name: string,
    leases: ProcessLeases | null,
    members = 1,
    adjust: AdjustOptions = (options) => options,
  ) {
    this.virtual = virtual;
    this.process = virtual.testbed.startApplication(name);
    const seams = this.process.clientSeams({});
    const options = adjust({
      ...seams,
      endpoints: virtual.testbed.machines.slice(0, members).map(({ clientUrl }) => clientUrl),
      clock: { ...this.process.clock, wallNow: () => originMs + virtual.testbed.clock.now() + this.skewMs },
      dial: wrapDial(seams.dial, (connection) => this.wrap(connection)),
      coordination: { replica: name },
      onEvent: ignore,
    });
    this.client =
      leases === null
        ? createClient(options)
        : createClientAsEmbedded(options, (kind) => {
            const id = this.nextLeaseId ?? leases.next(kind);
            this.nextLeaseId = null;
            return id;
          });
  }

  /** Intercepts the next transaction. */
  onNextTxn(interceptor: Interceptor): void {
    this.onNext("Txn", interceptor);
  }

  /** Intercepts the next unary call of a method. */
  onNext(method: string, interceptor: Interceptor): void {
    this.interceptors.set(method, interceptor);
  }

  /** The next transaction takes effect, and fails with an unknown outcome. */
  loseResponse(): void {
    this.onNextTxn((send) => send().then(() => Promise.reject(dropped())));
  }

  /** Delays the response to the next transaction. */
  delayResponse(delayMs: number): void {
    this.onNextTxn((send) => send().then((response) => this.virtual.sleep(delayMs).then(() => response)));
  }

  /** Holds back the messages of watches until the returned function is called. */
  holdWatches(): () => void {
    const held: (() => void)[] = [];
    this.held = held;
    return () => {
      this.held = null;
      for (const deliver of held) deliver();
    };
  }

  /** Drops all packets until the returned function is called. */
  partition(): () => void {
    return this.virtual.testbed.disconnect(this.process);
  }

  /** Breaks the streams, and refuses connections until the returned function is called. */
  refuse(): () => void {
    this.isRefused = true;
    for (const end of [...this.streams]) end();
    return () => void (this.isRefused = false);
  }

  private noteCall(method: string): void {
    if (this.openCalls === 0) this.rounds.push([]);
    this.rounds.at(-1)?.push(method);
  }

  private wrap(connection: Connection): Partial<Connection> {
    return {
      ready: (limits) => (this.isRefused ? Promise.reject(dropped()) : connection.ready(limits)),
      unary: (method, ...rest) => {
        const interceptor = this.interceptors.get(method.name);
        const send = () => connection.unary(method, ...rest);
        if (this.isRefused) return Promise.reject(dropped());
        this.interceptors.delete(method.name);
        this.noteCall(method.name);
        this.openCalls++;
        const response = interceptor === undefined ? send() : interceptor(send);
        const end = (): void => void this.openCalls--;
        response.then(end, end);
        return response;
      },
      duplex: (...call) => {
        const stream = connection.duplex(...call);
        this.noteCall(call[0].name);
        const delay = (): Promise<void> => this.virtual.sleep(this.renewalDelayMs);
        return {
          send: (request) => stream.send(request),
          end: () => stream.end(),
          cancel: () => stream.cancel(),
          async *[Symbol.asyncIterator]() {
            for await (const response of stream) {
              await delay();
              yield response;
            }
          },
        };
      },
      open: (method, metadata, listener) => {
        const cancel = (): void => {
          this.streams.delete(end);
          stream.cancel();
        };
        const end = (): void => {
          cancel();
          listener.onEnd(dropped());
        };
        const stream = connection.open(method, metadata, {
          onMessage: (response) => {
            if (this.hidesEvents && "created" in response && response.created === false) return;
            const deliver = (): unknown => this.streams.has(end) && listener.onMessage(response);
            if (this.held !== null && method.name === "Watch") this.held.push(deliver);
            else deliver();
          },
          onEnd: (error) => this.streams.delete(end) && listener.onEnd(error),
        });
        this.streams.add(end);
        const send: typeof stream.send = (request) => {
          if (method.name === "LeaseKeepAlive") this.noteCall(method.name);
          stream.send(request);
        };
        return { send, cancel };
      },
    };
  }
}
