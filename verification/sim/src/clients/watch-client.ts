/**
 * A client that watches all keys. It follows the stream at one member and resumes at another when that member dies, or at
 * random. By the end it must have seen every change exactly once and in order (W1–W7).
 */

import { EventType, type KeyValue, type RevisionChanges, type WatchEvent } from "@quorate/store";
import type { OpenWatch, StoreMember } from "@quorate/store-member";
import type { EventSeen, GroupSeen, RowSeen } from "@quorate/testkit/models";
import { bytesOf, textOf } from "@quorate/testkit/text";
import type { Seen } from "../observe/observation.ts";
import type { Process } from "../world/machine.ts";
import type { World } from "../world/world.ts";
import type { CommittedOrder } from "./call-check.ts";
import { Client } from "./client.ts";
import type { ResultProblem } from "./workload.ts";

/** Keys of clients and of leases. */
const firstKey = "k";
const endKey = "m";
const retryUs = 100_000;

type Gap = { readonly fromRevision: number; readonly toRevision: number };

export class WatchClient {
  /** Changes that were seen. */
  readonly events: EventSeen[] = [];
  private readonly client: Client;
  private readonly movesEveryUs: number;
  private nextRevision = 1;
  private opened = 0;
  /** Number of the present watch, or of the one before. */
  private number = 0;
  private readonly gaps: Gap[] = [];
  private watch: OpenWatch | null = null;
  private process: Process | null = null;
  private isOver = false;
  private problem: ResultProblem | null = null;

  constructor(world: World, number: number) {
    this.client = new Client(world, number, "watcher");
    this.movesEveryUs = this.client.random.chance(300_000) ? 0 : 1000 * this.client.random.between(300, 5000);
  }

  start(): void {
    this.open();
    if (this.movesEveryUs > 0) this.client.after(this.movesEveryUs, () => this.move());
  }

  stop(): void {
    this.isOver = true;
    this.close();
  }

  /** Opens the stream somewhere, from where it was. */
  private open(): void {
    if (this.isOver || this.watch !== null) return;
    const { process } = this.client.place;
    const storeMember = process?.running?.storeMember ?? null;
    if (process === null || storeMember === null) {
      this.client.leave();
      this.client.after(retryUs, () => this.open());
      return;
    }
    const { gate } = process;
    this.process = process;
    gate.onDeath(() => {
      if (this.process !== process) return;
      this.process = null;
      this.end(0);
      this.client.leave();
      this.client.after(retryUs, () => this.open());
    });
    gate.enter("arrivals", () => {
      if (this.process === process) this.begin(process, storeMember);
    });
  }

  private begin(process: Process, storeMember: StoreMember): void {
    const request = {
      key: bytesOf(firstKey),
      rangeEnd: bytesOf(endKey),
      startRevision: this.nextRevision,
      prevKv: false,
      noPut: false,
      noDelete: false,
    };
    const resumes = this.number;
    this.number = this.client.number * 10_000 + ++this.opened;
    this.watch = storeMember.watch(request, () => {
      if (this.process === process) this.poll();
    });
    const { startRevision } = request;
    const opened = { key: firstKey, rangeEnd: endKey, startRevision, noPut: false, noDelete: false, resumes };
    this.see({ kind: "watch-opened", watch: this.number, ...opened });
    this.poll();
  }

  private poll(): void {
    for (;;) {
      const batch = this.watch?.poll() ?? null;
      if (batch === null) return;
      if (batch.kind === "canceled") {
        // What it needs was compacted: it goes on behind that, as a client would after reading everything anew.
        this.end(batch.compactRevision);
        this.gaps.push({ fromRevision: this.nextRevision, toRevision: batch.compactRevision });
        this.nextRevision = Math.max(this.nextRevision, batch.compactRevision);
        this.process = null;
        this.client.after(retryUs, () => this.open());
        return;
      }
      const { throughRevision } = batch;
      const groups = batch.groups.map(groupSeen);
      this.see({ kind: "watch-delivered", watch: this.number, groups, throughRevision });
      for (const group of groups) this.note(group);
      this.nextRevision = Math.max(this.nextRevision, throughRevision + 1);
    }
  }

  private note({ revision, events }: GroupSeen): void {
    if (revision < this.nextRevision && this.problem === null) {
      const text = `watcher ${this.client.number} at ${this.client.place.name} got revision ${revision} after it had received everything before ${this.nextRevision}`;
      this.problem = { invariant: "W2", atUs: this.client.nowUs, text };
    }
    this.events.push(...events);
    this.nextRevision = revision + 1;
  }

  private move(): void {
    if (this.isOver) return;
    this.client.after(this.movesEveryUs, () => this.move());
    if (this.process?.gate.isPaused === true) return;
    this.close();
    this.client.leave();
    this.open();
  }

  private close(): void {
    this.watch?.cancel();
    this.end(0);
    this.process = null;
  }

  private end(compactRevision: number): void {
    if (this.watch !== null) this.see({ kind: "watch-ended", watch: this.number, compactRevision });
    this.watch = null;
  }

  private see(seen: Seen): void {
    this.client.world.witness.see(this.client.place.id, seen);
  }

  /** Compares what it saw with the committed order. Unlike W1 to W8, this runs whatever checkers a run has. */
  check(order: CommittedOrder): ResultProblem | null {
    if (this.problem !== null) return this.problem;
    const isMissed = (revision: number): boolean =>
      this.gaps.some(({ fromRevision, toRevision }) => revision >= fromRevision && revision < toRevision);
    const expected = order.events.filter(
      ({ modRevision, key }) =>
        key >= firstKey && key < endKey && modRevision < this.nextRevision && !isMissed(modRevision),
    );
    const length = Math.max(expected.length, this.events.length);
    for (let at = 0; at < length; at++) {
      const seen = this.events[at];
      const due = expected[at];
      if (seen !== undefined && due !== undefined && isSame(seen, due)) continue;
      const text = `watcher ${this.client.number} saw ${show(seen)} as event ${at + 1}; the committed event is ${show(due)}`;
      return { invariant: "W5", atUs: this.client.nowUs, text };
    }
    return null;
  }
}

/** Changes as a client looks at them, with all that came along. */
export function groupSeen({ revision, events }: RevisionChanges): GroupSeen {
  return { revision, events: events.map(eventSeen) };
}

function eventSeen({ type, kv, prevKv }: WatchEvent): EventSeen {
  const before = prevKv === null ? null : rowSeen(prevKv);
  return { type: type === EventType.put ? "put" : "delete", ...rowSeen(kv), before };
}

function rowSeen({ key, value, createRevision, modRevision, version, lease }: KeyValue): RowSeen {
  return { key: textOf(key), value: textOf(value), createRevision, modRevision, version, lease };
}

function isSame(one: EventSeen, other: EventSeen): boolean {
  return (
    one.modRevision === other.modRevision &&
    one.type === other.type &&
    one.key === other.key &&
    (one.type === "delete" || one.value === other.value)
  );
}

function show(event: EventSeen | undefined): string {
  if (event === undefined) return "nothing";
  const what = event.type === "put" ? `${event.key} = ${event.value}` : `${event.key} deleted`;
  return `${what} at revision ${event.modRevision}`;
}
