/**
 * The rule about TLS. A failed handshake has two parties: the owner of a certificate, and the verifier that rejects it. Either
 * can be at fault, and a listener knows the other party only by its address, so the rule combines the reports of both.
 */

import { looksLikeLoopback } from "@quorate/foundation";
import type { LogEvent } from "../event.ts";
import { type Confidence, type LogFinding, listOf, makeFinding, maxOf, minOf } from "../finding.ts";
import type { History } from "../history/history.ts";
import {
  type TlsAdvice,
  type TlsContext,
  type TlsError,
  type TlsErrorKind,
  tlsAdviceOf,
  tlsErrorOf,
} from "../tls-error.ts";

/** A report of a TLS error. */
type Failure = TlsError & {
  readonly event: LogEvent;
  /** The member whose certificate or setting is rejected; empty if only `address` is known. */
  readonly owner: string;
  /** The member that rejects it; empty if unknown. */
  readonly verifier: string;
  readonly address: string;
  /** etcd 3.4 and earlier do not log which listener rejected a connection. */
  readonly listener: "peer" | "client" | "unknown";
};

/** Errors that a wrong CA file, clock or setting of the verifier causes as well as a wrong certificate does. */
const twoSided: ReadonlySet<TlsErrorKind> = new Set([
  "unknown-ca",
  "not-yet-valid",
  "out-of-validity",
  "not-allowed",
  "rejected",
]);

/** Errors that can affect only the connections in one direction. */
const oneWay: ReadonlySet<TlsErrorKind> = new Set([
  "name-mismatch",
  "key-usage",
  "no-certificate",
  "plaintext",
  "rejected",
]);

/** Errors in a member's own files, which involve no other party. */
const ofOwnFiles: ReadonlySet<TlsErrorKind> = new Set(["key-mismatch", "unreadable", "stale-crl"]);

/** Reports that are no further apart than this can describe the same handshakes. */
const nearMs = 60_000;
/** With a one-way failure, the other direction connects within this time. */
const connectMs = 2000;
const probeMs = 5000;
const namesShownMax = 3;

/** Certificates and TLS settings that keep members or clients from connecting. */
export function tlsFailures(history: History): readonly (LogFinding | null)[] {
  const hosts = membersByHost(history);
  const failures = withGatewayReasons(
    history
      .of("tls", "unheard", "unreachable", "refused", "failed")
      .flatMap((event) => failureOf(event, hosts)),
  );
  const [clients, others] = split(failures, ({ listener }) => listener === "client");
  const suspect = suspectVerifier(history, others);
  const [ofVerifier, rest] = split(others, (failure) => suspect?.explains(failure) === true);
  return [
    ...(suspect === null ? [] : [verifierFinding(history, suspect, ofVerifier)]),
    ...groupsOf(rest).map((group) => ownerFinding(history, group)),
    ...Array.from(Map.groupBy(clients, ({ kind, owner }) => `${kind} ${owner === ""}`).values(), (group) =>
      ownerFinding(history, group),
    ),
  ];
}

/** Whether a process exited because of its certificates. */
export function isOfCertificate({ kind, detail }: LogEvent): boolean {
  return kind === "failed" && tlsErrorOf(detail) !== null;
}

