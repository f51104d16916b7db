/**
 * The flags of `snapshot restore`: etcdctl's, and etcdutl's since 3.6. They are separate so that the help does not load
 * the store.
 */

import { integer, text, toggle } from "../flags.ts";

const localUrl = "http://localhost:2380";

export const restoreFlags = {
  "data-dir": text("dir", "data directory of the new member (default: its name with the suffix .etcd)"),
  "wal-dir": text("dir", "WAL directory, if the member will be started with --wal-dir"),
  name: text("name", "name of the new member", { initial: "default" }),
  "initial-cluster": text("members", "all members of the new cluster, as name=url,…", {
    initial: `default=${localUrl}`,
  }),
  "initial-cluster-token": text("token", "token of the new cluster", { initial: "etcd-cluster" }),
  "initial-advertise-peer-urls": text("urls", "peer URLs of the new member", { initial: localUrl }),
  "skip-hash-check": toggle("accept a file without a SHA-256, such as a copy of etcd's member/snap/db"),
  "bump-revision": integer(
    "number",
    Number.NaN,
    "revisions to skip instead of continuing at the clock; any number but 0 requires --mark-compacted",
  ),
  "mark-compacted": toggle(
    "compact all history, so that watchers must start again; requires --bump-revision",
  ),
} as const;
