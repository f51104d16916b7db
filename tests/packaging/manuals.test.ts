/** The guides of this manual and of the last release's, followed with the packed package. Both tutorials use the same fixed ports. */

import { before } from "node:test";
import { describeReleasedManual } from "../compatibility/manual/manual.ts";
import { describeOperating } from "./operating.ts";
import { adapterHosts, context, findTarball, linkPeers, unpack } from "./projects.ts";
import { describeTutorial } from "./tutorial.ts";

before(findTarball);
describeTutorial(context, unpack);
describeOperating(context, unpack);
describeReleasedManual(context, async (folder) => {
  await unpack(folder);
  // examples/services is a gRPC application.
  linkPeers(folder, [...adapterHosts, "@grpc/grpc-js"]);
});
