/**
 * The lines in which etcd reports a failure, an alarm or another known problem.
 */

import type { Line } from "../lines/line.ts";
import { anyOf } from "../patterns.ts";
import { problemIn } from "../problems/catalogue.ts";
import { machineProblems } from "../problems/machine.ts";
import type { EventParts, Row } from "./vocabulary.ts";

/** A field of a line as text; empty if it is missing. */
export function fieldOf({ fields }: Line, name: string): string {
  const value = fields[name];
  return typeof value === "string" || typeof value === "number" ? String(value) : "";
}

/** The message of a line, followed by the field that holds its error. */
export function errorOf(line: Line): string {
  const error = fieldOf(line, "error") || fieldOf(line, "panic") || fieldOf(line, "environment-variable");
  return error === "" ? line.message : `${line.message}: ${error}`;
}

function withError(line: Line): EventParts {
  return { detail: errorOf(line) };
}

/** For an error that is otherwise harmless or about a peer: the problem of the member's own machine that the error states, if any. */
export function localProblemOf(line: Line): string {
  return errorOf(line).includes("too many open files") ? "open-files" : "";
}

/** A message that states a problem without ending the process. */
function stating(problem: string, pattern: RegExp): Row {
  return { kind: "problem", problem, pattern, derive: withError };
}

/** Alarms give member IDs in decimal. */
function alarmOf(_line: Line, { id = "0" }: Readonly<Record<string, string | undefined>>): EventParts {
  return { peer: id === "0" ? "" : BigInt(id).toString(16) };
}

/** `detail` is the hash of `peer`, where the line has it. */
const hashRows: readonly Row[] = [
  {
    kind: "hashes-differ",
    pattern: /^found different hash values? from remote peer/,
    fields: { self: "local-member-id", peer: "remote-peer-id", detail: "remote-peer-hash" },
  },
  {
    kind: "hashes-differ",
    pattern:
      /^(?:same compact revision then hashes must match|failed compaction hash check|(?:compact )?revision from follower must be less)/,
    fields: { peer: "follower-peer-id", detail: "follower-hash" },
  },
  {
    kind: "hashes-differ",
    pattern: /^(?<self>[0-9a-f]+)'s hash \d+ != (?<peer>[0-9a-f]+)'s hash (?<detail>\d+)/,
  },
  {
    kind: "hashes-differ",
    pattern: /^hash (?<detail>\d+) at revision \d+ from member (?<peer>[0-9a-f]+), expected/,
  },
  {
    kind: "hashes-differ",
    pattern: /^(?:compact )?revision \d+ from member (?<peer>[0-9a-f]+), expected at most/,
  },
  {
    kind: "hashes-differ",
    problem: "outvoted",
    pattern: /^Detected compaction hash mismatch$/,
    when: (line) => line.fields["quorum-exist"] === true && /^[0-9a-f]+$/.test(fieldOf(line, "peer-ids")),
    fields: { peer: "peer-ids" },
  },
  {
    kind: "hashes-differ",
    pattern: /^(?:Detected compaction hash mismatch|found hash mismatch|mismatched hashes \d)/,
  },
];

