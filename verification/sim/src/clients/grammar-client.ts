/**
 * A client that uses every form of every store operation: commands, reads, compactions and leases, with and without
 * sessions. It reports its requests and responses, which are checked against an independent model (M3, M4, L3).
 */

import { MemberError, type Session } from "@quorate/member";
import {
  type Command,
  encodeCommand,
  type Operation,
  type Outcome,
  type Principal,
  type RangeRequest,
  type RangeResponse,
  type Result,
  type TxnRequest,
  type TxnResponse,
} from "@quorate/store";
import type { StoreMember } from "@quorate/store-member";
import { textOf } from "@quorate/testkit/text";
import type { ReadKind, Seen } from "../observe/observation.ts";
import type { Machine } from "../world/machine.ts";
import type { World } from "../world/world.ts";
import { type AuthUser, recordRead } from "./auth-user.ts";
import { Client, NotConnected, storeMemberOf } from "./client.ts";
import { ClientLoop, type ClientPace } from "./client-loops.ts";
import { Grammar, isUnique, type SharedKnowledge } from "./grammar.ts";
import { isDefinite, type TextRange } from "./kv-call.ts";
import type { CallFate, User } from "./workload.ts";

/** Calls of these clients have numbers that those of the ledger never reach. */
const callsEach = 1_000_000;
/** Sessions that a client goes on using besides the one that it opened last. */
const olderSessionsMax = 5;
const opensPerMillion = 120_000;
const leavesPerMillion = 20_000;
/** Seconds; etcd's bound. */
const ttlMax = 9_000_000_000;
/** Ids that are given again and again, also while they are taken. */
const reusedLeases = [7n, 8n];

/** What it may do at a turn, and how often at most; each client likes some of it more, and some not at all. */
const habits = { write: 12, read: 10, readTxn: 3, lease: 12, compact: 4 } as const;
type Habit = keyof typeof habits;

export class GrammarClient implements User {
  private readonly client: Client;
  private readonly grammar: Grammar;
  private readonly hearsay: SharedKnowledge;
  private readonly loop: ClientLoop<Outcome>;
  private readonly timeoutMs: number;
  private readonly user: AuthUser | null;
  private readonly author: string;
  private readonly fresh: ReadKind;
  private readonly habits: readonly Habit[];
  private older: Session<Outcome>[] = [];
  private calls = 0;

  constructor(
    world: World,
    number: number,
    pace: ClientPace & { readonly keys: number },
    hearsay: SharedKnowledge,
    user: AuthUser | null = null,
  ) {
    this.client = new Client(world, 3000 + number, "grammar");
    const { random } = this.client;
    const { timeoutMs } = pace;
    this.author = `g${number}`;
    this.grammar = new Grammar(random, hearsay, this.author, pace.keys);
    this.hearsay = hearsay;
    this.timeoutMs = timeoutMs;
    this.user = user;
    this.fresh = world.settings.leaseReads === true ? "lease" : "linearizable";
    // Writes are what all else is about.
    this.habits = (Object.keys(habits) as Habit[]).flatMap((habit) =>
      Array.from({ length: random.between(habit === "write" ? 6 : 0, habits[habit]) }, () => habit),
    );
    this.loop = new ClientLoop(this.client, pace, {
      openSession: (running) => storeMemberOf(running).member.openSession({ timeoutMs }),
      prepare: () => (user?.needsToken === true ? user.signIn(this.client, timeoutMs) : null),
      ask: () => void this.turn(),
    });
  }

  start(): void {
    this.loop.start();
  }

  stop(): void {
    this.loop.stop();
  }

  private async turn(): Promise<void> {
    const { random } = this.client;
    const fate = await this.ask(random.pick(this.habits));
    if (fate === "unknown" || random.chance(leavesPerMillion)) {
      // Sessions belong to the member that opened them.
      this.forgetSessions();
      this.loop.leave();
    } else if (this.loop.session !== null && random.chance(opensPerMillion)) {
      this.older.push(this.loop.session);
      if (this.older.length > olderSessionsMax) this.older.shift();
      this.loop.session = null;
    }
    this.loop.think();
  }

  private forgetSessions(): void {
    this.older = [];
    this.loop.session = null;
  }

  private ask(habit: Habit): Promise<CallFate> {
    switch (habit) {
      case "write":
        return this.write(this.grammar.write());
      case "read":
        return this.read(this.grammar.read());
      case "readTxn":
        return this.read(this.grammar.readTxn());
      case "lease":
        return this.askAboutLeases();
      case "compact":
        return this.write({ kind: "compaction", revision: this.grammar.revision() });
    }
  }

