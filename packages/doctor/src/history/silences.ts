/**
 * Silences: the periods in which one member had no contact with another.
 */

import { type ConnectionError, connectionErrorOf } from "@quorate/foundation";
import type { LogEvent, Product } from "../event.ts";
import { isShutdown } from "./incarnations.ts";
import { endOf, type Span } from "./spans.ts";

/** A period in which `hearer` had no contact with `silent`. */
export type Silence = Span & {
  readonly hearer: string;
  readonly silent: string;
  readonly begin: LogEvent;
  readonly complaints: readonly LogEvent[];
  readonly lastComplaintMs: number;
  readonly errors: ReadonlySet<ConnectionError>;
  /**
   * `heard`: contact returned. `removed`: the silent member left the cluster. `lapsed`: the complaints stopped.
   * `interrupted`: the hearer exited. `open`: it lasts until the logs end.
   */
  readonly end: "heard" | "removed" | "lapsed" | "interrupted" | "open";
};

/** The longest interval at which a member repeats a complaint while the trouble lasts, with a margin. */
const repeatMsMax: Readonly<Record<Product, number>> = { etcd: 40_000, quorate: 90_000 };
/** etcd's prober reports the result of its previous probe, which may be this old. */
const staleProbeMs = 7000;

type Pending = { readonly begin: LogEvent; readonly complaints: LogEvent[]; lastMs: number; isLost: boolean };

/** Finds the silences in one member's events. `endMs` is the end of all logs. */
export function silencesOf(events: readonly LogEvent[], product: Product, endMs: number): readonly Silence[] {
  const silences: Silence[] = [];
  const pending = new Map<string, Pending>();
  const heardMs = new Map<string, number>();
  const removed = new Set<string>();
  // Quorate reports a lost peer once, and its return.
  const hasLapsed = ({ lastMs, isLost }: Pending, nowMs: number): boolean =>
    nowMs - lastMs > repeatMsMax[product] && !(isLost && product === "quorate");
  const close = (peer: string, toMs: number, end: Silence["end"]): void => {
    const open = pending.get(peer);
    if (open === undefined) return;
    pending.delete(peer);
    const { begin, complaints, lastMs } = open;
    const isLapsed = hasLapsed(open, toMs) && !(end === "heard" && open.isLost);
    silences.push({
      hearer: begin.member,
      silent: peer,
      begin,
      complaints,
      lastComplaintMs: lastMs,
      errors: new Set(Array.from(new Set(complaints.map(({ detail }) => detail)), connectionErrorOf)),
      end: isLapsed ? "lapsed" : end,
      fromMs: begin.atMs,
      toMs: isLapsed ? lastMs : toMs,
    });
  };
  const complain = (event: LogEvent): void => {
    const { kind, peer, atMs } = event;
    const before = pending.get(peer);
    if (before !== undefined && hasLapsed(before, atMs)) close(peer, atMs, "lapsed");
    const isStale = product === "etcd" && endOf(event) - (heardMs.get(peer) ?? -Infinity) < staleProbeMs;
    if (removed.has(peer) || (kind === "unreachable" && isStale && !pending.has(peer))) return;
    const open = pending.get(peer) ?? { begin: event, complaints: [], lastMs: atMs, isLost: false };
    pending.set(peer, open);
    open.complaints.push(event);
    open.lastMs = Math.max(open.lastMs, endOf(event));
    open.isLost ||= kind === "unheard";
  };
  let lastMs = 0;
  for (const event of events) {
    const { kind, peer, atMs } = event;
    if (kind === "started" || kind === "failed" || isShutdown(event)) {
      for (const name of [...pending.keys()]) close(name, kind === "started" ? lastMs : atMs, "interrupted");
      heardMs.clear();
    } else if (kind === "unheard" || kind === "unreachable") {
      if (peer !== "" && peer !== event.member) complain(event);
    } else if (kind === "heard") {
      close(peer, atMs, "heard");
      heardMs.set(peer, atMs);
    } else if (kind === "member-removed") {
      close(peer, atMs, "removed");
      removed.add(peer);
    } else if (kind === "member-added") removed.delete(peer);
    lastMs = Math.max(lastMs, endOf(event));
  }
  for (const name of [...pending.keys()]) close(name, endMs, "open");
  return silences;
}

/** Whether the hearer lost a working connection, rather than only failing to make one. */
export function isLostContact({ complaints }: Silence): boolean {
  return complaints.some(({ kind }) => kind === "unheard");
}

/** The last contact with the silent member, according to the first warning. */
export function lastContactOf({ begin }: Silence): number {
  return begin.atMs - begin.ms;
}
