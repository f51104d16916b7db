/**
 * A key-value client: reads, writes, deletes and compares a few keys, one call at a time, and records its history.
 */

import type { Outcome } from "@quorate/store";
import type { World } from "../world/world.ts";
import type { AuthUser } from "./auth-user.ts";
import type { CallLedger } from "./call-ledger.ts";
import { Client, storeMemberOf } from "./client.ts";
import { BurstClient, burstTimeoutMs, ClientLoop, type ClientPace } from "./client-loops.ts";
import { type KvCall, type KvInput, type KvOutput, keyPrefix } from "./kv-call.ts";
import type { User } from "./workload.ts";

/** Who was refused as a user goes elsewhere so often; it would not be any other there. */
const leavesPerMillion = 200_000;

/** What the clients of keys share. */
export type KvLoad = ClientPace & {
  readonly keys: number;
  /** How often, in a hundred calls: reads, puts, compares, deletes, scans. What is left are serializable reads. */
  readonly shares: {
    readonly get: number;
    readonly put: number;
    readonly cas: number;
    readonly delete: number;
    readonly scan: number;
  };
};

export class KvClient implements User {
  private readonly ledger: CallLedger;
  private readonly client: Client;
  private readonly loop: ClientLoop<Outcome>;
  private readonly load: KvLoad;
  /** As whom it calls; null: there are no users. */
  private readonly user: AuthUser | null;
  private readonly keys: readonly string[];
  private writes = 0;
  /** What it last knew of a key, for compares that have a chance. */
  private readonly known = new Map<string, string | null>();

  constructor(world: World, number: number, load: KvLoad, ledger: CallLedger, user: AuthUser | null = null) {
    this.client = new Client(world, number, "client");
    this.load = load;
    this.ledger = ledger;
    this.user = user;
    this.keys = Array.from({ length: load.keys }, (_, number) => `${keyPrefix}${number}`);
    const { timeoutMs } = load;
    this.loop = new ClientLoop(this.client, load, {
      openSession: (running) => storeMemberOf(running).member.openSession({ timeoutMs }),
      prepare: () => (user?.needsToken === true ? user.signIn(this.client, timeoutMs) : null),
      ask: () => this.ask(this.draw()),
    });
  }

  start(): void {
    this.loop.start();
  }

  stop(): void {
    this.loop.stop();
  }

  private draw(): KvInput {
    const { random } = this.client;
    const { shares } = this.load;
    const key = random.pick(this.keys);
    let left = random.below(100);
    if ((left -= shares.get) < 0) return { kind: "get", key, isSerializable: false };
    if ((left -= shares.put) < 0)
      return { kind: "put", key, value: this.newValue(), inSession: this.loop.session !== null };
    if ((left -= shares.cas) < 0)
      return { kind: "cas", key, expected: this.known.get(key) ?? null, value: this.newValue() };
    if ((left -= shares.delete) < 0) return { kind: "delete", key, nonce: this.newValue() };
    if ((left -= shares.scan) < 0) return { kind: "scan" };
    return { kind: "get", key, isSerializable: true };
  }

  private newValue(): string {
    return `${this.client.number}.${++this.writes}`;
  }

  private ask(input: KvInput): void {
    const session = input.kind === "put" && input.inSession ? this.loop.session : null;
    const manner = { session, timeoutMs: this.load.timeoutMs, user: this.user };
    this.ledger.call(this.client, input, manner, this.takeEnd);
  }

  private readonly takeEnd = ({ input, fate, output }: KvCall): void => {
    if (fate === "answered" && output !== null) {
      this.learn(input, output);
    } else if (this.user === null || fate !== "refused" || this.client.random.chance(leavesPerMillion)) {
      this.loop.leave();
    }
    this.loop.think();
  };

  private learn(input: KvInput, output: KvOutput): void {
    if (input.kind === "scan") return;
    if (input.kind === "put") this.known.set(input.key, input.value);
    else if (output.kind === "get") this.known.set(input.key, output.found?.value ?? null);
    else if (output.kind === "delete") this.known.set(input.key, null);
    else if (input.kind === "cas" && output.kind === "cas")
      this.known.set(input.key, output.succeeded ? input.value : (output.found?.value ?? null));
  }
}

/** A client that puts many keys at once. */
export function putBurst(
  world: World,
  number: number,
  keys: number,
  ledger: CallLedger,
  user: AuthUser | null = null,
): BurstClient {
  return new BurstClient(world, number, "burst", (client) => {
    let writes = 0;
    return (place) => {
      const key = `${keyPrefix}${client.random.below(keys)}`;
      const input = { kind: "put", key, value: `${client.number}.${++writes}`, inSession: false } as const;
      ledger.call(client, input, { timeoutMs: burstTimeoutMs, place, user }, () => undefined);
    };
  });
}
