/**
 * Users, tokens and the audit log, from flags.
 */

import { parseDurationMs } from "@quorate/foundation";
import { decodeFileText, readFailureOf } from "@quorate/foundation/bounded-read";
import {
  type AuthSettings,
  type JwtSettings,
  passwordBytesMax,
  readJwtKeys,
  type ServerSettings,
  type SignMethod,
  signMethods,
  type TokenSettings,
} from "@quorate/server";
import type { FlagValues } from "../config/flag-values.ts";
import { configError } from "../daemon-error.ts";
import type { LogTarget } from "./log-settings.ts";

/** Reads a file that a flag names. Throws InputLimitError, or the system's error. */
export type ReadFile = (path: string) => Uint8Array;

/** The destination of the audit log. */
export type AuditTarget = LogTarget;

/** etcd's default lifetime of a JWT. */
const jwtTtlMsDefault = 300_000;
/** The tolerated clock skew between members. */
const jwtLeewayMs = 10_000;

const jwtOptions = ["sign-method", "pub-key", "priv-key", "ttl"] as const;
type JwtOption = (typeof jwtOptions)[number];

/** @throws DaemonError */
export function readAuth(values: FlagValues, readFile: ReadFile): AuthSettings {
  return {
    token: readToken(values, readFile),
    bcryptCost: values.number("bcrypt-cost"),
    userRequestsPerSecond: values.number("user-rate-limit"),
    connectionRequestsPerSecond: values.number("connection-rate-limit"),
  };
}

/** Only a founder needs the password, so a missing file is no error here. @throws DaemonError */
export function readRootPassword(
  values: FlagValues,
  readFile: ReadFile,
): Pick<ServerSettings, "rootPassword"> {
  const path = secretPath(values, "root-password-file");
  if (path === "") return {};
  const fail = (why: string): never => {
    throw configError(
      `${values.shown("root-password-file")}: ${why}; create it with: openssl rand -hex 32 > FILE`,
    );
  };
  let rootPassword: string;
  try {
    rootPassword = decodeFileText(readFile(path)).trim();
  } catch (error) {
    const why = readFailureOf(error);
    return why === "ENOENT" ? { rootPassword: null } : fail(`the file cannot be read (${why})`);
  }
  if (rootPassword === "") fail("the file is empty");
  if (/\p{Cc}/u.test(rootPassword)) fail("the file must be one line of text");
  if (Buffer.byteLength(rootPassword) > passwordBytesMax)
    fail(`a password may have at most ${passwordBytesMax} bytes`);
  return { rootPassword };
}

/** The path of a file with a secret; empty if the flag is left out. @throws DaemonError if it is named but empty */
export function secretPath(
  values: FlagValues,
  flag: "root-password-file" | "peer-secret-file" | "archive-secret-file",
): string {
  const path = values.text(flag);
  if (path !== "" || !values.has(flag)) return path;
  const variable = `QUORATE_${flag.toUpperCase().replaceAll("-", "_")}`;
  throw configError(
    `--${flag} or ${variable} is empty, as if a variable were unset; give it the path of a file, or leave it out`,
  );
}

/** @throws DaemonError */
export function readAuditTarget(values: FlagValues): AuditTarget | null {
  const target = values.text("audit-log");
  if (target === "") return null;
  if (target === "-" || target === "stdout" || target === "/dev/stdout") return { kind: "stdout" };
  if (target === "stderr" || target === "/dev/stderr") return { kind: "stderr" };
  return { kind: "file", path: target };
}

function readToken(values: FlagValues, readFile: ReadFile): TokenSettings {
  const [kind, ...options] = values.text("auth-token").split(",");
  if (kind === "simple" && options.length === 0)
    return { kind, ttlMs: values.number("auth-token-ttl") * 1000 };
  if (kind !== "jwt")
    values.reject("auth-token", "simple, or jwt with options: jwt,sign-method=RS256,priv-key=FILE");
  return { kind: "jwt", ...readJwt(values, readOptions(values, options), readFile) };
}

function readOptions(values: FlagValues, options: readonly string[]): ReadonlyMap<JwtOption, string> {
  const read = new Map<JwtOption, string>();
  for (const option of options) {
    const equals = option.indexOf("=");
    const name = jwtOptions.find((each) => each === option.slice(0, equals));
    if (equals < 0 || name === undefined)
      throw configError(
        `${values.shown("auth-token")}: there is no option "${option}"; the options are ${jwtOptions.join("=, ")}=`,
      );
    if (read.has(name))
      throw configError(`${values.shown("auth-token")}: ${name} appears twice; give it once`);
    read.set(name, option.slice(equals + 1));
  }
  return read;
}

function readJwt(
  values: FlagValues,
  options: ReadonlyMap<JwtOption, string>,
  readFile: ReadFile,
): JwtSettings {
  const fail = (why: string): never => {
    throw configError(`${values.shown("auth-token")}: ${why}`);
  };
  const name = options.get("sign-method");
  const method: SignMethod | undefined = signMethods.find((each) => each === name);
  if (method === undefined)
    return fail(`sign-method must be one of ${signMethods.join(", ")}, not ${name ?? "left out"}`);
  const ttl = options.get("ttl");
  const ttlMs = ttl === undefined ? jwtTtlMsDefault : parseDurationMs(ttl);
  if (ttlMs === null || ttlMs < 1000) return fail("ttl must be a duration of a second or more, as in 5m");
  const read = (option: "pub-key" | "priv-key"): Uint8Array | null => {
    const path = options.get(option);
    if (path === undefined) return null;
    try {
      return readFile(path);
    } catch (error) {
      return fail(`${option} ${path} cannot be read: ${(error as Error).message}`);
    }
  };
  const files = { publicKey: read("pub-key"), privateKey: read("priv-key") };
  try {
    return { method, ttlMs, leewayMs: jwtLeewayMs, ...readJwtKeys(method, files) };
  } catch (error) {
    return fail((error as Error).message);
  }
}
