/**
 * The connection flags of all client commands, under etcdctl's names, and the settings that result from them.
 *
 * A flag may be given before the command, after it, or in the environment as `QUORATE_…` or `ETCDCTL_…`. The command
 * line takes precedence, then `QUORATE_…`.
 */

import { existsSync, statSync } from "node:fs";
import { readBoundedSync, readFailureOf } from "@quorate/foundation/bounded-read";
import { badArguments, CommandFailure, clientExitCode } from "./command-failure.ts";
import { duration, type Flags, type FlagValues, parseFlagValue, text, toggle, wantedOf } from "./flags.ts";

export const defaultEndpoint = "127.0.0.1:2379";
/** The start of an endpoint that is reached through a replica of `join()`; see `replica-routes.ts`. */
export const replicaScheme = "replica://";

/** Flags of every command that talks to a cluster. */
export const connectionFlags = {
  endpoints: text(
    "list",
    "gRPC endpoints, separated by commas, or replica:// for a local replica of join()",
    { initial: defaultEndpoint, adds: true },
  ),
  "dial-timeout": duration(2000, "timeout for opening a connection"),
  "command-timeout": duration(5000, "timeout for a short command, including the time to connect"),
  "keepalive-time": duration(2000, "interval between keepalive pings to an idle server"),
  "keepalive-timeout": duration(6000, "timeout for a keepalive ping"),
  "insecure-transport": toggle("use no TLS unless an endpoint or a certificate flag requires it", {
    initial: true,
  }),
  "insecure-skip-tls-verify": toggle("do not verify server certificates (for tests only)"),
  "insecure-discovery": toggle("has no effect; accepted for etcdctl scripts", { initial: true }),
  // Known only so that a command line of etcdctl gets the remedy, instead of an unknown flag.
  "discovery-srv": text("domain", "not implemented; use --endpoints", {
    short: "d",
  }),
  "discovery-srv-name": text("name", "has no effect; accepted for etcdctl scripts"),
  cacert: text("file", "verify server certificates with this CA bundle"),
  cert: text("file", "client certificate"),
  key: text("file", "private key of the client certificate"),
  user: text("name[:password]", "user to authenticate as; prompts for the password if none is given"),
  password: text("password", "password, if --user has only a name"),
  "write-out": text("format", "output format: simple, json, table, fields or protobuf", {
    short: "w",
    initial: "simple",
  }),
  hex: toggle("print byte strings in hex"),
  debug: toggle("log requests to standard error"),
} as const satisfies Flags;

export type ConnectionFlags = FlagValues<typeof connectionFlags>;

/** Where to connect and how. */
export type ConnectionSettings = {
  /** As given, for messages and outputs. */
  readonly endpoints: readonly string[];
  readonly dialTimeoutMs: number;
  readonly commandTimeoutMs: number;
  readonly keepaliveTimeMs: number;
  readonly keepaliveTimeoutMs: number;
  /** Whether to use TLS for an endpoint without a scheme. */
  readonly usesTls: boolean;
  readonly tls: TlsSettings;
  /** Null without authentication. A null password must be prompted for. */
  readonly user: { readonly name: string; readonly password: string | null } | null;
};

/** PEM texts. */
export type TlsSettings = {
  readonly ca: Uint8Array | null;
  readonly cert: Uint8Array | null;
  readonly key: Uint8Array | null;
  readonly skipVerify: boolean;
};

/** Derives the settings from the flags, and reads the certificate files. Throws {@link CommandFailure}. */
export function readConnectionSettings(flags: ConnectionFlags): ConnectionSettings {
  if (flags["discovery-srv"] !== "") {
    // The flag is parsed only so that a script for etcdctl gets this remedy. Clients take no endpoints from DNS.
    throw badArguments(
      "--discovery-srv is not implemented; name the members with --endpoints host:2379,host:2379",
    );
  }
  return {
    endpoints: parseEndpoints(flags.endpoints, "--endpoints"),
    dialTimeoutMs: flags["dial-timeout"],
    commandTimeoutMs: flags["command-timeout"],
    keepaliveTimeMs: flags["keepalive-time"],
    keepaliveTimeoutMs: flags["keepalive-timeout"],
    usesTls: flags.cacert !== "" || flags.cert !== "" || flags.key !== "" || !flags["insecure-transport"],
    tls: readTlsFiles({ ...flags, skipVerify: flags["insecure-skip-tls-verify"] }, "--"),
    user: parseUser(flags.user, flags.password, "--user"),
  };
}

