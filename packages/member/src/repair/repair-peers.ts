/**
 * The links of a member under repair: it queries its peers, serves those that are under repair too, and votes.
 */

import { FormatError } from "@quorate/foundation/record-reader";
import type { Message, NodeId } from "@quorate/raft";
import type { DamagedLog } from "@quorate/storage";
import { TransportError, type TransportHandlers } from "@quorate/transport";
import type { MemberSeams } from "../assemble.ts";
import { completeTransport } from "../custom-seams.ts";
import { decodeQuestion, encodeMessage } from "../peer-discovery/messages.ts";
import { requestKind } from "../peer-requests.ts";
import type { Roster } from "../replica/roster.ts";
import { encodeTail, noTail, TailSurvey } from "../tail-survey.ts";
import { piece, sourceOf, storedPiece, termIn } from "./log-chain.ts";
import {
  decodeRepairRequest,
  decodeRepairStatus,
  encodeFragment,
  encodeRepairRequest,
  encodeRepairStatus,
  type RepairRequest,
  type RepairStatus,
  responseBytesMax,
  responseEntriesMax,
} from "./messages.ts";
import type { StateReconstructor } from "./repairable-state.ts";
import { Witness } from "./witness.ts";

export type RepairPeersDeps = {
  readonly seams: MemberSeams;
  readonly self: NodeId;
  readonly log: DamagedLog;
  /** The latest roster that is left. */
  readonly roster: Roster;
  /** Null if the damage has destroyed every record of it. */
  readonly incarnation: number | null;
  readonly addresses: ReadonlyMap<NodeId, readonly string[]>;
  /** The longest election timeout. */
  readonly electionMs: number;
  /** Null if this member has no damaged copy of the state. */
  readonly reconstructor: StateReconstructor | null;
};

const statusTimeoutMs = 1000;
const dataTimeoutMs = 30_000;

export class RepairPeers {
  /** Why each peer's latest request failed. */
  readonly problems = new Map<NodeId, string>();
  readonly tailSurvey: TailSurvey;
  private readonly deps: RepairPeersDeps;
  private readonly addresses: Map<NodeId, readonly string[]>;
  private incarnation: number | null;
  private witness: Witness | null = null;
  private failure: { readonly error: unknown } | null = null;
  private reconstructor: StateReconstructor | null;

  constructor(deps: RepairPeersDeps) {
    const { seams, log, incarnation, electionMs: promiseMs } = deps;
    const { clock } = seams;
    const transport = completeTransport(seams.transport);
    this.deps = deps;
    this.addresses = new Map(deps.addresses);
    this.incarnation = incarnation;
    this.reconstructor = deps.reconstructor;
    const onFailure = (error: unknown): void => void (this.failure ??= { error });
    const survey = new TailSurvey({
      transport,
      clock,
      incarnation,
      term: log.hardState.term,
      electionMs: promiseMs,
    });
    this.tailSurvey = survey;
    const supports = (request: Message): boolean => {
      survey.poll(() => true);
      return survey.awaited(survey.noteCandidate(request), transport.peers()).length === 0;
    };
    if (incarnation !== null)
      this.witness = new Witness({ log, incarnation, transport, clock, promiseMs, supports, onFailure });
    seams.guard?.start(() => ({
      roster: deps.roster,
      incarnation: this.incarnation,
      applied: deps.roster.history().at(-1)?.index ?? 0,
      lastIndex: log.last?.index ?? 0,
      hasLeader: false,
      hasLostQuorum: false,
    }));
    transport.start(this.handlers());
    transport.setPeers(this.addresses);
  }

  /** The statuses of the peers that respond and share this member's cluster incarnation. @throws what writing a vote threw */
  async survey(): Promise<ReadonlyMap<NodeId, RepairStatus>> {
    if (this.failure !== null) throw this.failure.error;
    this.search();
    this.tailSurvey.poll(() => true);
    const statuses = new Map<NodeId, RepairStatus>();
    const peers = this.deps.seams.transport.peers();
    const responses = await Promise.all(
      peers.map((peer) => this.ask(peer, { kind: "status" }, decodeRepairStatus)),
    );
    for (const [at, status] of responses.entries()) {
      if (status?.leaderLast) this.incarnation ??= status.incarnation;
      if (status?.incarnation === this.incarnation) statuses.set(peers[at] as NodeId, status);
    }
    return statuses;
  }

