/**
 * Builds an instance from the flags of `registry register`.
 */

import { connect } from "node:net";
import { Registration, RegistryCheck, registryService } from "@quorate/etcd-api";
import { parseDurationMs } from "@quorate/foundation";
import { badFeature, CommandFailure, clientExitCode, messageOf } from "../command-failure.ts";
import type { Connection } from "../connection.ts";
import { duration, type Flags, type FlagValues, integer, text } from "../flags.ts";

/** Flags that describe an instance. */
export const registrationFlags = {
  id: text("id", "instance ID, unique in the namespace (default: SERVICE-ADDRESS-PORT)"),
  address: text(
    "address",
    "host name or IP address of the instance (default: this machine's, as members see it)",
  ),
  port: integer("port", 0, "port of the instance"),
  tags: text("list", "tags, separated by commas", { adds: true }),
  meta: text("name=value,…", "metadata of the instance", { adds: true }),
  zone: text("zone", "zone of the instance; callers in the same zone prefer it"),
  weight: integer("weight", 1, "share of calls, relative to other instances"),
  checks: text("list", "health checks: http=URL, tcp=HOST:PORT, grpc=HOST:PORT, ttl=TIME", {
    adds: true,
  }),
  "check-interval": duration(10_000, "interval between health checks"),
  "check-timeout": duration(2000, "timeout of a health check"),
  "remove-after": duration(0, "remove the instance after it has been critical for this long; 0 for never"),
} as const satisfies Flags;

/** Their values. */
export type RegistrationFlags = FlagValues<typeof registrationFlags>;

const portMax = 65_535;

/** A registration from the flags. Throws CommandFailure. */
export async function readRegistration(
  service: string,
  namespace: string,
  flags: RegistrationFlags,
  connection: Connection,
): Promise<Registration> {
  const { port, zone, weight } = flags;
  if (port < 0 || port > portMax)
    throw badFeature(`--port ${port}: give a port from 1 to ${portMax}, or omit the flag`);
  if (weight < 1) throw badFeature(`--weight ${weight}: it must be at least 1`);
  // Validated before any request, so that these errors need no network.
  const meta = splitList(flags.meta).map((pair) => {
    const at = pair.indexOf("=");
    if (at < 1) throw badFeature(`--meta ${pair}: give name=value`);
    return { key: pair.slice(0, at), value: pair.slice(at + 1) };
  });
  const texts = splitChecks(flags.checks);
  const address = flags.address === "" ? await ownAddress(connection) : flags.address;
  const place = `${address.includes(":") ? `[${address}]` : address}:${port}`;
  return Registration.create({
    namespace,
    service,
    id: flags.id === "" ? [service, address, ...(port === 0 ? [] : [port])].join("-") : flags.id,
    address,
    port,
    tags: splitList(flags.tags),
    meta,
    zone,
    weight,
    warningWeight: weight,
    checks: withOwnIds(texts.map((check) => readCheck(check, port === 0 ? null : place, flags))),
  });
}

const checkKinds = ["http", "tcp", "grpc", "h2ping", "ttl", "alias"] as const;

/** URLs may contain commas, so only a comma followed by the name of a check kind starts a new check. */
function splitChecks(list: string): readonly (readonly [kind: string, target: string])[] {
  const kinds = checkKinds.join("|");
  const checks = list.split(new RegExp(`,(?=(?:${kinds})(?:[=,]|$))`));
  return checks.flatMap((check) => {
    if (check === "") return [];
    const [, kind, target = ""] = new RegExp(`^(${kinds})(?:=(.*))?$`, "s").exec(check) ?? [];
    if (kind === undefined)
      throw badFeature(`--checks ${check}: give ${checkKinds.slice(0, -1).join("=…, ")}=… or alias=…`);
    return [[kind, target] as const];
  });
}

function readCheck(
  [kind, target]: readonly [string, string],
  place: string | null,
  flags: RegistrationFlags,
): RegistryCheck {
  const removal = flags["remove-after"];
  const common = {
    id: kind,
    kind,
    intervalMs: Math.ceil(flags["check-interval"]),
    timeoutMs: Math.ceil(flags["check-timeout"]),
    removes: removal > 0,
    criticalMs: Math.ceil(removal),
  };
  const given = `--checks ${kind}${target === "" ? "" : `=${target}`}`;
  if (kind === "ttl") {
    const ttlMs = parseDurationMs(target === "" ? "15s" : target);
    if (ttlMs === null || ttlMs < 1) throw badFeature(`${given}: expected a duration, as in ttl=15s`);
    return RegistryCheck.create({ ...common, intervalMs: 0, timeoutMs: 0, ttlMs: Math.ceil(ttlMs) });
  }
  if (kind === "alias") {
    if (target === "") throw badFeature(`${given}: name another instance, as in alias=db-1`);
    return RegistryCheck.create({ ...common, target });
  }
  const isWhole = kind === "http" ? /^https?:\/\//.test(target) : target !== "";
  if (!isWhole && place === null) throw badFeature(`${given}: give the whole address, or a --port`);
  if (kind === "http") {
    const path = target === "" ? "/health" : target;
    if (!isWhole && !path.startsWith("/"))
      throw badFeature(`${given}: give http=http://host:port/path, or http=/path`);
    return RegistryCheck.create({
      ...common,
      followRedirects: true,
      target: isWhole ? target : `http://${place}${path}`,
    });
  }
  return RegistryCheck.create({ ...common, target: isWhole ? target : (place ?? "") });
}

/** Numbers the checks of the same kind to give them distinct IDs. */
function withOwnIds(checks: readonly RegistryCheck[]): RegistryCheck[] {
  return checks.map((check, at) => {
    const earlier = checks.slice(0, at).filter(({ kind }) => kind === check.kind).length;
    return earlier === 0 ? check : { ...check, id: `${check.id}-${earlier + 1}` };
  });
}

function splitList(list: string): string[] {
  return list
    .split(",")
    .map((item) => item.trim())
    .filter((item) => item !== "");
}

/** The local address from which this machine reaches the member. */
async function ownAddress({ client, call }: Connection): Promise<string> {
  // Unlike `client.ready()`, a registry call needs no login, and so no quorum.
  const { listNamespaces } = registryService.methods;
  await call(listNamespaces, listNamespaces.request.create());
  const { hostname, port } = new URL(client.endpoint);
  const socket = connect({ host: hostname.replace(/^\[(.*)\]$/, "$1"), port: Number(port), timeout: 10_000 });
  socket.once("timeout", () => socket.destroy(new Error("the connection timed out")));
  try {
    await new Promise((resolve, reject) => socket.once("connect", resolve).once("error", reject));
    return (socket.localAddress ?? "").replace(/^::ffff:/, "");
  } catch (cause) {
    const text = `this machine's address cannot be found (${messageOf(cause)}); give --address`;
    throw new CommandFailure(clientExitCode.failure, text, { cause });
  } finally {
    socket.destroy();
  }
}
