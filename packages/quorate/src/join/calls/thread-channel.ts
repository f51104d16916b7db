/**
 * The application's side of calls to its embedded member.
 *
 * A thread has no flow control, so a burst of calls waits here. The member gets a window of them at a time.
 *
 * Requests stay in protobuf, so that they pass the same limits as those from a socket, and can be relayed to another process. That also
 * costs less than to clone their objects. Concurrent calls are not merged into one transaction, because they would share
 * a revision, which is a lock's fencing token, and fail together.
 */

import {
  countersService,
  decode,
  holdsService,
  kvService,
  leaseService,
  RangeRequest,
} from "@quorate/etcd-api";
import type { CallListener, Channel, ChannelCall } from "@quorate/etcd-client/channel";
import { RisingMap } from "@quorate/foundation";
import { writeU32be } from "@quorate/foundation/bytes";
import {
  acknowledgedBytesMin,
  type CallRequest,
  type CallResponse,
  prefixBytes,
} from "../protocol/messages.ts";
import { ownMemoryBytesMin } from "../protocol/outbox.ts";

type OpenCall = {
  readonly id: number;
  readonly listener: CallListener;
  readonly lane: Lane | undefined;
  /** Its start, while it waits for its lane's window. */
  held: CallRequest | null;
  /** What it takes of that window. */
  readonly bytes: number;
  isPaused: boolean;
  unacknowledgedBytes: number;
  /** Whether the member waits for the acknowledgement of those bytes. */
  isCreditDue: boolean;
};

/** Calls that keep their order. `next` walks `waiting` once: a new iterator would pass every deleted entry again. */
type Lane = { sentBytes: number; readonly waiting: Set<OpenCall>; next: Iterator<OpenCall> | null };

const newLane = (): Lane => ({ sentBytes: 0, waiting: new Set(), next: null });

const { put, txn, deleteRange, range } = kvService.methods;
const { leaseGrant, leaseRevoke, leaseTimeToLive } = leaseService.methods;
/** Only calls that end by themselves can wait for each other. */
const laneMethods = [
  [put, txn, deleteRange, countersService.methods.add],
  [range, leaseTimeToLive],
  [leaseGrant],
  [leaseRevoke, holdsService.methods.release],
];
const windowBytes = 3 * 1024 * 1024;
/** What a call takes at the member besides its request. */
const callBytes = 2048;

/** Carries calls to the member's thread. It lasts as long as the thread, also while the member restarts. */
export class ThreadChannel implements Channel {
  acceptsCalls = true;
  private readonly send: (request: CallRequest) => void;
  private readonly calls = new RisingMap<OpenCall>();
  private readonly lanes = new Map<string, Lane>();
  /** For reads that find their lane full: of one key or of a range, each linearizable or serializable. */
  private readonly readLanes = Array.from({ length: 4 }, newLane);
  private lastId = 0;

  constructor(send: (request: CallRequest) => void) {
    this.send = send;
    for (const methods of laneMethods) {
      const lane = newLane();
      for (const { path } of methods) this.lanes.set(path, lane);
    }
  }

  start(
    path: string,
    headers: readonly string[],
    request: Uint8Array | null,
    listener: CallListener,
  ): ChannelCall {
    const id = ++this.lastId;
    const frame = request && frameOf(request);
    const lane = request === null ? undefined : this.laneOf(path, request);
    const bytes = callBytes + (frame?.length ?? 0);
    const call: OpenCall = {
      id,
      listener,
      lane,
      held: null,
      bytes,
      isPaused: false,
      unacknowledgedBytes: 0,
      isCreditDue: false,
    };
    const start: CallRequest = { kind: "start", id, path, headers, frame };
    this.calls.set(id, call);
    if (lane !== undefined && lane.sentBytes >= windowBytes) {
      call.held = start;
      lane.waiting.add(call);
    } else {
      if (lane !== undefined) lane.sentBytes += bytes;
      this.send(start);
    }
    return {
      send: (message) => this.request(call, { kind: "message", id, frame: frameOf(message) }),
      end: () => this.request(call, { kind: "end", id }),
      cancel: () => {
        this.request(call, { kind: "cancel", id });
        this.remove(call);
      },
      setPaused: (isPaused) => {
        call.isPaused = isPaused;
        this.acknowledge(id, call);
      },
    };
  }

  receive(response: CallResponse): void {
    const { id, frame } = response;
    if (response.kind === "status" && frame !== null && frame.length >= acknowledgedBytesMin)
      this.send({ kind: "consumed", id, bytes: frame.length });
    const call = this.calls.get(id);
    if (call === undefined) return;
    if (frame !== null) call.listener.onMessage(frame.subarray(prefixBytes));
    if (response.kind === "message") {
      call.unacknowledgedBytes += response.frame.length;
      call.isCreditDue ||= response.isCreditDeferred !== true;
      this.acknowledge(id, call);
    } else if (this.remove(call)) call.listener.onStatus(response.code, response.text);
  }

  close(): void {
    this.acceptsCalls = false;
    for (const { id } of this.calls.values()) {
      this.calls.take(id);
      this.send({ kind: "cancel", id });
    }
    this.lanes.clear();
  }

  /** The member knows nothing of a call that still waits. */
  private request(call: OpenCall, request: CallRequest): void {
    if (call.held === null && this.calls.has(call.id)) this.send(request);
  }

  /** Makes a read wait only for its own kind, so that neither large ranges nor a lost quorum block the others. */
  private laneOf(path: string, request: Uint8Array): Lane | undefined {
    const lane = this.lanes.get(path);
    if (path !== range.path || lane === undefined || lane.sentBytes < windowBytes) return lane;
    const { rangeEnd, serializable } = decode(RangeRequest, request);
    return this.readLanes[(rangeEnd.length === 0 ? 0 : 2) + Number(serializable)];
  }

  /** Forgets a call, and sends those that waited for its room. Returns whether it was open. */
  private remove(call: OpenCall): boolean {
    const { lane } = call;
    if (this.calls.take(call.id) === undefined) return false;
    if (lane === undefined || lane.waiting.delete(call)) return true;
    lane.sentBytes -= call.bytes;
    this.sendWaiting(lane);
    return true;
  }

  private sendWaiting(lane: Lane): void {
    while (lane.sentBytes < windowBytes && lane.waiting.size > 0) {
      lane.next ??= lane.waiting.values();
      const next = lane.next.next().value as OpenCall;
      lane.waiting.delete(next);
      lane.sentBytes += next.bytes;
      if (next.held !== null) this.send(next.held);
      next.held = null;
    }
  }

  private acknowledge(id: number, call: OpenCall): void {
    if (call.isPaused || !call.isCreditDue) return;
    this.send({ kind: "consumed", id, bytes: call.unacknowledgedBytes });
    call.unacknowledgedBytes = 0;
    call.isCreditDue = false;
  }
}

function frameOf(message: Uint8Array): Uint8Array {
  const bytes = prefixBytes + message.length;
  const frame = bytes < ownMemoryBytesMin ? Buffer.allocUnsafe(bytes) : Buffer.alloc(bytes);
  frame[0] = 0;
  writeU32be(frame, 1, message.length);
  frame.set(message, prefixBytes);
  return frame;
}
