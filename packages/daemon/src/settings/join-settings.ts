/**
 * The flags of a member that discovers its cluster, and the peers' shared secret.
 */

import { hostname } from "node:os";
import { isoTimeRule, parseIsoTimeMs } from "@quorate/foundation";
import { decodeFileText, readFailureOf } from "@quorate/foundation/bounded-read";
import { isNameToJoin } from "@quorate/member";
import type { ServerSettings } from "@quorate/server";
import type { Assignments } from "../config/assignment.ts";
import { type FlagName, flagNamed } from "../config/flag-table.ts";
import { FlagValues } from "../config/flag-values.ts";
import { configError } from "../daemon-error.ts";
import { type ReadFile, secretPath } from "./auth-settings.ts";
import { isHttps } from "./urls.ts";

type Joining = Pick<
  ServerSettings,
  "join" | "expect" | "bootstrapExpect" | "bootstrapUntil" | "zone" | "leaderPriority" | "autopilot"
>;

const dependentFlags = [
  "expect",
  "bootstrap-expect",
  "bootstrap-until",
  "leader-priority",
  "autopilot-stable-time",
  "autopilot-dead-voter-time",
  "autopilot-dead-standby-time",
] as const;

const secretLengthMin = 16;
const secretLengthMax = 4096;

/** Whether the member finds its cluster by name. */
export function isJoining(values: FlagValues): boolean {
  return values.list("join").length > 0 || values.text("discovery-srv") !== "";
}

/** Adds the defaults that let every machine use the same command line. */
export function withJoinDefaults(given: Assignments): Assignments {
  const assignments = new Map(given);
  const values = new FlagValues(assignments);
  if (!isJoining(values)) return given;
  const assume = (name: FlagName, text: string): void => {
    if (!values.has(name)) assignments.set(name, { flag: flagNamed(name), spelling: `--${name}`, text });
  };
  assume("name", hostname());
  if (values.text("peer-secret-file") !== "") assume("listen-peer-urls", "http://0.0.0.0:2380");
  assume("initial-advertise-peer-urls", values.text("listen-peer-urls"));
  assume("advertise-client-urls", values.text("listen-client-urls"));
  return assignments;
}

/** Empty for a member with a static list. @throws DaemonError */
export function readJoining(values: FlagValues, listenPeerUrls: readonly string[]): Joining {
  if (!isJoining(values)) {
    const stray = dependentFlags.find(
      (flag) => values.has(flag) && values.text(flag) !== flagNamed(flag).default,
    );
    if (stray === undefined) return {};
    throw configError(`${values.shown(stray)} needs --join with the names of the other nodes`);
  }
  const domain = values.text("discovery-srv");
  const flag = domain === "" ? "join" : "discovery-srv";
  if (
    values.text("initial-cluster") !== flagNamed("initial-cluster").default &&
    values.text("initial-cluster") !== ""
  )
    throw configError(`${values.shown(flag)} finds the members by itself; remove --initial-cluster`);
  const suffix = values.text("discovery-srv-name");
  const service = [
    "_etcd-server",
    ...(listenPeerUrls.some(isHttps) ? ["ssl"] : []),
    ...(suffix === "" ? [] : [suffix]),
  ];
  const join = [...values.list("join"), ...(domain === "" ? [] : [`${service.join("-")}._tcp.${domain}`])];
  const wrong = join.find((name) => !isNameToJoin(name));
  if (wrong !== undefined)
    throw configError(
      `${values.shown(flag)}: "${wrong}" must be HOST, HOST:PORT or [IPv6]:PORT, without a scheme`,
    );
  const [expect, unasked] = [values.number("expect"), values.number("bootstrap-expect")];
  if (expect !== 0 && unasked !== 0 && expect !== unasked)
    throw configError(
      `${values.shown("expect")} and ${values.shown("bootstrap-expect")} differ; give only one of them`,
    );
  const bootstrapUntil = values.text("bootstrap-until");
  if (bootstrapUntil !== "") {
    if (parseIsoTimeMs(bootstrapUntil) === null) values.reject("bootstrap-until", isoTimeRule);
    if (expect === 0 || unasked !== 0)
      throw configError(`${values.shown("bootstrap-until")} needs --expect, and no --bootstrap-expect`);
  }
  // As in etcd, the records name the members of a new cluster.
  const foundsAll = domain !== "" && !values.has("bootstrap-expect") && !values.has("expect");
  const onlyJoins = values.choice("initial-cluster-state") === "existing";
  return {
    join,
    ...(expect !== 0 && !onlyJoins && { expect }),
    ...(bootstrapUntil !== "" && !onlyJoins && { bootstrapUntil }),
    bootstrapExpect: onlyJoins ? 0 : foundsAll ? "all" : unasked,
    zone: values.text("zone"),
    leaderPriority: values.number("leader-priority"),
    autopilot: {
      stableMs: values.durationMs("autopilot-stable-time"),
      deadVoterMs: values.durationMs("autopilot-dead-voter-time"),
      deadStandbyMs: values.durationMs("autopilot-dead-standby-time"),
    },
  };
}

/** White space around the secret, and a byte order mark, are not part of it. @throws DaemonError */
export function readPeerSecret(
  values: FlagValues,
  listenPeerUrls: readonly string[],
  readFile: ReadFile,
): Pick<ServerSettings, "peerSecret"> {
  const path = secretPath(values, "peer-secret-file");
  if (path === "") return {};
  const shown = values.shown("peer-secret-file");
  if (listenPeerUrls.some(isHttps))
    throw configError(`${shown} replaces peer certificates; remove it, or use http:// in the peer URLs`);
  const remedy = `create it with: openssl rand -hex 32 > FILE, and give every member the same`;
  let peerSecret: string;
  try {
    peerSecret = decodeFileText(readFile(path)).trim();
  } catch (error) {
    const why = readFailureOf(error);
    if (why === "ENOENT" && values.isOn("insecure")) return {};
    throw configError(
      `${shown}: the file cannot be read (${why}); ${remedy}${why === "ENOENT" ? ". To run without a secret, pass --insecure" : ""}`,
    );
  }
  if (peerSecret.length < secretLengthMin || peerSecret.length > secretLengthMax)
    throw configError(
      `${shown}: the secret must have ${secretLengthMin} to ${secretLengthMax} characters; ${remedy}`,
    );
  return { peerSecret };
}
