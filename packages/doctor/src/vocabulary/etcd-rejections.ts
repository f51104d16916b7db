/**
 * The lines in which etcd reports a rejected connection or member: TLS errors, other clusters and removed members.
 */

import { connectionErrorOf } from "@quorate/foundation";
import type { Line } from "../lines/line.ts";
import { failedLookup } from "../problems/etcd-startup.ts";
import { tlsErrorOf } from "../tls-error.ts";
import { errorOf } from "./etcd-problems.ts";
import type { EventParts, Groups, Row } from "./vocabulary.ts";

const self = "local-member-id";

/** zap has the address and the error in fields, capnslog in the message; early releases of 3.2 do not quote the error. */
const rejectedConnection =
  /^rejected connection(?: on \w+ endpoint$|$| from "(?<address>[^"]*)" \((?:error ")?(?<error>.*?)(?:", ServerName |"?\)?$))/;

function textIn({ fields }: Line, name: string): string {
  const value = fields[name];
  return typeof value === "string" ? value : "";
}

function connectionOf(line: Line, { address, error }: Groups): EventParts {
  // Without the port, which differs each time, repeats are counted instead of stored.
  const host = (address ?? textIn(line, "remote-addr")).replace(/:\d+$/, "");
  return {
    peer: host.replace(/^\[(.*)\]$/, "$1"),
    detail: error?.replaceAll('\\"', '"') ?? textIn(line, "error"),
  };
}

/** Only recent versions name the listener. In all of them, only the peer listener compares a caller's address with its SANs. */
function listenerOf(line: Line): string {
  if (line.message.endsWith("client endpoint")) return "client-listener";
  const isPeer =
    line.message.endsWith("peer endpoint") || tlsErrorOf(errorOf(line))?.kind === "name-mismatch";
  return isPeer ? "peer-listener" : "";
}

function hasTlsError(line: Line): boolean {
  return tlsErrorOf(errorOf(line)) !== null;
}

