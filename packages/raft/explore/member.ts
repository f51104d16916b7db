/**
 * One member of a search: the real core with asynchronous writes, its disk, and a record of what it has decided.
 *
 * It is an application that follows the Ready contract, and syncs as little as that allows.
 */

import {
  appendThread,
  applyThread,
  ConfChangeTransition,
  ConfChangeType,
  type ConfState,
  decodeConfChangeV2,
  type Entry,
  EntryType,
  emptyConfState,
  type HardState,
  MemoryStorage,
  type Message,
  type NodeId,
  noData,
  ProgressState,
  RawNode,
  Role,
  type Snapshot,
  unlimited,
} from "../src/index.ts";
import { describeMessage, type Input } from "./input.ts";
import type { Commit, Facts, LogCopy } from "./properties.ts";

/** The IDs of the three members, which are all voters at first. */
export const memberIds: readonly NodeId[] = [1, 2, 3];

/** The settings that differ between searches. */
export type Settings = {
  readonly preVote: boolean;
  /** Whether an append carries only one entry. */
  readonly hasSmallAppends: boolean;
  /** Whether only member 2 crashes, and has writes that wait. The others sync after each input. */
  readonly hasOneFaulty: boolean;
};

/** A write that has not been synced, and the responses that wait for it, by their text. */
type Write = {
  readonly hardState: HardState;
  readonly entries: readonly Entry[];
  readonly snapshot: Snapshot | null;
  readonly responses: Map<string, Message>;
};

/** All that a crash erases. */
type Process = {
  readonly node: RawNode;
  readonly writes: Write[];
  /** The work of the apply thread, from the first membership change on. Everything else is applied at once. */
  readonly applies: Message[];
  /** For each read without a result, by its ID: the highest index that was committed anywhere when it began. */
  readonly reads: Map<number, number>;
  lastReadId: number;
  /** The latest one, which the next write stores. A new commit index alone is not written. */
  hardState: HardState;
  config: ConfState;
};

/** Performs inputs. Its fields are its whole state, which `fingerprint` reads. */
export class Member {
  private readonly id: NodeId;
  private readonly settings: Settings;
  private readonly disk = new MemoryStorage();
  private process: Process;
  private starts = 0;
  private proposals = 0;
  private readonly ledTerms: number[] = [];
  private readonly commits: Commit[] = [];
  private failure: string | null = null;
  /** Empty between two inputs. */
  private readonly outbox: Message[] = [];

  constructor(id: NodeId, settings: Settings) {
    this.id = id;
    this.settings = settings;
    const confState = { ...emptyConfState, voters: memberIds };
    this.disk.applySnapshot({ metadata: { index: 1, term: 1, confState }, data: noData });
    this.disk.setHardState({ term: 1, vote: 0, commit: 1 });
    this.process = this.start();
  }

  private start(): Process {
    const start = ++this.starts;
    const node = new RawNode({
      ...{ id: this.id, storage: this.disk, asyncStorageWrites: true, preVote: this.settings.preVote },
      // No timeout expires. Instead a member may campaign at any moment, and no lease holds back a vote.
      ...{ electionTicks: 1000, electionSpreadTicks: 1, heartbeatTicks: 1, checkQuorum: false },
      ...(this.settings.hasSmallAppends ? { messageBytesMax: 0, applyBytesMax: unlimited } : {}),
      // Each process gets its own nonce for reads.
      random: { below: (bound) => start % bound },
    });
    const { hardState, confState: config } = this.disk.initialState();
    return { node, writes: [], applies: [], reads: new Map(), lastReadId: 0, hardState, config };
  }

  private get isReliable(): boolean {
    return this.settings.hasOneFaulty && this.id !== 2;
  }

  /** The term on its disk. */
  get durableTerm(): number {
    return this.disk.initialState().hardState.term;
  }

  /** The responses to peers that wait for a write. */
  get heldResponses(): readonly Message[] {
    const responses = this.process.writes.flatMap((write) => [...write.responses.values()]);
    return responses.filter(({ to }) => to !== this.id);
  }

  /** The responses that wait for each write, in an order that does not depend on when they were added. */
  describeHeld(): string {
    return this.process.writes.map(({ responses }) => [...responses.keys()].sort().join()).join(";");
  }

  /** The inputs that this member can take now, apart from messages. A read's `floor` is left to the caller. */
  get inputs(): readonly Input[] {
    const { node, writes, applies } = this.process;
    const { role, applied, progress, config } = node.status();
    const peers = memberIds.filter((id) => id !== this.id);
    const inputs: Input[] = this.isReliable ? [] : [{ kind: "crash" }];
    if (writes.length > 0) inputs.push({ kind: "sync" });
    if (applies.length > 0) inputs.push({ kind: "apply" });
    if (node.lead !== 0) inputs.push({ kind: "read", floor: 0 });
    if (applied >= this.disk.firstIndex()) inputs.push({ kind: "compact" });
    if (role !== Role.leader) return [...inputs, { kind: "campaign" }];
    inputs.push({ kind: "propose" }, { kind: "heartbeat" });
    for (const peer of peers) {
      inputs.push({ kind: "transfer", peer });
      if (progress.get(peer)?.state === ProgressState.snapshot) inputs.push({ kind: "fail-snapshot", peer });
    }
    for (const voter of config.voters) inputs.push({ kind: "change", voter });
    return inputs;
  }

