/**
 * The registry's events as lines for the log.
 */

import type { RegistryEvent, RegistryEventSink } from "@quorate/registry";
import type { LogLevel, ServerLog } from "../listen/front-log.ts";

/** Writes what somebody on call wants to know. */
export function logRegistryEvents(log: ServerLog | undefined): RegistryEventSink {
  if (log === undefined) return () => undefined;
  return (event) => {
    const line = lineOf(event);
    if (line !== null) log.write(...line);
  };
}

function lineOf(event: RegistryEvent): readonly [LogLevel, string] | null {
  switch (event.kind) {
    case "registered":
      return ["debug", `${nameOf(event)} was registered`];
    case "removed":
      return [
        event.reason === "client" ? "debug" : "info",
        `${nameOf(event)} was removed (${event.reason}): ${event.by}`,
      ];
    case "health-changed":
      return ["info", `${nameOf(event)} is ${event.health}: ${event.output}`];
    case "protected":
      return ["warn", `${nameOf(event)} is silent, and its removal is delayed: ${event.reason}`];
    case "flapping":
      return [
        "warn",
        `${nameOf(event)} is flapping; it is held back until it is stable or its service needs it`,
      ];
    case "member-lost":
      return [
        "warn",
        `member ${event.member.toString(16)} is not heard by anybody; others look after its instances`,
      ];
    case "member-back":
      return ["info", `member ${event.member.toString(16)} is heard again`];
    case "exchange-failed":
      return [
        "warn",
        `member ${event.member.toString(16)} does not exchange the registry's records: ${event.message}`,
      ];
    case "paused":
      return [
        "warn",
        `this process slept for ${Math.round(event.pausedMs)} ms; no instance expires for that`,
      ];
    case "clock-ahead":
      return [
        "warn",
        `the clock of member ${event.member.toString(16)} is ${Math.round(event.aheadMs / 1000)} s ahead`,
      ];
    case "removals-forgotten":
      return [
        "warn",
        `${event.count} removals were forgotten before a day was over, for there are too many: copies of them on members that were away may come back`,
      ];
  }
}

function nameOf({ namespace, service, id }: Extract<RegistryEvent, { readonly service: string }>): string {
  return `${id} of ${service} (${namespace})`;
}