const tlsRows: readonly Row[] = [
  { kind: "tls", pattern: rejectedConnection, when: hasTlsError, derive: connectionOf, problem: listenerOf },
  // TCP health probes, port scans and restarts close a connection before the handshake.
  {
    kind: "routine",
    pattern: rejectedConnection,
    when: (line) =>
      ["closed", "timeout"].includes(
        connectionErrorOf(errorOf(line).replace(/\btls: |, ServerName .*/g, "")),
      ),
  },
  { kind: "symptom", pattern: rejectedConnection, derive: connectionOf },
  // The files are read again at each handshake.
  {
    kind: "tls",
    pattern: /^failed to (?:find (?:peer|client) cert files|create (?:peer|client) certificate)$/,
    fields: { detail: "error" },
    when: hasTlsError,
  },
  // The gateway is a client of its own member.
  {
    kind: "tls",
    pattern: /^Failed to dial \S+: connection error: (?<detail>.*)/,
    when: hasTlsError,
    problem: "client-listener",
  },
  // The path shows that kubeadm manages the certificates. Later versions log their arguments.
  { kind: "started", pattern: /^peerTLS: cert = \/etc\/kubernetes\/pki\// },
];

/** `dialed`: the peer rejected this member's request. `accepted`: this member rejected the peer's. */
function mismatch(direction: "dialed" | "accepted"): NonNullable<Row["derive"]> {
  return (line, { local, remote }) => ({
    detail: `${direction} local=${local ?? textIn(line, "local-member-cluster-id")} remote=${remote ?? textIn(line, "remote-peer-cluster-id")}`,
  });
}

const joinProblems: readonly (readonly [problem: string, error: RegExp])[] = [
  ["already-bootstrapped", /member \w+ has already been bootstrapped/],
  ["member-count", /member count is unequal/],
  ["peer-urls", /error validating peerURLs|unmatched member while checking PeerURLs/],
  ["no-cluster-info", /cannot fetch cluster info from peer urls/],
];

function joinProblemOf(line: Line): string {
  const text = errorOf(line);
  // A URL that does not resolve matches no other.
  if (failedLookup.test(text)) return "";
  return joinProblems.find(([, error]) => error.test(text))?.[0] ?? "";
}

/** The messages with which etcd reports the error that ended its start. */
const startFailed =
  /^(?:failed to start etcd|discovery failed|bootstrap failed|creating \w+ listener failed)$/;

const identityRows: readonly Row[] = [
  {
    kind: "wrong-cluster",
    pattern: /^request cluster ID mismatch(?:$| \(got (?<remote>\w*) want (?<local>\w+))/,
    fields: { self, peer: "remote-peer-server-name" },
    derive: mismatch("accepted"),
  },
  {
    kind: "wrong-cluster",
    pattern:
      /^(?:streaming request|request received was) ignored \(cluster ID mismatch got (?<remote>\w*) want (?<local>\w+)/,
    derive: mismatch("accepted"),
  },
  {
    kind: "wrong-cluster",
    pattern: /^(?:request sent was ignored (?:by remote peer )?due to )?cluster ID mismatch$/,
    fields: { self, peer: "remote-peer-id" },
    derive: mismatch("dialed"),
  },
  {
    kind: "wrong-cluster",
    pattern:
      /^request sent was ignored \(cluster ID mismatch: \w+\[(?<peer>\w+)\]=(?<remote>\w*), local=(?<local>\w+)/,
    derive: mismatch("dialed"),
  },
  // A peer still dials the member that had this address before.
  {
    kind: "symptom",
    pattern: /^ignored streaming request; ID mismatch|^streaming request ignored \(ID mismatch/,
  },
  {
    kind: "failed",
    pattern: startFailed,
    when: (line) => joinProblemOf(line) !== "",
    fields: { detail: "error" },
    problem: joinProblemOf,
  },
  {
    kind: "failed",
    pattern:
      /^(?<detail>member \w+ has already been bootstrapped|error validating peerURLs|cannot fetch cluster info from peer urls)/,
    when: (line) => joinProblemOf(line) !== "",
    problem: joinProblemOf,
  },
  { kind: "failed", pattern: startFailed, when: hasTlsError, fields: { detail: "error" } },
  // Under journald, these have no level that would mark them as fatal.
  {
    kind: "failed",
    pattern: /^(?<detail>(?:tls: |open \S+: |cannot listen on TLS |KeyFile and CertFile ).*)/,
    when: hasTlsError,
  },
];

const removalRows: readonly Row[] = [
  {
    kind: "removed",
    pattern: /^server error$/,
    fields: { detail: "error" },
    when: (line) => errorOf(line).includes("permanently removed"),
  },
  { kind: "removed", pattern: /^(?<detail>the member has been permanently removed from the cluster)/ },
  // A member that stops before it is ready, as a removed one does, ends with this line. The cause is in an earlier one.
  {
    kind: "symptom",
    pattern: /^listener failed$/,
    fields: { detail: "error" },
    when: (line) => errorOf(line).endsWith("server is stopping"),
  },
  // The line that follows an exit as removed; it counts only where an excerpt begins with it.
  { kind: "removed", pattern: /^(?:the )?(?<detail>data-dir used by this member must be removed)/ },
  {
    kind: "removed",
    pattern: /^rejected stream from remote peer because it was removed$/,
    fields: { self, peer: "remote-peer-id-from" },
  },
  {
    kind: "removed",
    pattern: /^rejected Raft message from removed member$/,
    fields: { self, peer: "removed-member-id" },
  },
  { kind: "removed", pattern: /^rejected the stream from peer (?<peer>[0-9a-f]+) since it was removed/ },
  { kind: "removed", pattern: /^reject message from removed member (?<peer>[0-9a-f]+)/ },
];

/** In the order in which they are tried, before all other rows. */
export const etcdRejectionRows: readonly Row[] = [...tlsRows, ...identityRows, ...removalRows];
