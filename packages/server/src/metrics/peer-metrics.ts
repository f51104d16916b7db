/**
 * Metrics of the peer links: traffic, latency, failures, and the directions in which each link works.
 */

import type { LinkStatus, Member, MemberClock, MemberStatus, SourcedEvent } from "@quorate/member";
import { repeat } from "./instruments.ts";
import { Buckets, exponential, type Labels, type MetricSet, type Series } from "./metric-set.ts";

type TransportEvent = Extract<SourcedEvent, { source: "transport" }>["event"];

const roundTripBounds = exponential(0.0001, 2, 16);
const snapshotBounds = exponential(0.1, 2, 10);
/** The latest round trip of each link is taken so often. */
const sampleMs = 1000;
/** The causes of a normal disconnection. */
const orderly: ReadonlySet<string> = new Set(["closed", "superseded", "local"]);

/** Member IDs as everybody prints them. */
export function hexOf(id: number): string {
  return id.toString(16);
}

/** Snapshots in one direction. */
class SnapshotCounts {
  successes = 0;
  failures = 0;
  isUnderWay = false;
  beganMs: number | null = null;
  readonly durations = new Buckets(snapshotBounds);

  begin(nowMs: number): void {
    this.isUnderWay = true;
    this.beganMs ??= nowMs;
  }

  succeed(nowMs: number): void {
    this.successes++;
    if (this.beganMs !== null) this.durations.observe((nowMs - this.beganMs) / 1000);
    this.end();
  }

  fail(): void {
    this.failures++;
    this.end();
  }

  private end(): void {
    this.isUnderWay = false;
    this.beganMs = null;
  }
}

/** The counters of one peer. */
class PeerCounts {
  readonly roundTrips = new Buckets(roundTripBounds);
  readonly sent = new SnapshotCounts();
  readonly received = new SnapshotCounts();
  disconnections = 0;
  receiveFailures = 0;
}

/** The part of a member that these metrics read. */
type LinkedMember = Pick<
  Member<unknown>,
  "id" | "links" | "status" | "members" | "hasDeparted" | "periodicTimers"
>;

/** Counts for the links of one member. */
export class PeerMetrics {
  private readonly clock: MemberClock;
  private readonly metricSet: MetricSet;
  private readonly counts = new Map<number, PeerCounts>();
  private member: LinkedMember | null = null;
  private attachedAtMs = 0;
  private stopSampling: (() => void) | null = null;

  constructor(metricSet: MetricSet, clock: MemberClock) {
    this.clock = clock;
    this.metricSet = metricSet;
    this.exportTraffic();
    this.exportStates();
    this.exportSnapshots();
    this.exportReplication();
  }

  /** Records an event of the transport. */
  note(event: TransportEvent): void {
    switch (event.kind) {
      case "disconnected": {
        const counts = this.of(event.peer);
        if (event.lane === "snapshot") {
          counts[event.direction === "out" ? "sent" : "received"].isUnderWay = false;
          return;
        }
        if (event.lane === "urgent" && event.direction === "out" && event.cause !== "local")
          counts.disconnections++;
        if (event.direction === "in" && !orderly.has(event.cause)) counts.receiveFailures++;
        return;
      }
      case "snapshot-sending":
        this.of(event.peer).sent.begin(this.clock.now());
        return;
      case "snapshot-receiving":
        this.of(event.peer).received.begin(this.clock.now());
        return;
      case "snapshot-sent":
        this.of(event.peer).sent.succeed(this.clock.now());
        return;
      case "snapshot-received":
        this.of(event.peer).received.succeed(this.clock.now());
        return;
      case "snapshot-failed":
        this.of(event.peer)[event.direction === "out" ? "sent" : "received"].fail();
        return;
      default:
        return;
    }
  }

  /** Starts sampling the links of a running member. */
  attach(member: LinkedMember): void {
    this.member = member;
    this.attachedAtMs = this.clock.now();
    this.stopSampling = repeat(member.periodicTimers, sampleMs, () => this.sample());
  }

  /** Stops sampling. */
  close(): void {
    this.stopSampling?.();
  }

  private sample(): void {
    const links = this.member?.links() ?? [];
    if (this.counts.size > links.length) {
      const present = new Set([...links, ...(this.member?.members() ?? [])].map(({ id }) => id));
      for (const id of this.counts.keys()) if (!present.has(id)) this.counts.delete(id);
    }
    for (const { id, connected, roundTripMs } of links)
      if (connected && roundTripMs !== null) this.of(id).roundTrips.observe(roundTripMs / 1000);
  }

  private of(peer: number): PeerCounts {
    let counts = this.counts.get(peer);
    if (counts === undefined) this.counts.set(peer, (counts = new PeerCounts()));
    return counts;
  }