  /** Performs an input and all the work that needs no sync. Returns the messages that leave. */
  perform(input: Input): Message[] {
    try {
      this.take(input);
      const { node, writes } = this.process;
      while (node.hasReady()) {
        this.takeReady();
        if (this.isReliable && writes.length > 0) this.sync(writes.shift() as Write);
      }
    } catch (error) {
      this.failure ??= `member ${this.id} has failed: ${(error as Error).message}`;
    }
    return this.outbox.splice(0);
  }

  private take(input: Input): unknown {
    const { process, disk } = this;
    const { node } = process;
    switch (input.kind) {
      case "receive":
        return this.deliver(input.message);
      case "sync":
        return this.sync(process.writes.shift() as Write);
      case "apply":
        return this.apply(process.applies.shift() as Message);
      case "crash":
        return (this.process = this.start());
      case "campaign":
        return node.campaign();
      case "propose":
        return node.propose(Uint8Array.of(++this.proposals));
      case "heartbeat":
        return node.tick();
      case "read":
        process.reads.set(++process.lastReadId, input.floor);
        return node.readIndex(process.lastReadId);
      case "transfer":
        return node.transferLeadership(input.peer);
      case "fail-snapshot":
        return node.reportSnapshot(input.peer, false);
      case "compact":
        disk.createSnapshot(node.view.applied, process.config, noData);
        return disk.compact(node.view.applied);
      case "change": {
        const leaving = memberIds.filter((id) => id !== input.voter);
        const changes = leaving.map((nodeId) => ({ type: ConfChangeType.removeNode, nodeId }));
        return node.proposeConfChange({ transition: ConfChangeTransition.auto, changes, context: noData });
      }
    }
  }

  /** Calls the core, and records an election that it wins and the entries that it commits as the leader. */
  private recording<Result>(call: () => Result): Result {
    const { node } = this.process;
    const { role, term, commit } = node;
    const result = call();
    if (node.role === Role.leader && (role !== Role.leader || node.term !== term))
      this.ledTerms.push(node.term);
    if (role === Role.leader && node.term === term)
      for (const entry of node.view.entries(commit + 1, node.commit + 1))
        this.commits.push({ entry, term, config: node.config });
    return result;
  }

  private deliver(message: Message): void {
    const outcome = this.recording(() => this.process.node.step(message));
    if (!outcome.ok && outcome.code === "storage") throw new Error(outcome.message);
  }

  private takeReady(): void {
    const { process } = this;
    const { hardState, entries, snapshot, mustSync, readStates, messages } = process.node.ready();
    process.hardState = hardState ?? process.hardState;
    if (mustSync || snapshot !== null)
      process.writes.push({ hardState: process.hardState, entries, snapshot, responses: new Map() });
    for (const { requestId, index } of readStates) {
      const floor = process.reads.get(requestId) ?? 0;
      process.reads.delete(requestId);
      if (index < floor)
        this.failure ??= `linearizable reads: member ${this.id} reads at index ${index}, but ${floor} was committed before the read began`;
    }
    for (const message of messages) {
      if (message.to === appendThread) this.respondAfter(process.writes.at(-1), message.responses);
      else if (message.to !== applyThread) this.outbox.push(message);
      else if (process.applies.length > 0 || message.entries.some(isChange)) process.applies.push(message);
      else this.apply(message);
    }
  }

  private respondAfter(write: Write | undefined, responses: Iterable<Message>): void {
    for (const response of responses) {
      if (write !== undefined) write.responses.set(describeMessage(response), response);
      else if (response.to === this.id) this.deliver(response);
      else this.outbox.push(response);
    }
  }

  private sync({ hardState, entries, snapshot, responses }: Write): void {
    if (snapshot !== null && this.disk.applySnapshot(snapshot)) {
      this.process.config = snapshot.metadata.confState;
      this.process.applies.length = 0;
    }
    this.disk.append(entries);
    this.disk.setHardState(hardState);
    this.respondAfter(undefined, responses.values());
  }

  private apply({ entries, responses }: Message): void {
    const { process } = this;
    for (const { data } of entries.filter(isChange))
      process.config = this.recording(() => process.node.applyConfChange(decodeConfChangeV2(data)));
    this.respondAfter(undefined, responses);
  }

  /** What the properties are checked on. */
  get facts(): Facts {
    const { id, disk, ledTerms, commits, failure } = this;
    const { node } = this.process;
    const { firstIndex, lastIndex } = node.view;
    const stored = disk.entries(disk.firstIndex(), disk.lastIndex() + 1, unlimited) as readonly Entry[];
    const log: LogCopy = {
      start: { index: firstIndex - 1, term: node.termAt(firstIndex - 1) },
      entries: node.view.entries(firstIndex, lastIndex + 1),
    };
    const start = { index: disk.firstIndex() - 1, term: disk.term(disk.firstIndex() - 1) as number };
    return {
      ...{ id, failure, log, disk: { start, entries: stored }, commit: node.commit },
      ...{ leads: node.role === Role.leader ? node.term : 0, ledTerms: [...ledTerms], commits: [...commits] },
    };
  }
}

function isChange({ type }: Entry): boolean {
  return type !== EntryType.normal;
}
