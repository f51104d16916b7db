/**
 * Records what a member does on one timeline, in the Trace Event JSON format that Perfetto and Chrome open.
 *
 * A trace holds only fixed names and numbers, so it reveals no keys or values. Events are encoded as they occur, because encoding a
 * whole trace at its end would stall the member. `go tool trace` does not open this format. Durations are wall-clock time.
 *
 * The entries of each track:
 * - loop: an iteration of the member's loop, with the Raft `messages` received, the entries `appended` and `applied`, and the applied
 *   `index`. `busyBeforeUs` is the time that the thread spent on other work, such as requests, since the previous iteration.
 * - garbage collection: a pause of the member's thread, named by its kind.
 * - log writes: a write to the log until it is durable, with its `entries`.
 * - state commits: a commit of the store to its file, with the durable `index`.
 * - events: any other event of the member, with its numeric fields.
 *
 * A trace that reaches its size limit ends early, with an event that reports this, and with `otherData.truncated` set.
 */

import { constants, type PerformanceEntry, PerformanceObserver, performance } from "node:perf_hooks";
import { setImmediate } from "node:timers/promises";
import type { Member, MemberEvent } from "@quorate/member";

/** The rows of the timeline. The format calls them threads. */
const tracks = ["loop", "garbage collection", "log writes", "state commits", "events"] as const;
type Track = (typeof tracks)[number];

const collectionNames = new Map([
  [constants.NODE_PERFORMANCE_GC_MINOR, "minor GC"],
  [constants.NODE_PERFORMANCE_GC_MAJOR, "major GC"],
  [constants.NODE_PERFORMANCE_GC_INCREMENTAL, "incremental marking"],
]);
/** Encoded events leave the JavaScript heap in chunks of this size, so that they add little to the collections that they record. */
const chunkBytes = 32 * 1024;

/** One recording, which starts when it is created. A member has at most one at a time. */
export class ExecutionTrace {
  /** Resolves when the trace has reached its size limit. It records nothing after that. */
  readonly full: Promise<void>;
  private readonly member: Member<unknown>;
  private readonly now: () => number;
  private readonly startMs: number;
  private readonly collections = new PerformanceObserver((list) => this.addCollections(list.getEntries()));
  private readonly unsubscribe: () => void;
  private readonly onFull: () => void;
  private readonly chunks: Buffer[] = [];
  private text = '{"traceEvents":[\n';
  private bytesLeft: number;
  private truncatedAtUs: number | null = null;
  /** The end of each track's last slice. Viewers drop slices that overlap. */
  private readonly endsUs = tracks.map(() => 0);

  /** `now` is the member's monotonic clock, in milliseconds. */
  constructor(member: Member<unknown>, now: () => number, bytesMax: number) {
    this.member = member;
    this.now = now;
    this.startMs = now();
    this.bytesLeft = bytesMax;
    ({ promise: this.full, resolve: this.onFull } = Promise.withResolvers<void>());
    for (const [at, name] of tracks.entries())
      this.add({ name: "thread_name", ph: "M", pid: process.pid, tid: at + 1, args: { name } });
    this.collections.observe({ entryTypes: ["gc"] });
    this.unsubscribe = member.subscribe(({ source, event }) => {
      if (source === "member") this.addEvent(event);
    });
    this.observeIterations();
  }

  /** Stops recording, and returns the file. */
  async finish(): Promise<Uint8Array> {
    const { member, truncatedAtUs } = this;
    member.observeIterations(null);
    this.unsubscribe();
    // Node reports a collection in the event-loop iteration after it.
    await setImmediate();
    this.addCollections(this.collections.takeRecords());
    this.collections.disconnect();
    const { pid } = process;
    const last: object[] = [{ name: "process_name", ph: "M", pid, args: { name: `quorate ${member.name}` } }];
    if (truncatedAtUs !== null)
      last.push({
        ...placeOf("events", "trace truncated at its size limit", truncatedAtUs),
        ph: "i",
        s: "t",
      });
    const otherData = JSON.stringify({ truncated: truncatedAtUs !== null });
    const end = `${last.map((event) => JSON.stringify(event)).join(",\n")}\n],"otherData":${otherData}}\n`;
    return Buffer.concat([...this.chunks, Buffer.from(this.text + end)]);
  }

  private observeIterations(): void {
    const { member } = this;
    let before = { endMs: this.startMs, idleMs: performance.nodeTiming.idleTime, ...member.counters };
    member.observeIterations((startMs) => {
      const after = { endMs: this.now(), idleMs: performance.nodeTiming.idleTime, ...member.counters };
      const busyMs = startMs - before.endMs - (after.idleMs - before.idleMs);
      this.addSlice("loop", "iteration", startMs, after.endMs, {
        messages: after.messages - before.messages,
        appended: after.lastIndex - before.lastIndex,
        applied: after.applied - before.applied,
        index: after.applied,
        busyBeforeUs: Math.max(0, Math.round(busyMs * 1000)),
      });
      before = after;
    });
  }

  private addEvent(event: MemberEvent): void {
    const nowMs = this.now();
    if (event.kind === "disk-write")
      this.addSlice("log writes", "log write", nowMs - event.durationMs, nowMs, { entries: event.entries });
    else if (event.kind === "state-flushed")
      this.addSlice("state commits", "state commit", nowMs - event.durationMs, nowMs, { index: event.index });
    else {
      // The text of an event may quote anything.
      const args = Object.fromEntries(Object.entries(event).filter(([, value]) => typeof value === "number"));
      this.add({ ...placeOf("events", event.kind, this.microsecondsOf(nowMs)), ph: "i", s: "t", args });
    }
  }

  private addCollections(entries: readonly PerformanceEntry[]): void {
    const offsetMs = this.now() - performance.now();
    for (const entry of entries) {
      const { kind } = Reflect.get(entry, "detail") as { readonly kind: number };
      const startMs = entry.startTime + offsetMs;
      const name = collectionNames.get(kind) ?? "other GC";
      this.addSlice("garbage collection", name, startMs, startMs + entry.duration, {});
    }
  }

  private addSlice(track: Track, name: string, startMs: number, endMs: number, args: object): void {
    const at = tracks.indexOf(track);
    const ts = Math.max(this.microsecondsOf(startMs), this.endsUs[at] ?? 0);
    const dur = Math.max(0, this.microsecondsOf(endMs) - ts);
    this.endsUs[at] = ts + dur;
    this.add({ name, pid: process.pid, tid: at + 1, ts, ph: "X", dur, args });
  }

  private microsecondsOf(atMs: number): number {
    return Math.round((atMs - this.startMs) * 1000);
  }

  private add(event: object): void {
    if (this.truncatedAtUs !== null) return;
    const line = `${JSON.stringify(event)},\n`;
    this.bytesLeft -= line.length;
    if (this.bytesLeft < 0) {
      this.truncatedAtUs = this.microsecondsOf(this.now());
      this.onFull();
      return;
    }
    this.text += line;
    if (this.text.length < chunkBytes) return;
    this.chunks.push(Buffer.from(this.text));
    this.text = "";
  }
}

function placeOf(track: Track, name: string, ts: number): object {
  return { name, pid: process.pid, tid: tracks.indexOf(track) + 1, ts };
}
