/**
 * Parses the health check definitions of Consul's clients.
 *
 * A body defines one kind of check. Checks that would run a command on the member's host are rejected, as in Consul by
 * default.
 */

import type { Health, Probe, ProbeTls, Registration } from "@quorate/registry";
import type { Fields } from "../http/fields.ts";
import { badRequest, type ConsulError } from "../http/response.ts";

/** A check of a registration: how it is made, and its first state. */
export type DefinedCheck = Registration["checks"][number];

/** The default ID and name of a check. */
export type CheckNames = { readonly id: string; readonly name: string };

/** Consul's, in milliseconds. */
const timeoutDefaultMs = 10_000;
const intervalMsMin = 1000;
const removeAfterMsMin = 60_000;
/** How often the state of another instance is copied. */
const aliasEveryMs = 1000;
const outputCharsMax = 4096;

const commands = ["Args", "ScriptArgs", "Script", "Shell", "DockerContainerID", "OSService"];
const kinds = ["TTL", "HTTP", "TCP", "GRPC", "H2PING", "AliasService"];

/** Reads a check that is run, or reported. @throws ConsulError 400 */
export function readCheck(fields: Fields, names: CheckNames): DefinedCheck {
  for (const name of commands)
    if (fields.isSet(name))
      throw invalid(`scripts are disabled: ${name} would run a program on the server's host`);
  if (fields.isSet("UDP")) throw invalid("UDP checks are not supported: use TCP, HTTP, gRPC or a TTL");
  if (fields.isSet("AliasNode"))
    throw invalid("AliasNode is not supported: name the instance only in AliasService, by its listed ID");
  const given = kinds.filter((kind) => fields.isSet(kind));
  if (given.length === 0) throw invalid("TTL must be > 0 for TTL checks");
  if (given.length > 1) throw invalid(`it must be of one kind, and has ${given.join(" and ")}`);
  const [kind] = given;
  const intervalMs = fields.durationMs("Interval") ?? 0;
  if (kind === "TTL" && intervalMs > 0) throw invalid("Interval and TTL cannot both be specified");
  if (kind !== "TTL" && kind !== "AliasService" && intervalMs <= 0)
    throw invalid("Interval must be > 0 for HTTP, H2PING, TCP or GRPC checks");
  const failuresBeforeCritical = countOf(fields, "FailuresBeforeCritical");
  const failuresBeforeWarning = countOf(fields, "FailuresBeforeWarning", failuresBeforeCritical);
  if (failuresBeforeWarning > failuresBeforeCritical)
    throw invalid("FailuresBeforeWarning can't be higher than FailuresBeforeCritical");
  const removeAfterMs = fields.durationMs("DeregisterCriticalServiceAfter") ?? 0;
  return {
    ...described(fields, names),
    probe: readProbe(fields, kind as string),
    intervalMs:
      kind === "AliasService"
        ? aliasEveryMs
        : Math.round(Math.max(intervalMs, kind === "TTL" ? 0 : intervalMsMin)),
    timeoutMs: Math.round(fields.durationMs("Timeout") ?? 0) || timeoutDefaultMs,
    successBeforePassing: countOf(fields, "SuccessBeforePassing"),
    failuresBeforeWarning,
    failuresBeforeCritical,
    removeAfterMs: removeAfterMs > 0 ? Math.round(Math.max(removeAfterMs, removeAfterMsMin)) : null,
  };
}

/** Reads a check that another program runs and reports. @throws ConsulError 400 */
export function readReportedCheck(fields: Fields): DefinedCheck {
  const id = textOf(fields, "CheckID") || textOf(fields, "Name");
  if (id === "") throw badRequest("Missing check name");
  return {
    ...described(fields, { id, name: id }),
    probe: { kind: "none" },
    intervalMs: 0,
    timeoutMs: 0,
    successBeforePassing: 0,
    failuresBeforeWarning: 0,
    failuresBeforeCritical: 0,
    removeAfterMs: null,
  };
}

/** Parses a state from its name, or from the name of the route that sets it; null if it is unknown. */
export function healthOfWord(word: string): Health | null {
  if (word === "pass" || word === "passing") return "passing";
  if (word === "warn" || word === "warning") return "warning";
  return word === "fail" || word === "critical" ? "critical" : null;
}

