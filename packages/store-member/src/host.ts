/**
 * The Host seam of a store member: a member's host, and the database that holds the state.
 */

import { nextIteration } from "@quorate/member";
import { type Host, makeNodeHost } from "@quorate/member/node";
import type { Backend } from "@quorate/store";
import type { StoreMemberSeams } from "./assemble.ts";
import { openLmdb } from "./open-lmdb.ts";

/** An open database file. `close` waits for the commit in progress. @internal */
export type OpenBackend = Backend & { close(): Promise<void> };

/** Which database file to open. @internal */
export type BackendFile = {
  /** The file is created if it is missing; its directory must exist. */
  readonly path: string;
  /** Commits are not synced: the caller syncs the finished file. Default false. */
  readonly isDraft?: boolean;
  /** The file is known to be damaged, and is only read. It is rejected as `corrupt` unless that is safe. Default false. */
  readonly isDamaged?: boolean;
};

/** Everything that a store member takes from its machine. @internal */
export type StoreHost = Host & {
  /** Opens a database that is one file on `disk`. @throws StoreError */
  readonly openBackend: (file: BackendFile) => Promise<OpenBackend>;
  /** Wraps the seams of a starting member in observers, which must not change their behaviour. */
  readonly observeSeams?: (seams: StoreMemberSeams) => StoreMemberSeams;
};

/** The real machine, with LMDB. @throws Error if this release of Node is too old */
export function makeNodeStoreHost(): StoreHost {
  const host = makeNodeHost();
  return {
    ...host,
    openBackend: (file) => openLmdb(host.disk, file, (task) => void nextIteration(host.clock).then(task)),
  };
}
