/**
 * `@quorate/quorate/simulation`, which is not published: the parts of `join` that run without a thread, for the simulator.
 */

export { CallRouter } from "../join/call-router.ts";
export type { ClusterStatus } from "../join/cluster-status.ts";
export { deleteData, leaveDirectory } from "../join/deletion.ts";
export { serverSettingsOf } from "../join/join-options.ts";
export { newRunRecord, Replica } from "../join/replica.ts";
export { ThreadChannel } from "../join/thread-channel.ts";
