/** An application whose replicas move from the last release to this code, one at a time. */

import assert from "node:assert/strict";
import { join as joinPath } from "node:path";
import { test } from "node:test";
import { pathToFileURL } from "node:url";
import { type JoinedCluster, join } from "@quorate/quorate";
import { freePorts, scratch, until } from "@quorate/testkit";
import { previousRelease } from "../support/previous-release.ts";

test("an upgrade of one replica at a time keeps the data, and hands a singleton over without its TTL", async (context) => {
  const replicas: JoinedCluster[] = [];
  context.after(() => Promise.allSettled(replicas.map((one) => one.close())));
  const entry = pathToFileURL(joinPath(previousRelease(context), "packages/quorate/src/index.ts"));
  const released = (await import(entry.href)) as { join: typeof join };
  const [folder, ports] = [scratch(context), await freePorts(3)];
  const { TMPDIR } = process.env;
  context.after(() =>
    TMPDIR === undefined ? delete process.env["TMPDIR"] : (process.env["TMPDIR"] = TMPDIR),
  );
  process.env["TMPDIR"] = folder;
  const tokens: number[] = [];
  const events: unknown[] = [];
  let holder = -1;
  const start = async (version: typeof join, at: number): Promise<void> => {
    const cluster = await version({
      startTimeoutMs: 60_000,
      ...{ peers: ports.map((port) => `127.0.0.1:${port}`), expect: 3, host: "127.0.0.1", port: ports[at] },
      ...{ secret: "a secret of some length", ...(at > 0 && { dataDir: joinPath(folder, String(at)) }) },
      log: { write: (_level, _message, fields) => void events.push(fields?.["event"]) },
      // No election on a busy machine: a write that meets one has an unknown outcome.
      server: { electionMinMs: 1000, electionMaxMs: 2000 },
    });
    replicas[at] = cluster;
    const task = ({ fencingToken }: { fencingToken: number }): void => {
      tokens.push(fencingToken);
      holder = at;
    };
    cluster.singleton("one", task, { ttlSeconds: 600 });
  };
  await Promise.all([0, 1, 2].map((at) => start(released.join, at)));
  await until(() => holder >= 0);
  // Replica 0 is temporary. The second time, it hands its vote to a leader of the last release.
  for (const [step, at] of [0, 0, 1, 2].entries()) {
    assert.equal(await replicas[at]?.counter("steps").add(), step + 1);
    await replicas[at]?.close();
    await until(() => holder !== at);
    await start(join, at);
    assert.equal(await replicas[at]?.counter("steps").get(), step + 1);
    await until(() => replicas.every((one) => one.status().failureTolerance === 1));
  }
  assert.deepEqual(
    tokens,
    tokens.toSorted((one, other) => one - other),
  );
  assert.deepEqual(
    events.filter((event) => /repair|set-aside/.test(String(event))),
    [],
  );
});
