/**
 * Writes the registry's events to the server log.
 */

import type { RegistryEvent, RegistryEventSink } from "@quorate/registry";
import type { Logger, ServerLine } from "@quorate/server";

/** Makes a sink that writes lines. */
export function logRegistryEvents(
  log: Logger,
  isLeaving = (_member: number): boolean => false,
): RegistryEventSink {
  return (event) => {
    const isExpected =
      (event.kind === "member-lost" || event.kind === "exchange-failed") && isLeaving(event.member);
    if (!isExpected) log(...lineOf(event));
  };
}

function lineOf(event: RegistryEvent): ServerLine {
  switch (event.kind) {
    case "registered":
      return ["debug", `${nameOf(event)} was registered`];
    case "removed":
      return [
        event.reason === "client" ? "debug" : "instance-removed",
        `${nameOf(event)} was removed (${event.reason}): ${event.by}`,
      ];
    case "health-changed":
      return ["instance-health", `${nameOf(event)} is ${event.health}: ${event.output}`];
    case "protected":
      return [
        "instance-protected",
        `${nameOf(event)} is silent, and its removal is delayed: ${event.reason}`,
      ];
    case "flapping":
      return [
        "instance-flapping",
        `${nameOf(event)} is flapping; it is held back until it is stable or its service needs it`,
      ];
    case "member-lost": {
      const peerId = event.member.toString(16);
      return [
        "registry-peer-lost",
        `no member can reach member ${peerId}; the others take over its instances`,
        { peerId },
      ];
    }
    case "member-back": {
      const peerId = event.member.toString(16);
      return ["registry-peer-back", `member ${peerId} is reachable again`, { peerId }];
    }
    case "exchange-failed": {
      const peerId = event.member.toString(16);
      return [
        "registry-sync-failed",
        `cannot synchronize the registry with member ${peerId}: ${event.message}`,
        { peerId, error: event.message },
      ];
    }
    case "paused": {
      const pausedMs = Math.round(event.pausedMs);
      return [
        "registry-stalled",
        `the process stalled for ${pausedMs} ms; no instance expires because of that`,
        { pausedMs },
      ];
    }
    case "clock-ahead": {
      const peerId = event.member.toString(16);
      return [
        "registry-clock-ahead",
        `the clock of member ${peerId} is ${Math.round(event.aheadMs / 1000)} s ahead`,
        { peerId, offsetMs: Math.round(event.aheadMs) },
      ];
    }
    case "removals-forgotten":
      return [
        "registry-removals-dropped",
        `too many removals to remember: ${event.count} were dropped early, so members that were down may bring those instances back`,
        { count: event.count },
      ];
  }
}

function nameOf({ namespace, service, id }: Extract<RegistryEvent, { readonly service: string }>): string {
  return `${id} of ${service} (${namespace})`;
}
