/** Clusters in the test's process, for replicas of 0.8.0 and of this checkout. */

import { join } from "node:path";
import type { TestContext } from "node:test";
import type { Client } from "@quorate/client";
import type * as current from "@quorate/quorate";
import { freePorts, scratch } from "@quorate/testkit";
import { onlyMember } from "@quorate/testkit/fixtures/processes";
import { serveHere } from "../support/serve-here.ts";

/** Returns a function that starts one of three replicas, with its own port and data directory. */
export async function makeReplicas(context: TestContext) {
  const [ports, dir] = [await freePorts(3), scratch(context)];
  return (version: typeof current, at: number): Promise<Client> =>
    version.join({
      ...{ peers: ports.map((port) => `127.0.0.1:${port}`), expect: 3, bootstrap: "auto" },
      ...{ secret: "a secret of some length", host: "127.0.0.1", port: ports[at] },
      ...{ name: `m${at}`, dataDir: join(dir, `m${at}`) },
      // A change of the leader would leave the outcome of some writes unknown.
      server: { heartbeatMs: 200, electionMinMs: 2_000, electionMaxMs: 3_000 },
    });
}

/** Starts a server of this checkout, and returns its endpoints. */
export async function serveOne(context: TestContext): Promise<string[]> {
  const { flags, client } = await onlyMember(scratch(context));
  await serveHere(context, flags);
  return [client];
}
