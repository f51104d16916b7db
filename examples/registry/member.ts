/**
 * A member for the demo, which can be partitioned from the others by the messages `cut` and `heal` from its parent
 * process.
 */

import { startServer } from "quorate";

/** A member's settings, as the demo passes them. */
export type MemberPlan = {
  readonly name: string;
  readonly clientUrl: string;
  readonly peerUrl: string;
  readonly dataDir: string;
  readonly initialCluster: readonly { readonly name: string; readonly peerUrls: readonly string[] }[];
};

const { name, clientUrl, peerUrl, dataDir, initialCluster } = JSON.parse(
  process.argv[2] ?? "{}",
) as MemberPlan;
const server = await startServer({
  name,
  dataDir,
  initialCluster,
  clusterToken: "registry-demo",
  listenClientUrls: [clientUrl],
  advertiseClientUrls: [clientUrl],
  listenPeerUrls: [peerUrl],
  advertisePeerUrls: [peerUrl],
});
process.on("message", (message) => server.storeMember.member.isolate(message === "cut"));
// Stop with the demo rather than run on as an orphan.
process.once("disconnect", () => void server.stop().then(() => process.exit()));
process.send?.("ready");