/** The members that have a host to themselves, by the peer URLs of their additions. */
function membersByHost(history: History): ReadonlyMap<string, string> {
  const hosts = new Map<string, string>();
  for (const { peer, detail } of history.of("member-added")) {
    for (const [url] of detail.matchAll(/https?:\/\/[^\s",]+/g)) {
      const host = hostOf(url);
      if (!looksLikeLoopback(host)) hosts.set(host, (hosts.get(host) ?? peer) === peer ? peer : "");
    }
  }
  return hosts;
}

function failureOf(event: LogEvent, hosts: ReadonlyMap<string, string>): readonly Failure[] {
  const { kind, member, peer, detail, problem } = event;
  const error = tlsErrorOf(detail);
  if (error === null) return [];
  const address = hostOf(peer);
  const isLink = kind !== "tls" && kind !== "failed";
  // Quorate passes on the verifier's reason, which reads like an error about the other side. Where the vocabulary
  // cannot mark it, it shows in the missing `[subject]`, which a member appends to the errors that it finds itself.
  const isPassedOn =
    detail.startsWith("own certificate") ||
    (kind === "unheard" &&
      /^(?:its certificate|the certificate's|it (?:shows|presented) no)[^[]*$/.test(detail));
  const isOwn = error.side === "local" || isPassedOn || (peer === "" && !isLink);
  const listener =
    problem === "client-listener"
      ? "client"
      : problem === "peer-listener" || isLink || (peer !== "" && address === "")
        ? "peer"
        : "unknown";
  // Clients run on the members' hosts too.
  const host = listener === "peer" ? (hosts.get(address) ?? "") : "";
  const other = address === "" ? peer : host === member ? "" : host;
  const parties = isOwn
    ? { owner: member, verifier: ofOwnFiles.has(error.kind) ? "" : other }
    : { owner: other, verifier: member };
  return [{ ...error, ...parties, event, address, listener }];
}

/** etcd's gateway is a client of its own member, so the same log has the reason for which it was rejected. */
function withGatewayReasons(failures: readonly Failure[]): readonly Failure[] {
  const reasons = new Map(
    failures
      .filter(
        ({ kind, address }) => looksLikeLoopback(address) && (kind === "key-usage" || kind === "unknown-ca"),
      )
      .map((failure) => [failure.event.member, failure]),
  );
  return failures.map((failure) => {
    const { event, kind, listener } = failure;
    const isOfGateway = kind === "rejected" && listener === "client" && event.peer === "";
    return isOfGateway ? { ...(reasons.get(event.member) ?? failure), event } : failure;
  });
}

/** The host of a URL or an IP address; empty for a member's name or ID. */
function hostOf(peer: string): string {
  const text = peer.replace(/^https?:\/\/([^/]*).*/, "$1");
  const [, host = text] = /^\[(.*)\]:\d+$/.exec(text) ?? /^([^:]+):\d+$/.exec(text) ?? [];
  return host !== peer || /^\d+(?:\.\d+){3}$|:/.test(host) ? host : "";
}

type Suspect = {
  readonly name: string;
  readonly owners: readonly string[];
  readonly explains: (failure: Failure) => boolean;
};

/**
 * The member that rejects good certificates. It is the only verifier that complains, no member rejects its own
 * certificate, and it rejects either several members or one that another member has just accepted.
 */
function suspectVerifier(history: History, failures: readonly Failure[]): Suspect | null {
  const links = failures.filter(({ owner, verifier }) => owner !== "" && verifier !== "");
  const [first] = links;
  if (first === undefined) return null;
  const name = commonParty(links) ?? first.verifier;
  const [rejects, others] = split(links, ({ verifier }) => verifier === name);
  // A member with a CA of its own rejects the others and is rejected by them.
  if (others.some(({ owner }) => owner !== name)) return null;
  if (rejects.length === 0 || rejects.some(({ kind }) => !twoSided.has(kind))) return null;
  if (others.length > 0 && mainKind(links) !== "unknown-ca") return null;
  const owners = namesOf(rejects, ({ owner }) => owner);
  const sinceMs = minOf(rejects, ({ event }) => event.atMs) - nearMs;
  const isAccepted = owners.some((owner) =>
    history
      .by(owner)
      .some(
        ({ kind, peer, atMs }) =>
          (kind === "heard" || kind === "follows") && peer !== name && peer !== owner && atMs >= sinceMs,
      ),
  );
  // Certificates that were issued together expire together.
  const isSeveral = owners.length > 1 && mainKind(rejects) !== "out-of-validity";
  const isBlamedElsewhere = failures.some(
    ({ owner, verifier, listener }) =>
      owner === "" && verifier !== name && listener === "peer" && others.length === 0,
  );
  if (!(isSeveral || isAccepted) || isBlamedElsewhere) return null;
  const parties = new Set([name, ...owners]);
  return {
    name,
    owners,
    explains: ({ kind, owner, verifier }) =>
      twoSided.has(kind) && parties.has(owner === "" ? verifier : owner),
  };
}

/** The only member that takes part in every failed link; null if there is none, or only one link. */
function commonParty(links: readonly Failure[]): string | null {
  const [only, second] = [links[0]?.owner, links[0]?.verifier].filter((name) =>
    links.every(({ owner, verifier }) => owner === name || verifier === name),
  );
  return second === undefined ? (only ?? null) : null;
}

/** One group for each kind of error. A report that lacks the reason or the owner joins the reports that have it. */
function groupsOf(failures: readonly Failure[]): readonly (readonly Failure[])[] {
  const [named, unnamed] = split(failures, ({ owner }) => owner !== "");
  const byOwner = Map.groupBy(named, ({ owner }) => owner);
  const [fromPeers] = split(unnamed, ({ listener }) => listener === "peer");
  const reasons = Map.groupBy(fromPeers.length > 0 ? fromPeers : unnamed, ({ verifier }) => verifier);
  const groups = new Map<TlsErrorKind, Failure[]>();
  const add = (kind: TlsErrorKind, failure: Failure): void => {
    const group = groups.get(kind) ?? [];
    group.push(failure);
    groups.set(kind, group);
  };
  for (const [owner, own] of byOwner) {
    let main = mainKind(own);
    if (isVague(main) && byOwner.size === 1) {
      const isNear = nearTo(own);
      const told = [...reasons].flatMap(([verifier, all]) => (verifier === owner ? [] : all.filter(isNear)));
      main = mainKind([...own, ...told.filter(({ kind }) => kind !== "plaintext" && kind !== "protocol")]);
    }
    for (const failure of own) add(isVague(failure.kind) ? main : failure.kind, failure);
  }
  const [joining, apart] = split(unnamed, ({ kind }) => groups.has(kind));
  for (const failure of joining) add(failure.kind, failure);
  const all = [...groups, ...Map.groupBy(apart, ({ kind }) => kind)];
  return all
    .sort(([one], [other]) => Number(isVague(one)) - Number(isVague(other)))
    .map(([, group]) => group);
}

function nearTo(failures: readonly Failure[]): (failure: Failure) => boolean {
  const fromMs = minOf(failures, ({ event }) => event.atMs) - nearMs;
  const toMs = maxOf(failures, lastMsOf) + nearMs;
  return (failure) => failure.event.atMs <= toMs && lastMsOf(failure) >= fromMs;
}

function isVague(kind: TlsErrorKind): boolean {
  return kind === "rejected" || kind === "out-of-validity";
}

/** The most specific kind, and of those the most frequent. */
function mainKind(failures: readonly Failure[]): TlsErrorKind {
  const rank = (kind: TlsErrorKind): number => (kind === "rejected" ? 0 : isVague(kind) ? 1 : 2);
  const kinds = [...Map.groupBy(failures, ({ kind }) => kind)];
  kinds.sort(([one, ones], [other, others]) => rank(other) - rank(one) || others.length - ones.length);
  return kinds[0]?.[0] ?? "rejected";
}

function ownerFinding(history: History, failures: readonly Failure[]): LogFinding | null {
  const kind = mainKind(failures);
  const members = namesOf(failures, ({ owner }) => owner);
  const addresses = namesOf(failures, ({ address }) => address);
  const listeners = new Set(failures.map(({ listener }) => listener));
  const listener = listeners.has("peer") ? "peer" : listeners.has("client") ? "client" : "unknown";
  const isNamed = members.length > 0;
  const caller = { peer: "the peer", client: "the client", unknown: "the client or peer" }[listener];
  const advice = tlsAdviceOf(
    { kind, date: failures.find(({ date }) => date !== "")?.date ?? "" },
    {
      owner: isNamed
        ? `${members.length > 1 ? "each of " : ""}${shortList(members)}`
        : addresses.length > 0
          ? `${caller} at ${shortList(addresses)}`
          : "a peer",
      role: roleOf(listener, isNamed),
      product: history.product,
      isKubeadm: isKubeadm(history),
    },
  );
  const verifiers = namesOf(failures, ({ verifier }) => verifier);
  const isFatal = failures.some(({ event }) => event.kind === "failed");
  // A member that cannot reload its files keeps using the old ones.
  const isReload =
    failures.every(({ event }) => event.kind === "tls" && event.peer === "") && history.product === "quorate";
  const isOneSided = twoSided.has(kind) && verifiers.length < 2;
  const isByClients = listener !== "peer" && isNamed && !isFatal && !isReload && !ofOwnFiles.has(kind);
  const notes = [
    ...(listener === "client" && !isFatal && !isReload
      ? ["This concerns client connections, not those between members"]
      : []),
    ...(kind === "key-usage" &&
    listener !== "peer" &&
    addresses.some(looksLikeLoopback) &&
    history.product === "etcd"
      ? ["etcd's gateway connects to its own member with --cert-file, which therefore needs clientAuth too"]
      : []),
  ];
  return finish(history, failures, {
    ...advice,
    title:
      isByClients && addresses.length > 0
        ? `${advice.title} (reported by ${caller} at ${shortList(addresses)})`
        : advice.title,
    cause: [advice.cause, ...notes].join(". "),
    members,
    isCritical: isFatal || (listener === "peer" && !isReload),
    confidence: isOneSided || kind === "rejected" || (listener === "unknown" && !isNamed) ? "medium" : "high",
  });
}

function roleOf(listener: Failure["listener"], isMember: boolean): TlsContext["role"] {
  if (listener === "peer") return "peer";
  if (listener === "unknown") return isMember ? "member" : "client";
  return isMember ? "server" : "client";
}

function verifierFinding(
  history: History,
  { name, owners }: Suspect,
  failures: readonly Failure[],
): LogFinding | null {
  const kind = mainKind(failures);
  const theirs = `the certificate${owners.length > 1 ? "s" : ""} of ${shortList(owners)}`;
  const isMutual = failures.some(({ owner }) => owner === name);
  const ca = `openssl x509 -noout -subject -fingerprint -in CA_FILE   # compare the --peer-trusted-ca-file of ${name} with the others'`;
  const reload =
    history.product === "etcd" ? `, then restart ${name}: etcd reads the CA file only at startup` : "";
  const clock = `date -u   # on ${name} and on another member`;
  const advice: TlsAdvice =
    kind === "unknown-ca"
      ? {
          title: `${name} rejects ${theirs} as signed by an unknown CA`,
          cause: isMutual
            ? `${name} has a certificate and a CA file from another CA than the other members`
            : `the CA file of ${name} probably lacks the CA that issued the other members' certificates`,
          remedy: [
            ca,
            `give ${name} the cluster's CA file${isMutual ? " and a certificate from that CA" : ""}${reload}`,
          ],
        }
      : kind === "not-allowed"
        ? {
            title: `${name} rejects ${theirs}: the name is not allowed`,
            cause: `--peer-cert-allowed-cn or --peer-cert-allowed-hostname of ${name} probably lacks the other members' names`,
            remedy: [
              "openssl x509 -noout -subject -ext subjectAltName -in FILE   # a rejected certificate",
              `correct the list, and restart ${name}`,
            ],
          }
        : kind === "rejected"
          ? {
              title: `${name} rejects ${theirs}, which another member accepts`,
              cause: `the CA file, the list of allowed names or the clock of ${name} probably differs from the others'`,
              remedy: [`read the log of ${name}, which has the reason`, ca, clock],
            }
          : {
              title: `${name} rejects ${theirs} as ${kind === "not-yet-valid" ? "" : "expired or "}not yet valid`,
              cause: `the clock of ${name} is probably wrong; otherwise the validity period of the certificates is`,
              remedy: [clock, "openssl x509 -noout -subject -dates -in FILE   # a rejected certificate"],
            };
  const reporters = namesOf(failures, ({ event }) => event.member);
  return finish(history, failures, {
    ...advice,
    members: [name],
    isCritical: true,
    confidence: reporters.length > 2 ? "high" : "medium",
  });
}

type Verdict = TlsAdvice & {
  readonly members: readonly string[];
  readonly isCritical: boolean;
  readonly confidence: Confidence;
};

function finish(
  history: History,
  failures: readonly Failure[],
  { isCritical, ...verdict }: Verdict,
): LogFinding | null {
  const isOver = hasRecovered(history, verdict.members, failures);
  return makeFinding("certificate", {
    ...verdict,
    severity: isCritical && !isOver ? "critical" : "warning",
    title: isOver ? `${verdict.title} (resolved: it connected afterwards)` : verdict.title,
    evidence: failures.map(({ event }) => event),
    ...(isCritical && !isOver ? { toMs: history.toMs } : {}),
  });
}

/** Whether each of the members was in contact with another one after the last error. */
function hasRecovered(history: History, members: readonly string[], failures: readonly Failure[]): boolean {
  if (members.length === 0 || failures.every(({ listener }) => listener === "client")) return false;
  const isOneWay = oneWay.has(mainKind(failures));
  const afterMs = Math.max(
    maxOf(failures, (failure) => lastMsOf(failure) - lagMs(failure)),
    minOf(failures, (failure) => failure.event.atMs - lagMs(failure)) + (isOneWay ? connectMs : 0),
  );
  // Quorate logs few of the repeats, and logs contact with a member as soon as one direction works.
  const contacts =
    isOneWay && history.product === "quorate" ? history.of("follows") : history.of("heard", "follows");
  const connected = new Set(
    contacts.flatMap(({ member, peer, atMs }) => (atMs > afterMs && member !== peer ? [member, peer] : [])),
  );
  return members.every((name) => connected.has(name));
}

/** etcd's prober repeats its last error for some seconds after the peer is back. */
function lagMs({ event }: Failure): number {
  return event.kind === "unreachable" ? probeMs : 0;
}

function lastMsOf({ event }: Failure): number {
  return event.atMs + event.repeatsForMs;
}

/** kubeadm keeps etcd's certificates in one directory, which errors and the start line show. */
function isKubeadm(history: History): boolean {
  return (
    history.product === "etcd" &&
    history.of("started", "tls", "failed").some(({ text }) => text.includes("/etc/kubernetes/pki/"))
  );
}

function namesOf(failures: readonly Failure[], nameOf: (failure: Failure) => string): readonly string[] {
  return [...new Set(failures.map(nameOf))].filter((name) => name !== "").sort();
}

function shortList(names: readonly string[]): string {
  if (names.length <= namesShownMax) return listOf(names);
  return listOf([...names.slice(0, namesShownMax), `${names.length - namesShownMax} more`]);
}

/** The items that pass a test, and those that fail it. */
function split<Item>(items: readonly Item[], passes: (item: Item) => boolean): readonly [Item[], Item[]] {
  const groups = Map.groupBy(items, passes);
  return [groups.get(true) ?? [], groups.get(false) ?? []];
}
