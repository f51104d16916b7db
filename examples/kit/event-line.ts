/**
 * Formats the events that matter to an operator as log lines, and omits routine traffic.
 */

import type { MemberEvent, SourcedEvent } from "quorate/member";

/** Returns a line, or null to skip the event. `nameOf` maps a member's ID to its name. */
export function eventLine(sourced: SourcedEvent, nameOf: (id: number) => string): string | null {
  if (sourced.source === "member") return memberLine(sourced.event, nameOf);
  if (sourced.source === "raft") {
    const { event } = sourced;
    return event.kind === "campaign-started" ? `starts an election for term ${event.term + 1}` : null;
  }
  const { event } = sourced;
  switch (event.kind) {
    case "peer-refused":
      return `refused a connection from ${nameOf(event.peer)}: ${event.text}; ${event.remedy}`;
    case "refused-by-peer":
      return `was refused by ${nameOf(event.peer)}: ${event.text}; ${event.remedy}`;
    case "stranger-dropped":
      // The source port changes with every attempt; omit it, so that repeated lines are suppressed.
      return `dropped an unidentified connection from ${event.address.replace(/:\d+$/, "")}: ${oneLine(event.text)}`;
    case "dial-failed":
      // A stopped peer refuses connections constantly; only other causes are worth printing.
      return event.text.includes("ECONNREFUSED")
        ? null
        : `cannot reach ${nameOf(event.peer)}: ${oneLine(event.text)}`;
    case "tls-reloaded":
      return `uses a new certificate: ${event.subject}, valid until ${event.validTo}`;
    case "tls-reload-failed":
      return `keeps its old certificate: ${event.text}`;
    default:
      return null;
  }
}

function memberLine(event: MemberEvent, nameOf: (id: number) => string): string | null {
  switch (event.kind) {
    case "leader-changed":
      return event.lead === 0 ? null : `term ${event.term}: the leader is ${nameOf(event.lead)}`;
    case "quorum-lost":
      return `no leader for ${Math.round(event.sinceMs)} ms: quorum lost, only stale reads are served`;
    case "quorum-regained":
      return `quorum restored after ${Math.round(event.lostMs)} ms`;
    case "paused":
      return event.pausedMs > 500 ? `was paused for ${Math.round(event.pausedMs)} ms` : null;
    case "disk-stalled":
      return `the disk has stalled for ${Math.round(event.forMs)} ms`;
    case "disk-recovered":
      return `the disk recovered after ${Math.round(event.afterMs)} ms`;
    case "snapshot-restored":
      return `took a snapshot up to entry ${event.index} (${event.bytes} bytes)`;
    case "membership":
      return `membership, ${event.step}: ${event.message}`;
    case "bootstrap-waiting":
      return `is bootstrapping and waiting for ${event.unheard.join(", ")}; a new cluster needs every listed member`;
    case "recovered":
      return `recovery: ${event.message}`;
    default:
      return null;
  }
}

function oneLine(text: string): string {
  return text.replaceAll(/\s+/g, " ").trim();
}