/** Parses a comma-separated list of endpoints. */
export function parseEndpoints(list: string, flag: string): string[] {
  const endpoints = list
    .split(",")
    .map((endpoint) => endpoint.trim())
    .filter((endpoint) => endpoint !== "");
  if (endpoints.length === 0) {
    throw new CommandFailure(
      clientExitCode.badConnection,
      `no available endpoints: ${flag} is empty; give host:port`,
    );
  }
  for (const endpoint of endpoints) {
    if (endpoint.startsWith(replicaScheme)) continue;
    const address = endpoint.replace(/^https?:\/\//, "");
    if (/^unixs?:/.test(address))
      throw badArguments(`${flag} ${endpoint}: Unix sockets are not supported; give host:port`);
    if (!/^(?:\[[0-9a-fA-F:.%]+\]|[^:/\s]+):[0-9]{1,5}\/?$/.test(address)) {
      throw badArguments(
        `${flag} ${endpoint}: invalid endpoint; give host:port, optionally with http:// or https://`,
      );
    }
  }
  return endpoints;
}

/** Name and password from `name:password`, or from two flags; null if no user is given. */
export function parseUser(user: string, password: string, flag: string): ConnectionSettings["user"] {
  if (user === "") {
    if (password !== "")
      throw badArguments(`${flag.replace("user", "password")} without ${flag}; name the user`);
    return null;
  }
  if (password !== "") return { name: user, password };
  const colon = user.indexOf(":");
  return colon < 0
    ? { name: user, password: null }
    : { name: user.slice(0, colon), password: user.slice(colon + 1) };
}

/** TLS from files; `prefix` is that of the flags, for messages. */
export function readTlsFiles(
  files: {
    readonly cacert: string;
    readonly cert: string;
    readonly key: string;
    readonly skipVerify: boolean;
  },
  prefix: string,
): TlsSettings {
  if ((files.cert === "") !== (files.key === "")) {
    const [given, missing] = files.cert === "" ? ["key", "cert"] : ["cert", "key"];
    throw badArguments(
      `${prefix}${given} needs ${prefix}${missing} too: a certificate and its key belong together`,
    );
  }
  return {
    ca: readPem(files.cacert, `${prefix}cacert`),
    cert: readPem(files.cert, `${prefix}cert`),
    key: readPem(files.key, `${prefix}key`),
    skipVerify: files.skipVerify,
  };
}

function readPem(path: string, flag: string): Uint8Array | null {
  if (path === "") return null;
  if (!existsSync(path)) throw badArguments(`${flag} ${path}: no such file`);
  if (statSync(path).isDirectory()) throw badArguments(`${flag} ${path} is a directory; name a PEM file`);
  let pem: Buffer;
  try {
    pem = readBoundedSync(path);
  } catch (error) {
    throw badArguments(`${flag} ${path} cannot be read: ${readFailureOf(error)}`);
  }
  if (!pem.includes("-----BEGIN "))
    throw badArguments(
      `${flag} ${path} is not a PEM file in UTF-8; save it in that encoding, or convert DER with openssl x509 or openssl pkey`,
    );
  return pem;
}

/** The value of a flag in the environment, or undefined. Throws {@link CommandFailure} if it is invalid. */
export function flagFromEnvironment(
  name: keyof ConnectionFlags,
  env: Readonly<Record<string, string | undefined>>,
): string | number | boolean | undefined {
  const suffix = name.toUpperCase().replaceAll("-", "_");
  const variable = [`QUORATE_${suffix}`, `ETCDCTL_${suffix}`].find((each) => (env[each] ?? "") !== "");
  if (variable === undefined) return undefined;
  // Node substitutes this character for every invalid UTF-8 byte.
  if (env[variable]?.includes("\ufffd") === true) throw badArguments(`${variable} is not valid UTF-8`);
  const flag = connectionFlags[name];
  const parsed = parseFlagValue(flag, env[variable] ?? "");
  if (parsed === null) throw badArguments(`${variable}=${env[variable]}: expected ${wantedOf(flag)}`);
  return parsed;
}
