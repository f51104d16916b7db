/**
 * Brings the shards that this process holds in line with the plan.
 *
 * A shard counts as held only when the view shows its key under this process's lease, from a claim that has not been used yet. So a lost
 * response needs no care, and a view that lags cannot bring back a shard that was given up.
 */

import { ClientError } from "@quorate/etcd-client/error";
import type { Lease } from "@quorate/etcd-client/lease";
import { op } from "@quorate/etcd-client/operation";
import { compare } from "@quorate/etcd-client/txn";
import {
  type Destination,
  type Exchange,
  failed,
  moved,
  type Reply,
  type Request,
  refuse,
} from "../exchange.ts";
import { LinkedList } from "../linked-list.ts";
import { type HoldRecord, type ProcessRecord, shardId, shardKeys } from "../shard-layout.ts";
import { DrainBatches, type DrainState } from "./drain-batches.ts";
import { HeldShard, type ShardEvents } from "./held-shard.ts";
import type { Host } from "./host.ts";
import { Invocation } from "./invocation.ts";
import type { Write } from "./planner.ts";

/** etcd allows 128 conditions, and as many operations. */
const shardsPerWrite = 120;
const writesMax = 4;
const blockedMax = 5;

type Leaving = Omit<DrainState, "isReleasing">;

/** Takes, serves, drains and releases one process's shards. Its owner commits the writes. */
export class ShardHolds implements Destination {
  readonly held = new Map<string, HeldShard>();
  /** Shards that were lost and have passed on, although their work still runs. */
  readonly outlived = new Set<HeldShard>();
  private readonly host: Host;
  private readonly process: string;
  private readonly onChange: () => void;
  private lease: Lease | null = null;
  private wanted: ReadonlySet<string> = new Set();
  private leaving: Leaving = { isClosing: false, hasSuccessor: false };
  private readonly drains: DrainBatches;
  private serial = 0;
  private tokenFloor = 0;
  /** The serial number of the first claim of each shard that may have succeeded. */
  private readonly claimed = new Map<string, number>();
  /** Calls from processes that have seen such a claim before this one. */
  private readonly early = new LinkedList<Invocation>();
  private readonly toClaim = new Set<string>();
  /** With their tokens. */
  private readonly toRelease = new Map<string, number>();
  private readonly blocked = new Set<HeldShard>();
  private readonly givenUp = new Set<HeldShard>();

  /** `onChange` is called when a write may be due, or a shard has ended. */
  constructor(host: Host, process: string, onChange: () => void) {
    this.host = host;
    this.process = process;
    this.onChange = onChange;
    this.drains = new DrainBatches(host, () => this.review([]));
  }

  /** Whether some shard's work is still awaited. */
  get hasWork(): boolean {
    return this.held.size > this.givenUp.size;
  }

  get blockedKeys(): ProcessRecord["blocked"] {
    return [...this.blocked].slice(0, blockedMax).flatMap(({ blocked }) => blocked.slice(0, 1));
  }

  /** Sets the shards that this process should hold under its lease, and reviews the `changed` ones too. All others drain. */
  want(wanted: ReadonlySet<string>, changed: readonly string[], lease: Lease | null, leaving: Leaving): void {
    const before = [...this.wanted, ...this.toRelease.keys()];
    if (lease !== this.lease) {
      this.claimed.clear();
      for (const hold of this.host.view.holds.values()) if (hold.lease === 0n) before.push(hold.shard);
    }
    [this.wanted, this.lease, this.leaving] = [wanted, lease, leaving];
    this.review(new Set([...before, ...changed, ...wanted, ...this.held.keys()]));
  }

  /** Decides anew about shards whose keys may have changed. */
  review(shards: Iterable<string>): void {
    let losses = 0;
    for (const shard of shards) losses += Number(this.reviewOne(shard));
    if (losses > 0) this.host.report(this.lostError("its key was deleted"));
    for (const call of this.early.items()) this.deliver(call);
    this.drains.advance({ ...this.leaving, isReleasing: this.toRelease.size > 0 });
    this.onChange();
  }

  /** Gives up the shards whose tokens outside resources may reject. */
  noteTokenFloor(floor: number): void {
    this.tokenFloor = Math.max(this.tokenFloor, floor);
    for (const shard of this.held.values())
      if (shard.token < floor)
        shard.lose(this.lostError("another cluster may have issued higher fencing tokens"));
  }

