/** Replicas of `join()` go from 0.8.0 to this checkout and back, one at a time, under writes. Each profile of the guarantees does so once. */

import { test } from "node:test";
import { join } from "@quorate/quorate";
import { until } from "@quorate/testkit";
import { type Acknowledged, assertKept, write } from "../support/acknowledged-writes.ts";
import { makeDeployment } from "./deployment.ts";

for (const [kind, hasDataDir, hasArchive] of [
  ["replicas with data directories", true, false],
  ["replicas with an archive", false, true],
  ["temporary replicas", false, false],
] as const)
  test(`${kind}: an upgrade from 0.8.0 and its rollback lose no acknowledged write`, {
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
    for (const version of [join, released.join])
      for (const [at, old] of writers.entries()) {
        await untilRedundant();
        await untilWritten(writers);
        // The replica's own writes continue while it closes.
        await old.cluster.close();
        await old.stopWriting();
        await untilWritten(writers.toSpliced(at, 1));
        writers[at] = await start(version, at);
        // A write that is acknowledged during the read need not be in it.
        const earlier = writes.map((each) => new Map(each));
        await assertKept(writers[at].cluster, `the new replica ${at}`, earlier);
      }
    await untilRedundant();
    await untilWritten(writers);
    await Promise.all(writers.map(({ stopWriting }) => stopWriting()));
    for (const [at, replica] of replicas.entries()) await assertKept(replica, `replica ${at}`, writes);
    context.diagnostic(
      `${writes.reduce((sum, { size }) => sum + size, 0)} acknowledged writes are on every replica`,
    );
  });
