/**
 * Extracts the writer's identity and other members' names from log lines.
 */

import type { Line } from "../lines/line.ts";
import { ownText } from "../own-text.ts";

/** The writer's identity according to one line. Unknown fields are empty. */
export type Identity = {
  readonly id: string;
  readonly name: string;
  readonly clusterId: string;
  readonly version: string;
  /** Whether a process writes this line when it starts, before it knows its ID. */
  readonly isBanner: boolean;
};

const hex = "[0-9a-f]{1,16}";
/** Messages of capnslog and of the raft library. */
const messages = new RegExp(
  [
    `^(?:raft\\.node: |newRaft )?(?<id>${hex}) (?:became |is starting a new|\\[(?:term|logterm|peers|commit|quorum)|(?:has )?received |switched to conf|(?:elected|changed|lost) leader|no leader at)`,
    `^(?:re)?starting member (?<id>${hex}) in cluster (?<clusterId>${hex})`,
    `^published \\{Name:(?<name>\\S+) .* to cluster (?<clusterId>${hex})`,
    "^(?<banner>name) = (?<name>\\S+)$",
    "^(?<banner>etcd Version): (?<version>\\S+)",
    "^(?<banner>Running: ?$|starting an etcd server$|recognized and used environment variable)",
  ].join("|"),
);

function textOf(value: unknown): string {
  return typeof value === "string" && value.length <= 256 ? value : "";
}

/** Reads a line's identity. `self` is the writer's ID according to the vocabulary. */
export function identityOf(
  { product, node, message, fields }: Line,
  self: string,
  isStart: boolean,
): Identity {
  if (product === "quorate") {
    return {
      id: textOf(fields["memberId"]),
      name: node,
      clusterId: fields["event"] === "identity" ? textOf(fields["clusterId"]) : "",
      version: isStart ? textOf(fields["quorate"]) : "",
      isBanner: isStart,
    };
  }
  const groups = messages.exec(message)?.groups;
  const attributes = textOf(fields["local-member-attributes"]);
  const isNamed = message === "starting an etcd server";
  const id = textOf(fields["local-member-id"]) || (groups?.["id"] ?? self);
  const clusterId =
    textOf(fields["local-member-cluster-id"] ?? fields["cluster-id"]) || (groups?.["clusterId"] ?? "");
  return {
    // etcd logs 0 before it has read its ID. A truncated line may have lost the end of one.
    id: id === "0" || !/^\w+$/.test(id) ? "" : id,
    name: isNamed
      ? textOf(fields["name"])
      : (groups?.["name"] ?? /^\{Name:(\S+) /.exec(attributes)?.[1] ?? ""),
    clusterId: clusterId === "0" ? "" : clusterId,
    version: textOf(fields["etcd-version"] ?? fields["local-server-version"]) || (groups?.["version"] ?? ""),
    isBanner: groups?.["banner"] !== undefined,
  };
}

const entriesMax = 4096;
const urlOfMember = /^added member (\w+) \[([^\s\]]+)|^(?:initial cluster) = (.*)$/;

/** The names of etcd members whose logs may be missing: `--initial-cluster` maps names to URLs, and other lines map IDs to URLs. */
export class PeerNames {
  private readonly namesByUrl = new Map<string, string>();
  private readonly urlsById = new Map<string, string>();

  /** Records the names in a line. */
  learn({ message, fields }: Line): void {
    const [, addedId, addedUrl, list] = urlOfMember.exec(message) ?? [];
    const cluster = list ?? fields["initial-cluster"];
    if (typeof cluster === "string") {
      for (const entry of cluster.split(",")) {
        const [name, url] = entry.split("=");
        if (name !== "default") remember(this.namesByUrl, url, name);
      }
    }
    const urls =
      fields["added-peer-peer-urls"] ?? fields["recovered-remote-peer-urls"] ?? fields["remote-peer-urls"];
    const id = fields["added-peer-id"] ?? fields["recovered-remote-peer-id"] ?? fields["remote-peer-id"];
    remember(this.urlsById, addedId ?? id, addedUrl ?? (Array.isArray(urls) ? urls[0] : undefined));
  }

  /** Names by ID, the ID that appeared first coming first. */
  names(): ReadonlyMap<string, string> {
    const names = new Map<string, string>();
    for (const [id, url] of this.urlsById) {
      const name = this.namesByUrl.get(url);
      if (name !== undefined) names.set(id, name);
    }
    return names;
  }
}

function remember(map: Map<string, string>, key: unknown, value: unknown): void {
  if (textOf(key) === "" || textOf(value) === "" || map.get(textOf(key)) === value) return;
  if (map.size < entriesMax) map.set(ownText(textOf(key)), ownText(textOf(value)));
}
