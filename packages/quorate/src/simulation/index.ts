/**
 * `@quorate/quorate/simulation`, which is not published: the parts of `join` that run without a thread, for the simulator.
 */

export { CallRouter } from "../join/calls/call-router.ts";
export { ThreadChannel } from "../join/calls/thread-channel.ts";
export { decideFate, type Fate } from "../join/directory/data-fate.ts";
export { deleteData, leaveDirectory } from "../join/directory/deletion.ts";
export { ProcessLeases, tagsMax } from "../join/holds/process-leases.ts";
export { planJoin } from "../join/join-plan.ts";
export type { ClusterStatus } from "../join/protocol/cluster-status.ts";
export { newRunRecord, Replica } from "../join/thread/replica.ts";