/** A field's text; empty without it. */
export function textOf(fields: Fields, name: string): string {
  return fields.text(name) ?? "";
}

/** Truncates a check's output to the stored length. */
export function shortened(output: string): string {
  return output.slice(0, outputCharsMax).toWellFormed();
}

function described(fields: Fields, names: CheckNames) {
  const word = textOf(fields, "Status") || "critical";
  const status = /^(passing|warning|critical)$/.test(word) ? healthOfWord(word) : null;
  if (status === null)
    throw badRequest(`Bad check status: ${JSON.stringify(word)} must be passing, warning or critical`);
  return {
    id: textOf(fields, "CheckID") || textOf(fields, "ID") || names.id,
    name: textOf(fields, "Name") || names.name,
    notes: textOf(fields, "Notes"),
    status,
    output: shortened(textOf(fields, "Output")),
  };
}

function readProbe(fields: Fields, kind: string): Probe {
  if (kind === "TTL") {
    const ttlMs = Math.round(fields.durationMs("TTL") ?? 0);
    if (ttlMs <= 0) throw invalid("TTL must be > 0 for TTL checks");
    return { kind: "ttl", ttlMs };
  }
  const given = textOf(fields, kind);
  // In Go, an address without a host is the wildcard address.
  const target =
    kind === "AliasService"
      ? given
      : given.replace(/^(https?:\/\/)?(?=:\d)/i, (scheme) => `${scheme}0.0.0.0`);
  switch (kind) {
    case "HTTP": {
      const url = URL.parse(target);
      if (url === null || !/^https?:$/.test(url.protocol))
        throw invalid(
          `HTTP must be a URL as in http://10.0.0.1:8080/health, and is ${JSON.stringify(target)}`,
        );
      return {
        kind: "http",
        url: target,
        method: textOf(fields, "Method").toUpperCase() || "GET",
        headers: fields.lists("Header") ?? {},
        body: textOf(fields, "Body"),
        followsRedirects: fields.flag("DisableRedirects") !== true,
        // An http: URL may redirect to an https: one.
        tls:
          url.protocol === "https:" || fields.isSet("TLSSkipVerify") || fields.isSet("TLSServerName")
            ? readTls(fields, url.hostname)
            : null,
      };
    }
    case "GRPC": {
      const slash = target.indexOf("/");
      const address = slash < 0 ? target : target.slice(0, slash);
      const service = slash < 0 ? "" : target.slice(slash + 1);
      return {
        kind: "grpc",
        target: placeOf(address, kind),
        service,
        tls: tlsIf(fields, "GRPCUseTLS", address, false),
      };
    }
    case "TCP":
      return { kind: "tcp", target: placeOf(target, kind), tls: tlsIf(fields, "TCPUseTLS", target, false) };
    case "H2PING":
      return {
        kind: "h2ping",
        target: placeOf(target, kind),
        tls: tlsIf(fields, "H2PingUseTLS", target, true),
      };
    default:
      return { kind: "alias", instance: target };
  }
}

function placeOf(address: string, kind: string): string {
  if (!/^(\[[^\]]+\]|[^:/\s]+):\d{1,5}$/.test(address))
    throw invalid(`${kind} must be an address as in 10.0.0.1:8080, and is ${JSON.stringify(address)}`);
  return address;
}

function tlsIf(fields: Fields, name: string, address: string, isDefault: boolean): ProbeTls | null {
  if (!(fields.flag(name) ?? isDefault)) return null;
  return readTls(fields, address.slice(0, address.lastIndexOf(":")));
}

function readTls(fields: Fields, host: string): ProbeTls {
  return {
    serverName: textOf(fields, "TLSServerName") || host.replace(/^\[|\]$/g, ""),
    skipVerify: fields.flag("TLSSkipVerify") ?? false,
  };
}

function countOf(fields: Fields, name: string, ifAbsent = 0): number {
  return Number(fields.whole(name) ?? 0n) || ifAbsent;
}

function invalid(why: string): ConsulError {
  return badRequest(`Invalid check: ${why}`);
}
