/**
 * The parameters of a plan's store workload.
 */

import type { GrammarLoad } from "../plan/grammar-load.ts";
import type { CrowdLoad } from "./crowd-client.ts";
import type { KvLoad } from "./kv-client.ts";

/** Besides the clients of keys; and every field of {@link KvLoad}. */
export type WorkloadParameters = Partial<KvLoad> &
  Partial<GrammarLoad> & {
    readonly bursts?: number;
    readonly watchers?: number;
    readonly leases?: number;
    readonly compacts?: boolean;
    readonly churns?: boolean;
    /** Clients hold their calls back for this long after each second of activity, so that the cluster can rest. */
    readonly lullMs?: number;
    /** Administrators; with any, there are users, and clients act as them. */
    readonly auth?: number;
    /** Clients that ask for ranges; with administrators only. */
    readonly readers?: number;
    /** Very many sessions and leases at once, again and again. */
    readonly crowd?: Omit<CrowdLoad, "keys">;
  };