  /** The transactions that are due. They release shards, and claim others for as long as the plan is unchanged. One that fails does so as a whole, and the view then shows why. */
  writes(lease: Lease): Write[] {
    const { coordinator, view, mode } = this.host;
    const held = view.prefix + shardKeys.held;
    const releases = batchesOf(this.drains.isGathering ? [] : this.toRelease).map((batch) => ({
      guards: batch.map(([shard, token]) => compare.createRevision(held + shard).equals(token)),
      operations: batch.map(([shard]) => op.delete(held + shard)),
    }));
    if (this.toClaim.size === 0) return releases;
    const record: HoldRecord = {
      process: this.process,
      serial: ++this.serial,
      sinceMs: coordinator.wallMs(),
    };
    const text = JSON.stringify(record);
    const guards = [
      compare.modRevision(view.prefix + shardKeys.plan).equals(view.storedPlan.revision),
      compare.createRevision({ prefix: held + shardId(mode === "key" ? "hash" : "key", "") }).equals(0),
    ];
    const claims = batchesOf(this.toClaim).map((batch) => {
      for (const shard of batch) if (!this.claimed.has(shard)) this.claimed.set(shard, record.serial);
      return {
        guards: [...guards, ...batch.map((shard) => compare.missing(held + shard))],
        operations: batch.map((shard) => op.put(held + shard, text, { lease })),
      };
    });
    return [...releases, ...claims];
  }

  request(request: Request, onReply: (reply: Reply) => void): Exchange {
    const { budget } = this.host.coordinator;
    const shard = this.shardFor(request);
    const refusal = shard === null ? moved : (shard?.findRefusal(request) ?? null);
    if (refusal !== null) return refuse(refusal, onReply);
    if (!budget.hasRoom(Invocation.bytesOf(request)))
      return refuse(failed("busy", "its holder's memory budget is full", "refused"), onReply);
    const call = new Invocation(request, onReply, budget);
    if (shard) shard.accept(call);
    else this.early.add(call);
    return call;
  }

  /** Null if this process does not have that hold, and undefined if it may be about to learn of it. */
  private shardFor({ shard, token }: Request): HeldShard | null | undefined {
    const held = this.held.get(shard);
    if (held?.token === token) return held;
    return this.claimed.has(shard) ? undefined : null;
  }

  private deliver(call: Invocation): void {
    const shard = this.shardFor(call.request);
    if (shard === undefined) return;
    const refusal = shard === null ? moved : shard.findRefusal(call.request);
    if (refusal === null) shard?.accept(call);
    else call.finish(refusal);
  }

  /** Returns whether the shard is newly lost. */
  private reviewOne(shard: string): boolean {
    const { host, lease, claimed } = this;
    const stored = host.view.holds.get(shard);
    const own = stored?.process === this.process && stored.lease === lease?.id ? stored : undefined;
    const isWanted = this.wanted.has(shard);
    const isFresh =
      own !== undefined &&
      own.serial >= (claimed.get(shard) ?? Number.POSITIVE_INFINITY) &&
      own.token >= this.tokenFloor;
    if (isFresh && isWanted && lease?.isHeld() === true) {
      this.held.set(shard, new HeldShard(host, own, lease, this.events));
      host.counts.claims++;
    }
    if (stored !== undefined || !isWanted) claimed.delete(shard);
    const held = this.held.get(shard);
    const isLost = held !== undefined && held.token !== own?.token && held.isExclusive();
    if (isLost) held.lose(this.lostError("its key was deleted"));
    // A key without a lease is a copy, which would never expire.
    const unused = stored?.lease === 0n ? stored : own;
    if (held === undefined && unused !== undefined) this.toRelease.set(shard, unused.token);
    else this.toRelease.delete(shard);
    if (held === undefined && stored === undefined && isWanted) this.toClaim.add(shard);
    else this.toClaim.delete(shard);
    if (held?.isServing === true && !isWanted) this.drains.waiting.add(held);
    else if (held !== undefined) this.drains.waiting.delete(held);
    return isLost;
  }

  private readonly events: ShardEvents = {
    onBlocked: (shard) => {
      const [first] = shard.blocked;
      if (first !== undefined) {
        const problem = `the key ${JSON.stringify(first.key)} of ${this.host.view.subject} cannot move, because ${first.work} has not ended`;
        this.host.report(
          new ClientError("busy", problem, { remedy: "make it stop when its signal is aborted" }),
        );
      }
      this.blocked.add(shard);
      this.drains.forget(shard);
      this.review([]);
    },
    onGivenUp: (shard) => {
      this.givenUp.add(shard);
      this.onChange();
    },
    onEnded: (shard) => {
      if (shard.blocked.length > 0 && !this.givenUp.has(shard)) {
        this.outlived.add(shard);
        void shard.workEnded.then(() => this.outlived.delete(shard));
      }
      for (const set of [this.blocked, this.givenUp]) set.delete(shard);
      this.drains.forget(shard);
      this.held.delete(shard.id);
      this.review([shard.id]);
    },
  };

  private lostError(why: string): ClientError {
    return new ClientError("lost", `a shard of ${this.host.view.subject} is lost: ${why}`, {
      isTransient: true,
    });
  }
}

/** The items that the next transactions have room for. */
function batchesOf<Item>(items: Iterable<Item>): Item[][] {
  const first: Item[] = [];
  for (const item of items) if (first.push(item) === shardsPerWrite * writesMax) break;
  return Array.from({ length: Math.ceil(first.length / shardsPerWrite) }, (_, at) =>
    first.slice(at * shardsPerWrite, (at + 1) * shardsPerWrite),
  );
}
