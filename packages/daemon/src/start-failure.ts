/**
 * Turns the error of a failed start into one line with a remedy.
 */

import type { ConsulSettings } from "@quorate/consul";
import type { ServerSettings } from "@quorate/server";
import { configError, DaemonError, environmentError } from "./daemon-error.ts";

type CodedError = Error & { readonly code?: unknown; readonly address?: string; readonly port?: number };

/** A DaemonError for a foreseen error; any other error unchanged. */
export function startFailure(
  error: unknown,
  settings: ServerSettings,
  consul: ConsulSettings | null = null,
): Error {
  if (error instanceof DaemonError) return error;
  if (!(error instanceof Error)) return new Error(String(error));
  if (error.name === "ArchiveError")
    return (error as CodedError).code === "invalid"
      ? configError(error.message)
      : environmentError(error.message, { cause: error });
  if (settings.join !== undefined && (error as CodedError).code === "invalid")
    return configError(error.message);
  return listenFailure(error, settings, consul) ?? knownFailure(error, settings) ?? error;
}

function listenFailure(
  error: CodedError,
  settings: ServerSettings,
  consul: ConsulSettings | null,
): DaemonError | null {
  const { code, place } = systemCause(error);
  const flag = flagOf(place, settings, consul);
  const where = place === "" ? error.message : `cannot listen on ${place}`;
  switch (code) {
    case "EADDRINUSE":
      return environmentError(
        `${where}: the port is in use. Stop the process that uses it, or choose another port with ${flag}`,
      );
    case "EADDRNOTAVAIL":
      return environmentError(`${where}: this machine has no such address. Correct ${flag}`);
    case "EACCES":
      return place === ""
        ? null
        : environmentError(`${where}: this user may not listen there. Choose a port above 1023 with ${flag}`);
    case "ENOTFOUND":
    case "EAI_AGAIN":
      return environmentError(`cannot listen: the host of ${flag} cannot be resolved (${code}). Correct it`);
    default:
      return null;
  }
}

/** The system error's code and its `host:port`, from the chain of causes or else from the message. */
function systemCause(error: CodedError): { readonly code: string; readonly place: string } {
  for (let at: unknown = error; at instanceof Error; at = at.cause) {
    const { code, address, port } = at as CodedError;
    // A Unix socket has no port, and the server's own message gives the remedy.
    if (port !== undefined && port < 0) return { code: "", place: "" };
    if (typeof code === "string" && /^E[A-Z_]+$/.test(code))
      return { code, place: port === undefined ? "" : `${address ?? ""}:${port}` };
  }
  return {
    code: /\b(E[A-Z]{4,})\b/.exec(error.message)?.[1] ?? "",
    place: /cannot listen on (\S+:\d+)/.exec(error.message)?.[1] ?? "",
  };
}

function flagOf(place: string, settings: ServerSettings, consul: ConsulSettings | null): string {
  const port = place.slice(place.lastIndexOf(":"));
  const has = (urls: readonly string[]): boolean => place !== "" && urls.some((url) => url.endsWith(port));
  if (has(settings.listenPeerUrls)) return "--listen-peer-urls";
  if (has(settings.listenClientUrls)) return "--listen-client-urls";
  if (has(settings.listenClientHttpUrls ?? [])) return "--listen-client-http-urls";
  if (has(settings.listenMetricsUrls)) return "--listen-metrics-urls";
  if (has(consul?.urls ?? [])) return "--listen-consul-urls";
  if (has((consul?.dns?.addresses ?? []).map((address) => `:${address.port}`))) return "--listen-dns";
  return "--listen-client-urls or --listen-peer-urls";
}

/** Errors of the lower packages describe the problem themselves; this adds the remedy in terms of flags. */
function knownFailure(error: CodedError, settings: ServerSettings): DaemonError | null {
  switch (error.name) {
    case "StorageError":
      return storageFailure(error, settings);
    case "DiskError":
      return diskFailure(error);
    case "Error":
    case "TransportError":
    case "MemberError":
    case "StoreError":
      return environmentError(oneLine(error.message), { cause: error });
    default:
      return null;
  }
}

function storageFailure(error: CodedError, { dataDir }: ServerSettings): DaemonError {
  switch (error.code) {
    case "locked":
      return environmentError(
        `${dataDir} is in use by another running member; stop that one, or choose another --data-dir`,
        { cause: error },
      );
    case "wrong-member":
      return environmentError(
        `${dataDir} belongs to another member or another cluster: ${oneLine(error.message)} Start it with the --name that it was created with, or choose an empty --data-dir`,
        { cause: error },
      );
    case "corrupt":
      return new DaemonError("corruption", oneLine(error.message), { cause: error });
    default:
      return environmentError(oneLine(error.message), { cause: error });
  }
}

function diskFailure(error: CodedError): DaemonError {
  const message = oneLine(error.message);
  const isInTheWay = error.code === "exists" || message.includes("ENOTDIR");
  const remedy = isInTheWay
    ? "move the file that is in the way"
    : error.code === "full"
      ? "make room there"
      : "check the disk";
  return environmentError(`${message}: ${remedy}, or choose another --data-dir`, { cause: error });
}

function oneLine(text: string): string {
  return text.replaceAll(/(?<!\s)[^\S\n]*\n\s*/g, " ").trim();
}
