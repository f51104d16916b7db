/**
 * Clients that read, write and compare-and-set a few keys, and record the history. Each call is sent once. Like a real
 * client, each stays with one member until a call fails there.
 */

import { setTimeout as sleep } from "node:timers/promises";
import { type Client, ClientError, compare, op } from "@quorate/client";
import type {
  FaultKind,
  Operation,
  Plan,
  RandomStream,
  RegisterInput,
  RegisterOutput,
  Seen,
} from "@quorate/sim";
import { type LiveMember, orNull } from "../members/live-member.ts";

/** An operation on one key. No value is written twice. */
export type Input = RegisterInput & { readonly key: string };

/** A write that was acknowledged to its client. */
export type Acknowledged = {
  readonly key: string;
  readonly value: number;
  readonly revision: number;
  readonly atMs: number;
};

type ClientFault = Extract<FaultKind, { readonly kind: "x-client-cut" | "x-client-delay" }>;
type CallResult = { readonly output: RegisterOutput; readonly revision: number };

/** The clients' dependencies. */
export type WorkloadDeps = {
  readonly plan: Plan["workload"];
  readonly members: readonly LiveMember[];
  /** The prefix of all keys. */
  readonly prefix: string;
  readonly nowMs: () => number;
  readonly see: (seen: Seen) => void;
};

const timeoutMsDefault = 1000;
const burdensMax = 1000;

export class Workload {
  readonly history: Operation<Input, RegisterOutput>[] = [];
  readonly acknowledged: Acknowledged[] = [];
  private readonly parts: WorkloadDeps;
  private readonly timeoutMs: number;
  private readonly afflictions = new Set<{ readonly member: LiveMember; readonly fault: ClientFault }>();
  private readonly burdens = new Set<Promise<unknown>>();
  /** What each key probably holds. */
  private readonly latest = new Map<string, number>();
  private calls = 0;

  constructor(parts: WorkloadDeps) {
    this.parts = parts;
    const { timeoutMs } = parts.plan.parameters;
    this.timeoutMs = typeof timeoutMs === "number" ? timeoutMs : timeoutMsDefault;
  }

  /** Runs until `signal`, and then until no call is open. */
  async run(random: RandomStream, signal: AbortSignal): Promise<void> {
    const { plan, members, prefix } = this.parts;
    const client = async (_: unknown, number: number): Promise<void> => {
      for (let place = number; !signal.aborted; await pause(random.below(2 * plan.thinkMs + 1), signal)) {
        const key = `${prefix}k${random.below(plan.keys)}`;
        const kind = random.pick(["read", "read", "write", "write", "cas"] as const);
        if (!(await this.call(number, members[place % members.length] as LiveMember, kind, key))) place++;
      }
    };
    await Promise.all(Array.from({ length: plan.clients }, client));
    await Promise.all(this.burdens);
  }

  /** Reads every key at every member, as the end of the history. */
  async readAll(): Promise<void> {
    const { members, plan } = this.parts;
    for (const key of new Set(this.history.map(({ input }) => input.key)))
      await Promise.all(members.map((member, place) => this.call(plan.clients + place, member, "read", key)));
  }

  /** Applies a fault to all clients' connections to a member, until the returned function is called. */
  afflict(member: LiveMember, fault: ClientFault): () => void {
    const affliction = { member, fault };
    this.afflictions.add(affliction);
    return () => void this.afflictions.delete(affliction);
  }

  /** One more write, which is no part of the history. */
  burden({ client }: LiveMember): void {
    const { burdens, timeoutMs } = this;
    if (burdens.size >= burdensMax) return;
    const write: Promise<unknown> = orNull(
      client.put(`${this.parts.prefix}load`, "x".repeat(256), { timeoutMs, once: true }),
    ).then(() => burdens.delete(write));
    burdens.add(write);
  }

  /** Returns whether the call got a response. */
  private async call(client: number, member: LiveMember, kind: Input["kind"], key: string): Promise<boolean> {
    const { nowMs, see } = this.parts;
    const call = ++this.calls;
    const input = { kind, key, value: call, expected: this.latest.get(key) ?? 0 };
    see(
      kind === "read"
        ? { kind: "read-called", call, read: "linearizable", at: 0 }
        : { kind: "command-called", call, data: new Uint8Array(0) },
    );
    const calledAt = nowMs();
    const answer = await this.send(member, input);
    const returnedAt = nowMs();
    if (typeof answer === "string") {
      see(
        kind === "read"
          ? { kind: "read-failed", call }
          : { kind: "command-answered", call, fate: answer, revision: 0 },
      );
      if (kind !== "read" && answer === "unknown")
        this.history.push({ client, input, output: null, calledAt, returnedAt: Number.POSITIVE_INFINITY });
      return false;
    }
    const { output, revision } = answer;
    this.history.push({ client, input, output, calledAt, returnedAt });
    see(
      kind === "read"
        ? { kind: "read-answered", call, revision, rows: [] }
        : { kind: "command-answered", call, fate: "answered", revision },
    );
    if (output.kind === "write" || (output.kind === "cas" && output.succeeded)) {
      this.acknowledged.push({ key, value: call, revision, atMs: returnedAt });
      this.latest.set(key, call);
    }
    return true;
  }

  private async send(member: LiveMember, input: Input): Promise<CallResult | "refused" | "unknown"> {
    const { timeoutMs } = this;
    const faults = [...this.afflictions].filter((one) => one.member === member).map(({ fault }) => fault);
    const cuts = faults.flatMap((fault) => (fault.kind === "x-client-cut" ? [fault.direction] : []));
    const delayMs = faults.reduce(
      (sum, fault) => sum + (fault.kind === "x-client-delay" ? fault.latencyMs : 0),
      0,
    );
    try {
      if (cuts.some((direction) => direction !== "from") || delayMs >= timeoutMs)
        return await sleep(timeoutMs, "unknown" as const);
      if (delayMs > 0) await sleep(delayMs);
      const answer = await ask(member.client, input, timeoutMs);
      if (cuts.length > 0) return await sleep(timeoutMs, "unknown" as const);
      return delayMs > 0 ? await sleep(delayMs, answer) : answer;
    } catch (error) {
      if (error instanceof ClientError) return error.outcome;
      throw error;
    }
  }
}

async function ask(client: Client, input: Input, timeoutMs: number): Promise<CallResult> {
  const options = { timeoutMs, once: true };
  const { key } = input;
  if (input.kind === "read") {
    const found = await client.get(key, options);
    return {
      output: { kind: "read", value: found === null ? null : Number(found.text()) },
      revision: found?.modRevision ?? 0,
    };
  }
  if (input.kind === "write") {
    const { revision } = await client.put(key, `${input.value}`, options);
    return { output: { kind: "write" }, revision };
  }
  const { succeeded, revision } = await client
    .txn()
    .if(compare.value(key).equals(`${input.expected}`))
    .do(op.put(key, `${input.value}`))
    .commit(options);
  return { output: { kind: "cas", succeeded }, revision };
}

/** Sleeps for the given time, or until the signal is aborted. */
export function pause(ms: number, signal: AbortSignal): Promise<void> {
  return sleep(Math.max(0, ms), undefined, { signal }).catch(() => undefined);
}
