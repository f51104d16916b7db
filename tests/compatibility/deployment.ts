/** An application whose replicas are replaced by those of another release. */

import { join as joinPath } from "node:path";
import type { TestContext } from "node:test";
import type { JoinedCluster, join } from "@quorate/quorate";
import { freePorts, scratch, until } from "@quorate/testkit";
import { releasedLibrary } from "../support/previous-release.ts";

/** Three replicas in this process. Temporary ones keep their data in a folder of the test. */
export async function makeDeployment(context: TestContext, hasArchive = false) {
  const replicas: JoinedCluster[] = [];
  context.after(() => Promise.allSettled(replicas.map((one) => one.close())));
  const released = await releasedLibrary();
  const [folder, ports] = [scratch(context), await freePorts(3)];
  const { TMPDIR } = process.env;
  context.after(() =>
    TMPDIR === undefined ? delete process.env["TMPDIR"] : (process.env["TMPDIR"] = TMPDIR),
  );
  process.env["TMPDIR"] = folder;
  const events: unknown[] = [];
  const diskless = hasArchive
    ? { archive: { url: scratch(context), autoRecover: true, encrypt: false } }
    : { temporary: true };
  const open = async (version: typeof join, at: number, hasDataDir: boolean): Promise<JoinedCluster> => {
    const cluster = await version({
      startTimeoutMs: 60_000,
      ...{ peers: ports.map((port) => `127.0.0.1:${port}`), expect: 3, host: "127.0.0.1", port: ports[at] },
      secret: "a secret of some length",
      // Only the first replicas may found the cluster.
      ...(replicas[at] === undefined && { bootstrap: "auto" }),
      ...(hasDataDir ? { dataDir: joinPath(folder, String(at)) } : diskless),
      log: { write: (_level, _message, fields) => void events.push(fields?.["event"]) },
      // No election on a busy machine: a write that meets one has an unknown outcome.
      server: { electionMinMs: 1000, electionMaxMs: 2000 },
    });
    replicas[at] = cluster;
    return cluster;
  };
  const untilRedundant = () => until(() => replicas.every((one) => one.status().failureTolerance === 1));
  return { replicas, released, events, open, untilRedundant };
}
