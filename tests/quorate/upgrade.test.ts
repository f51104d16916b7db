/** An application whose replicas move from 0.7.0 to this code, one at a time. */

import assert from "node:assert/strict";
import { join as joinPath } from "node:path";
import { type TestContext, test } from "node:test";
import { type JoinedCluster, join } from "@quorate/quorate";
import { freePorts, scratch, until } from "@quorate/testkit";
import { type Acknowledged, assertKept, write } from "../support/acknowledged-writes.ts";
import { releasedLibrary } from "../support/previous-release.ts";

/** Three replicas in this process. Temporary ones keep their data in a folder of the test. */
async function makeDeployment(context: TestContext, hasArchive = false) {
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
      ...(version === released.join && { bootstrap: "auto" }),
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

test("an upgrade of one replica at a time keeps the data, and hands a singleton over without its TTL", async (context) => {
  const { replicas, released, events, open, untilRedundant } = await makeDeployment(context);
  const tokens: number[] = [];
  let holder = -1;
  const start = async (version: typeof join, at: number): Promise<void> => {
    const cluster = await open(version, at, at > 0);
    const task = ({ fencingToken }: { fencingToken: number }): void => {
      tokens.push(fencingToken);
      holder = at;
    };
    cluster.singleton("one", task, { ttlSeconds: 600 });
  };
  await Promise.all([0, 1, 2].map((at) => start(released.join, at)));
  await until(() => holder >= 0);
  // Replica 0 is temporary. The second time, it hands its vote to a leader of 0.7.0.
  for (const [step, at] of [0, 0, 1, 2].entries()) {
    assert.equal(await replicas[at]?.counter("steps").add(), step + 1);
    await replicas[at]?.close();
    await until(() => holder !== at);
    await start(join, at);
    assert.equal(await replicas[at]?.counter("steps").get(), step + 1);
    await untilRedundant();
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

for (const [kind, hasDataDir, hasArchive] of [
  ["replicas with data directories", true, false],
  ["replicas with an archive", false, true],
  ["temporary replicas", false, false],
] as const)
  test(`a rolling upgrade of ${kind} from 0.7.0 loses no acknowledged write`, {
    timeout: 300_000,
  }, async (context) => {
    const { replicas, released, open, untilRedundant } = await makeDeployment(context, hasArchive);
    const writes: Acknowledged[] = [];
    const start = async (version: typeof join, at: number) => {
      const cluster = await open(version, at, hasDataDir);
      const acknowledged: Acknowledged = new Map();
      const stopped = new AbortController();
      const signal = AbortSignal.any([stopped.signal, context.signal]);
      const writing = write(cluster, `${writes.push(acknowledged)}`, acknowledged, signal);
      return { cluster, acknowledged, stopWriting: () => (stopped.abort(), writing) };
    };
    const writers = await Promise.all([0, 1, 2].map((at) => start(released.join, at)));
    const untilWritten = (through: typeof writers) => {
      const wanted = through.map(({ acknowledged }) => acknowledged.size + 50);
      return until(() => through.every(({ acknowledged }, at) => acknowledged.size >= (wanted[at] ?? 0)));
    };
    for (const [at, old] of writers.entries()) {
      await untilRedundant();
      await untilWritten(writers);
      // The replica's own writes continue while it closes.
      await old.cluster.close();
      await old.stopWriting();
      await untilWritten(writers.toSpliced(at, 1));
      writers[at] = await start(join, at);
    }
    await untilRedundant();
    await untilWritten(writers);
    await Promise.all(writers.map(({ stopWriting }) => stopWriting()));
    for (const [at, replica] of replicas.entries()) await assertKept(replica, `replica ${at}`, writes);
    context.diagnostic(
      `${writes.reduce((sum, { size }) => sum + size, 0)} acknowledged writes are on every replica`,
    );
  });