  private exportTraffic(): void {
    const { metricSet } = this;
    metricSet.counter("etcd_network_peer_sent_bytes_total", "Bytes sent to a member.", () =>
      this.perLink("To", ({ sentBytes }) => sentBytes),
    );
    metricSet.counter("etcd_network_peer_received_bytes_total", "Bytes received from a member.", () =>
      this.perLink("From", ({ receivedBytes }) => receivedBytes),
    );
    metricSet.counter(
      "etcd_network_peer_sent_failures_total",
      "Messages for a member that were dropped, because there was no connection or the queue was full.",
      () => this.perLink("To", ({ droppedMessages }) => droppedMessages),
    );
    metricSet.counter(
      "etcd_network_peer_received_failures_total",
      "Connections from a member that broke or carried invalid data.",
      () => this.perLink("From", (_link, counts) => counts.receiveFailures),
    );
    metricSet.histogram(
      "etcd_network_peer_round_trip_time_seconds",
      "Round-trip time to a member, sampled every second.",
      () => this.perLink("To", (_link, { roundTrips }) => roundTrips),
    );
  }

  private exportStates(): void {
    const { metricSet } = this;
    const ends = (id: number): Labels => ({ Local: hexOf(this.member?.id ?? 0), Remote: hexOf(id) });
    metricSet.gauge("etcd_network_active_peers", "Whether a member is responding.", () =>
      this.perPeer(({ id, health }) => [{ ...ends(id), To: hexOf(id) }, Number(health === "alive")]),
    );
    metricSet.gauge("etcd_network_known_peers", "Members of the cluster, this one included.", () =>
      (this.member?.members() ?? []).map(({ id }) => [ends(id), 1] as const),
    );
    metricSet.counter("etcd_network_disconnected_peers_total", "Connections to a member that ended.", () =>
      this.perPeer(({ id }) => [ends(id), this.of(id).disconnections]),
    );
    metricSet.gauge(
      "quorate_peer_last_contact_seconds",
      "Time since a member last sent a message (in) or responded to one (out).",
      () => this.lastContacts(),
    );
  }

  private exportSnapshots(): void {
    for (const [direction, label, verb] of [
      ["sent", "To", "send"],
      ["received", "From", "receive"],
    ] as const) {
      const name = `etcd_network_snapshot_${verb}`;
      const { metricSet } = this;
      metricSet.counter(`${name}_success`, `Snapshots ${direction}.`, () =>
        this.perLink(label, (_link, counts) => counts[direction].successes),
      );
      metricSet.counter(`${name}_failures`, `Snapshots that were not ${direction}.`, () =>
        this.perLink(label, (_link, counts) => counts[direction].failures),
      );
      metricSet.gauge(`${name}_inflights_total`, `Snapshots that are being ${direction}.`, () =>
        this.perLink(label, (_link, counts) => Number(counts[direction].isUnderWay)),
      );
      metricSet.histogram(
        `${name}_total_duration_seconds`,
        `Time from the first attempt until a snapshot was ${direction}.`,
        () => this.perLink(label, (_link, counts) => counts[direction].durations),
      );
    }
  }

  private exportReplication(): void {
    const perPeer = (
      name: string,
      help: string,
      value: (peer: MemberStatus["peers"][number], status: MemberStatus) => number | null,
    ): void =>
      this.metricSet.gauge(name, help, () => {
        const status = this.member?.status();
        return this.perPeer((peer) => {
          const now = status === undefined ? null : value(peer, status);
          return now === null ? null : [{ To: hexOf(peer.id) }, now];
        });
      });
    perPeer(
      "quorate_peer_replication_lag_entries",
      "Log entries by which a member lags behind the leader. Only the leader reports this metric.",
      ({ match }, { lastIndex }) => (match === null ? null : lastIndex - match),
    );
    perPeer(
      "quorate_peer_clock_offset_seconds",
      "How far a member's clock is ahead of this member's.",
      (peer) => (peer.clockOffsetMs === null ? null : peer.clockOffsetMs / 1000),
    );
    this.metricSet.gauge(
      "quorate_peer_departed",
      "1 for each standby that has shut down gracefully. Other metrics of peers omit such a standby.",
      () =>
        (this.member?.members() ?? []).flatMap(({ id }) =>
          this.member?.hasDeparted(id) ? [[{ peer: hexOf(id) }, 1] as const] : [],
        ),
    );
    perPeer("quorate_peer_round_trip_seconds", "Smoothed round-trip time to a member.", (peer) =>
      peer.roundTripMs === null ? null : peer.roundTripMs / 1000,
    );
  }

  private perLink<Value>(
    label: string,
    value: (link: LinkStatus, counts: PeerCounts) => Value,
  ): readonly (readonly [Labels, Value])[] {
    const links = this.member?.links() ?? [];
    return links.map((link) => [{ [label]: hexOf(link.id) }, value(link, this.of(link.id))]);
  }

  private perPeer(
    line: (peer: MemberStatus["peers"][number]) => readonly [Labels, number] | null,
  ): Series<number> {
    const peers = this.member?.status().peers ?? [];
    return peers.flatMap((peer) => {
      const made = peer.health === "self" || this.member?.hasDeparted(peer.id) ? null : line(peer);
      return made === null ? [] : [made];
    });
  }

  /** A peer that was never heard counts as silent since this member started listening. */
  private lastContacts(): Series<number> {
    const listeningMs = this.clock.now() - this.attachedAtMs;
    return (this.member?.links() ?? []).flatMap(({ id, spokeAgoMs, answeredAgoMs }) => [
      [{ peer: hexOf(id), direction: "in" }, (spokeAgoMs ?? listeningMs) / 1000] as const,
      [{ peer: hexOf(id), direction: "out" }, (answeredAgoMs ?? listeningMs) / 1000] as const,
    ]);
  }
}
