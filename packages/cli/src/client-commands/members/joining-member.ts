/**
 * A member that is added: its name, its peer URLs, and the command that starts it.
 */

import { normalizeUrl } from "@quorate/daemon/config";
import { shellWord } from "@quorate/foundation";
import { badArguments, CommandFailure, clientExitCode } from "../command-failure.ts";

/** A member of a list; the ID is in hex. */
export type ListedMember = {
  readonly id: string;
  readonly name: string;
  readonly peerURLs: readonly string[];
};

/** A member that was added and has not started, with its cluster. */
export type JoiningMember = {
  readonly id: string;
  readonly name: string;
  /** All members, this one included. */
  readonly members: readonly ListedMember[];
  /** In hex. */
  readonly clusterId: string;
};

/** What `quorate serve --name` accepts. */
const validName = /^[^=,\s]+$/;

/**
 * The value of `--initial-cluster`. A joining member uses only the addresses in it, so another member whose name cannot
 * be used there (it has not started, or has the same name) is listed under its ID.
 */
export function initialCluster(joining: JoiningMember): string {
  const pairs = joining.members.flatMap(({ id, name, peerURLs }) => {
    const other = validName.test(name) && name !== joining.name ? name : id;
    return peerURLs.map((url) => `${id === joining.id ? joining.name : other}=${url}`);
  });
  return pairs.join(",");
}

/**
 * The command that starts the member, with an introduction. It names the cluster by its ID: no response carries the token, and a
 * member that was restored or restarted without its token does not know it either.
 */
export function startHint(joining: JoiningMember): string {
  // As the cluster lists them: whether they are https is the cluster's setting.
  const urls = joining.members.find(({ id }) => id === joining.id)?.peerURLs ?? [];
  const flags = [
    `--name ${shellWord(joining.name)}`,
    `--initial-cluster ${shellWord(initialCluster(joining))}`,
    "--initial-cluster-state existing",
    `--initial-cluster-id ${joining.clusterId}`,
    `--listen-peer-urls ${shellWord(listenUrl(urls))}`,
    `--initial-advertise-peer-urls ${shellWord(urls.join(","))}`,
  ];
  const notes = [
    "Add the flags that the other members have for client TLS, authentication, encryption, timing and a peer secret.",
  ];
  if (urls.some((url) => url.startsWith("https:"))) {
    flags.push('--peer-cert-file "$PEER_CERT" --peer-key-file "$PEER_KEY" --peer-trusted-ca-file "$PEER_CA"');
    notes.unshift(
      "The members use TLS. Set PEER_CERT, PEER_KEY and PEER_CA to this member's files, or add --peer-auto-tls if the others have it.",
    );
  }
  const clients = "with its --data-dir, --listen-client-urls and --advertise-client-urls";
  return `\nStart the new member, ${clients}:\n  quorate serve ${flags.join(" ")}\n${notes.join("\n")}\n`;
}

/** A member listens for peers at one address: all interfaces, if its URLs differ in the host only. */
function listenUrl([first = "", ...others]: readonly string[]): string {
  const port = first.slice(first.lastIndexOf(":"));
  if (others.length === 0 || !others.every((url) => url.endsWith(port))) return first;
  const host = [first, ...others].some((url) => url.includes("[")) ? "[::]" : "0.0.0.0";
  return `${first.slice(0, first.indexOf("//"))}//${host}${port}`;
}

/** Rejects a name under which no member can start. @throws CommandFailure */
export function checkMemberName(name: string): void {
  if (validName.test(name)) return;
  throw badArguments(
    `bad member name "${name}": it needs at least one character, and no "=", comma or space`,
  );
}

/** The value of `--peer-urls`, written as `quorate serve` will write it. @throws CommandFailure */
export function readPeerUrls(list: string): string[] {
  if (list === "") throw badArguments("member peer urls not provided; give --peer-urls http://host:port");
  return list.split(",").map((text) => {
    const url = normalizeUrl(text);
    if ("url" in url) return url.url;
    throw new CommandFailure(clientExitCode.failure, `--peer-urls "${text}" ${url.wrong}`);
  });
}