  /** Null if the peer does not respond properly; see {@link problems}. */
  async ask<Value>(
    peer: NodeId,
    request: RepairRequest,
    decode: (bytes: Uint8Array) => Value,
  ): Promise<Value | null> {
    try {
      const value = decode(await this.request(peer, request));
      this.problems.delete(peer);
      return value;
    } catch (error) {
      if (!(error instanceof TransportError || error instanceof FormatError)) throw error;
      this.problems.set(peer, this.deps.seams.troubles?.of(peer) ?? `does not help: ${error.message}`);
      return null;
    }
  }

  /** @throws TransportError */
  request(peer: NodeId, request: RepairRequest): Promise<Uint8Array> {
    const timeoutMs = request.kind === "status" ? statusTimeoutMs : dataTimeoutMs;
    const bytes = encodeRepairRequest(request, this.incarnation);
    return this.deps.seams.transport.request(peer, requestKind.repair, bytes, { timeoutMs });
  }

  /** Must be called before the log is replaced. */
  stopVoting(): void {
    this.witness = null;
  }

  /** Closes the reconstructor. Must be called before the state is replaced. */
  async closeReconstructor(): Promise<void> {
    const { reconstructor } = this;
    this.reconstructor = null;
    await reconstructor?.close();
  }

  /** Peers may have moved, or joined, since this member last ran. */
  private search(): void {
    const { guard, transport } = this.deps.seams;
    guard?.poll()?.catch((error: unknown) => (this.failure ??= { error }));
    for (const { node } of guard?.members ?? [])
      if (!this.addresses.has(node.id)) transport.setPeers(this.addresses.set(node.id, node.addresses));
  }

  private handlers(): TransportHandlers {
    const { self, seams, log, incarnation } = this.deps;
    const ignore = (): void => undefined;
    return {
      onMessage: (message) => this.witness?.receive(message),
      onUnreachable: ignore,
      onSnapshotResult: ignore,
      onSnapshotProgress: ignore,
      onRequest: async (_peer, kind, bytes) => {
        if (kind === requestKind.tail)
          return encodeTail({ ...noTail, ...log.last, commit: log.hardState.commit }, incarnation);
        if (kind !== requestKind.repair || this.incarnation === null) throw underRepair();
        return this.answer(decodeRepairRequest(bytes, this.incarnation), this.incarnation);
      },
      // It counts as a member, so that moved peers find it and newcomers do not bootstrap a second cluster.
      onInquiry: async (bytes) => {
        const question = decodeQuestion(bytes);
        if (question?.ask !== "status") throw underRepair();
        const node = { id: self, addresses: seams.advertised ?? [] };
        const status = { stage: "member", node, founding: null, isRemoved: false, contacts: [] } as const;
        return encodeMessage(seams.guard?.answer(question, status) ?? status);
      },
      snapshotSource: null,
      snapshotSink: null,
    };
  }

  private async answer(request: RepairRequest, incarnation: number): Promise<Uint8Array> {
    const { log } = this.deps;
    const { reconstructor } = this;
    if (request.kind === "status") {
      const stage = reconstructor === null ? "repairing" : "reconstructing";
      return encodeRepairStatus({ incarnation, stage, applied: 0, leaderLast: null });
    }
    if (request.kind === "reconstruct" && reconstructor !== null) return reconstructor.answer(request.bytes);
    // An incarnation that was learned from a leader says nothing about the entries here.
    if (request.kind !== "entries" || this.deps.incarnation === null) throw underRepair();
    const count = Math.min(request.count, responseEntriesMax);
    const [longest] = log.fragments
      .flatMap((fragment) => storedPiece(fragment, request.link) ?? [])
      .toSorted((one, other) => one.before.index - other.before.index);
    const run = longest?.runs.at(-1);
    if (longest === undefined || run === undefined)
      return encodeFragment(longest === undefined ? null : { before: longest.before, entries: [] });
    // One run at a time; the peer requests the rest next.
    const before = { index: run.first - 1, term: termIn(longest, run.first - 1) };
    const source = sourceOf({ before, entries: await log.read(run) });
    return encodeFragment(piece(source, { ...request.link, term: run.term }, count, responseBytesMax));
  }
}

function underRepair(): TransportError {
  return new TransportError("refused", "this member is repairing its data", false);
}