  private nextCall(): number {
    return this.client.number * callsEach + ++this.calls;
  }

  private see(place: Machine, seen: Seen): void {
    this.client.world.witness.see(place.id, seen);
  }

  // --- commands

  private async write(command: Command): Promise<CallFate> {
    const { client, hearsay } = this;
    const { place } = client;
    const call = this.nextCall();
    const data = encodeCommand(command);
    this.see(place, { kind: "outcome-asked", call, command, data });
    if (isUnique(command, this.author)) this.see(place, { kind: "command-called", call, data });
    // Where an id is given anew nobody counts on the lease that had it before.
    if (command.kind === "lease-revoke" || command.kind === "lease-grant")
      this.see(place, { kind: "lease-revoke-called", lease: command.id });
    let outcome: Outcome | null = null;
    let fate: CallFate = "unknown";
    try {
      outcome = await client.call((storeMember) => this.execute(storeMember, command), place);
      fate = outcome.ok ? "answered" : "refused";
    } catch (error) {
      if (error instanceof NotConnected || isDefinite(error)) fate = "refused";
      if (error instanceof MemberError && error.code === "session-expired") this.forgetSessions();
    }
    const revision = outcome?.ok === true ? outcome.response.revision : 0;
    this.see(place, { kind: "outcome-told", call, outcome });
    this.see(place, { kind: "command-answered", call, fate, revision });
    hearsay.revision = Math.max(hearsay.revision, revision);
    if (outcome === null) return "unknown";
    this.user?.note(outcome.ok ? "" : outcome.code);
    if (command.kind === "lease-grant" && outcome.ok) hearsay.noteLease(command.id);
    if (command.kind === "compaction" && outcome.ok) {
      hearsay.compactRevision = Math.max(hearsay.compactRevision, command.revision);
      this.see(place, { kind: "compaction-answered", revision: command.revision });
    }
    return fate;
  }

  private execute(storeMember: StoreMember, command: Command): Promise<Outcome> {
    const { random } = this.client;
    const { timeoutMs } = this;
    const principal = this.user?.principalAt(storeMember) ?? null;
    const options = { timeoutMs, principal };
    if (command.kind === "compaction")
      return storeMember.compact(command.revision, random.chance(400_000), options);
    const session = this.loop.session === null ? null : random.pick([this.loop.session, ...this.older]);
    return session === null
      ? storeMember.execute(command, options)
      : session.propose(storeMember.auth.encode(command, principal), { timeoutMs });
  }

  // --- reads

  private async read(request: RangeRequest | TxnRequest): Promise<CallFate> {
    const { client, hearsay } = this;
    const { place } = client;
    const call = this.nextCall();
    const read = client.random.chance(300_000) ? "serializable" : this.fresh;
    // What must be out of reach by then is known of linearizable reads only.
    const at = request.kind === "range" && read === "linearizable" ? request.revision : 0;
    this.see(place, { kind: "read-called", call, read, at });
    try {
      const result = await client.call(
        (storeMember) => this.readAt(storeMember, { call, read, request }),
        place,
      );
      this.user?.note(result.ok ? "" : result.code);
      if (!result.ok) {
        this.see(place, { kind: "read-failed", call });
        return "refused";
      }
      const { revision } = result.response;
      hearsay.revision = Math.max(hearsay.revision, revision);
      // Its rows are the model's affair.
      this.see(place, { kind: "read-answered", call, revision, rows: [] });
      return "answered";
    } catch {
      this.see(place, { kind: "read-failed", call });
      return "unknown";
    }
  }

  private async readAt(
    storeMember: StoreMember,
    { call, read, request }: ReadCall,
  ): Promise<Result<RangeResponse | TxnResponse>> {
    const { user, client, timeoutMs } = this;
    const principal = user?.principalAt(storeMember) ?? null;
    const options = { timeoutMs, principal };
    const consistency = read === "serializable" ? read : "linearizable";
    const run = (): Promise<Result<RangeResponse | TxnResponse>> =>
      request.kind === "range"
        ? storeMember.range(request, consistency, options)
        : storeMember.readTxn(request, consistency, options);
    const since = storeMember.store.revision;
    const result = await (user === null
      ? run()
      : recordRead(client, storeMember, { call, principal, read, ranges: rangesOf(request) }, run));
    const until = storeMember.store.revision;
    const { witness } = client.world;
    witness.see(storeMember.member.id, { kind: "read-told", call, request, result, since, until });
    return result;
  }