/** Rows for particular messages. */
export const etcdProblemRows: readonly Row[] = [
  { kind: "alarm", pattern: /^alarm raised$/, fields: { detail: "alarm", peer: "from" } },
  { kind: "alarm", pattern: /^alarm (?<detail>NOSPACE|CORRUPT) raised by peer (?<peer>[0-9a-f]+)/ },
  {
    kind: "alarm",
    pattern:
      /^(?:alarm raised|Errors present on etcd cluster:|\/health error due to an alarm) .{0,80}?(?:[mM]emberID:(?<id>\d{1,20}) )?[aA]larm:(?<detail>NOSPACE|CORRUPT)/,
    derive: alarmOf,
  },
  {
    kind: "alarm",
    pattern: /^serving \/health false due to an alarm$/,
    derive: (line) => ({ detail: fieldOf(line, "alarm").includes("CORRUPT") ? "CORRUPT" : "NOSPACE" }),
  },
  { kind: "alarm-cleared", pattern: /^alarm disarmed$/, fields: { detail: "alarm" } },
  { kind: "alarm-cleared", pattern: /^alarm disarmed .{0,80}(?<detail>NOSPACE|CORRUPT)/ },
  ...hashRows,
  stating("address-not-listed", /this server is (?:a )?not a member of the etcd cluster/),
  {
    ...stating(
      "http-proxy",
      /^(?:retrying of unary invoker failed|(?:\[core\] )?.{0,60}grpc: addrConn\.createTransport failed)/,
    ),
    when: (line) => errorOf(line).includes("failed to do connect handshake"),
  },
  stating("wal-repaired", /^repaired WAL/),
  stating("database-locked", /^(?:another etcd process is |db file is flocked by another process)/),
  stating("open-files", /^(?:http: )?Accept error: .*too many open files/),
  stating("files-nearly-exhausted", /^80% of (?:the )?file descriptor/),
  {
    ...stating("foreign-token", /^failed to parse (?:a JWT|jwt) token/),
    when: (line) => /verification error|signature is invalid/.test(errorOf(line)),
  },
  stating("invalid-token", /^(?:invalid (?:auth|JWT|jwt) token|failed to parse (?:a JWT|jwt) token)/),
  stating("wrong-password", /^invalid authentication (?:was requested|request to user)/),
  stating(
    "reconfiguration-rejected",
    /^(?:rejecting member (?:add|remove|promote)|Reject (?:add|remove|promote) member|(?:not enough started members|not healthy for reconfigure|reconfigure breaks active quorum), rejecting)/,
  ),
  // Raft keeps sending to a peer that is down.
  {
    kind: "unreachable",
    pattern: /^dropped (?:internal )?Raft message since sending buffer/,
    fields: { self: "local-member-id", peer: "remote-peer-id" },
    when: ({ fields }) => fields["remote-peer-active"] === false,
  },
  stating("send-buffer-full", /^dropped (?:internal |Raft |Msg).{0,100}sending buffer is full/),
  stating("receive-buffer-full", /^dropped (?:internal |Raft |Msg).{0,100}receiving buffer is full/),
  {
    kind: "failed",
    problem: "out-of-memory",
    pattern: /^(?:Memory cgroup o|O)ut of memory: Kill/,
    derive: withError,
  },
];

/** Messages after which the process exits, although their level is lower or was lost. */
const exits = anyOf([
  /^(?:panic|fatal error): |^unexpected fault address/,
  /^(?:failed to start(?: etcd)?|discovery failed|listener failed|bootstrap failed|creating peer listener failed)$/,
  /^(?:error verifying flags|failed to verify flags|advertise client URLs are not set)/,
  /^(?:flag provided but not defined|flag needs an argument|invalid (?:boolean )?value ".*" for )/,
  /^(?:etcd on unsupported platform|Refusing to run etcd)/,
  /^(?:failed to bootstrap; discovery token|member (?:has been|with duplicated name has already been) registered)/,
  /^(?:discovery token \S+ was used, but failed|member .{0,200}registered with discovery service token)/,
  /^(?:cannot (?:access|write to) (?:data|member|WAL) directory|error listing data dir|create snapshot directory error)/,
  /^(?:(?:create|open|read) wal error|raft save .{0,30}error|save snapshot error|failed to purge \w+ )/,
  /^failed to (?:raft save|save) (?:state and entries|Raft (?:snapshot|hard state))/,
  /^cannot (?:open database at|commit tx|begin tx)|^listen (?:tcp|unix)\d? |^open \S+: permission denied/,
]);

function fatalProblemOf(line: Line): string {
  const stated = problemIn(errorOf(line), true);
  if (stated !== "") return stated;
  if (!line.message.startsWith("panic: runtime error")) return "";
  const stack = fieldOf(line, "stacktrace");
  if (stack.includes("bolt.(*")) return "database-fault";
  return stack.includes("wal.(*decoder)") ? "wal-fault" : "";
}

function statedProblemOf(line: Line): string {
  // capnslog quotes a client's request before the error, and `/health` has fields of its own.
  const error = errorOf(line).split("err is ").at(-1) ?? "";
  return problemIn(`${error}${fieldOf(line, "output")}${fieldOf(line, "reason")}`, false);
}

/**
 * The problem that a line without a level states in etcd's own words. An error of the operating system does not count,
 * because any program may have written it.
 */
function bareProblemOf(line: Line): string {
  const problem = line.format === "unknown" ? problemIn(line.message, true) : "";
  return Object.hasOwn(machineProblems, problem) ? "" : problem;
}

/** Rows for any message, which classify its error text. */
export const etcdFailureRows: readonly Row[] = [
  { kind: "failed", pattern: exits, problem: fatalProblemOf, derive: withError },
  {
    kind: "failed",
    pattern: /^/,
    when: ({ level }) => level === "fatal",
    problem: fatalProblemOf,
    derive: withError,
  },
  {
    kind: "problem",
    pattern: /^/,
    when: (line) => (line.level === "warning" || line.level === "error") && statedProblemOf(line) !== "",
    problem: statedProblemOf,
    derive: withError,
  },
  {
    kind: "problem",
    pattern: /^/,
    when: (line) => bareProblemOf(line) !== "",
    problem: bareProblemOf,
    derive: withError,
  },
];