  // --- leases

  private askAboutLeases(): Promise<CallFate> {
    const { random } = this.client;
    const kind = random.below(20);
    if (kind < 8) return this.grant();
    if (kind < 9) return this.write({ kind: "lease-revoke", id: this.grammar.lease() });
    if (kind < 10)
      return this.write({
        kind: "lease-grant",
        id: random.pick([0n, ...reusedLeases]),
        ttlSeconds: random.pick([-1, 0, 1, 3, ttlMax + 1]),
      });
    const lease = this.grammar.lease();
    return kind < 14 ? this.keepAlive(lease) : this.readLease(lease, random.chance(700_000));
  }

  /** One that nobody had before, mostly. */
  private async grant(): Promise<CallFate> {
    const { client, hearsay } = this;
    const { random } = client;
    const { place, nowUs: sentAtUs } = client;
    const asked = random.chance(200_000) ? 0n : hearsay.newLease();
    // Few of them are kept alive, so that some end at any moment.
    const ttlSeconds = random.between(1, 3);
    const run = (storeMember: StoreMember): Promise<Outcome> =>
      storeMember.grantLease(asked, ttlSeconds, this.optionsAt(storeMember));
    return this.askLease(run, (outcome) => {
      if (!outcome.ok || outcome.response.kind !== "lease-grant") return;
      const { id: lease, ttlSeconds: granted, revision } = outcome.response;
      hearsay.noteLease(lease);
      this.see(place, { kind: "lease-granted", lease, ttlMs: granted * 1000, sentAtUs });
      const told = { ttlSeconds: granted, revision, keys: null };
      this.see(place, { kind: "lease-told", lease, calledAtUs: sentAtUs, ...told });
    });
  }

  private keepAlive(lease: bigint): Promise<CallFate> {
    const { place, nowUs: calledAtUs } = this.client;
    const { timeoutMs } = this;
    return this.askLease(
      (storeMember) => storeMember.keepLeaseAlive(lease, { timeoutMs }),
      ({ ttlSeconds, revision }) => {
        this.see(place, { kind: "lease-told", lease, calledAtUs, ttlSeconds, revision, keys: null });
        if (ttlSeconds === 0) return;
        this.see(place, {
          kind: "lease-kept",
          lease,
          ttlMs: ttlSeconds * 1000,
          sentAtUs: calledAtUs,
        });
      },
    );
  }

  /** One lease with its keys, and then all that there are. */
  private readLease(lease: bigint, withKeys: boolean): Promise<CallFate> {
    const { place, nowUs: calledAtUs } = this.client;
    const { timeoutMs } = this;
    return this.askLease(
      async (storeMember) => {
        const index = storeMember.member.appliedIndex;
        this.see(place, { kind: "leases-listed", leases: storeMember.leaseIds(), index });
        return storeMember.leaseTime(lease, withKeys, { timeoutMs });
      },
      ({ remainingSeconds, grantedSeconds, revision, keys }) => {
        const ttlSeconds = remainingSeconds < 0 ? 0 : grantedSeconds;
        const told = { ttlSeconds, revision, keys: withKeys ? keys.map(textOf) : null };
        this.see(place, { kind: "lease-told", lease, calledAtUs, ...told });
      },
    );
  }

  private optionsAt(storeMember: StoreMember): {
    readonly timeoutMs: number;
    readonly principal: Principal | null;
  } {
    return { timeoutMs: this.timeoutMs, principal: this.user?.principalAt(storeMember) ?? null };
  }

  private async askLease<Told>(
    run: (storeMember: StoreMember) => Promise<Told>,
    take: (told: Told) => void,
  ): Promise<CallFate> {
    try {
      take(await this.client.call(run));
      return "answered";
    } catch {
      return "unknown";
    }
  }
}

type ReadCall = {
  readonly call: number;
  readonly read: ReadKind;
  readonly request: RangeRequest | TxnRequest;
};

/** All that a read may look at. */
function rangesOf(operation: Operation): readonly TextRange[] {
  if (operation.kind === "txn")
    return [
      ...operation.compare.map(asTexts),
      ...[...operation.success, ...operation.failure].flatMap(rangesOf),
    ];
  return operation.kind === "range" ? [asTexts(operation)] : [];
}

function asTexts({ key, rangeEnd }: { readonly key: Uint8Array; readonly rangeEnd: Uint8Array }): TextRange {
  return { key: textOf(key), rangeEnd: textOf(rangeEnd) };
}
