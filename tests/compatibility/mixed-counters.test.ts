/** Additions to counters beside members of 0.6.0, and after a rollback to it. */

import assert from "node:assert/strict";
import { join } from "node:path";
import { test } from "node:test";
import type { Client } from "@quorate/client";
import * as current from "@quorate/quorate";
import * as currentStore from "@quorate/store";
import { freePorts, scratch, until } from "@quorate/testkit";
import { previousRelease, releasedLibrary } from "../support/previous-release.ts";

test("an addition that a leader of 0.6.0 appends unresolved has no effect in either release", async (context) => {
  const file = join(previousRelease(context), "packages/store/src/index.ts");
  const data = currentStore.encodeCommand({
    kind: "add",
    additions: [{ key: Uint8Array.of(97), amount: 1 }],
  });
  for (const { MemoryBackend, Store, StoreMachine } of [
    (await import(file)) as typeof currentStore,
    currentStore,
  ]) {
    const store = new Store({ backend: new MemoryBackend() });
    const before = [store.revision, store.applyDigest];
    const outcomes = new StoreMachine(store).apply([{ index: 1, term: 1, data }]);
    assert.deepEqual(outcomes, [{ ok: false, code: "bad-command" }]);
    assert.deepEqual([store.revision, store.applyDigest], before);
  }
});

test("counters keep every addition while a replica rolls back to 0.6.0", async (context) => {
  const former = await releasedLibrary(context);
  const ports = await freePorts(3);
  const dataDirs = ports.map(() => scratch(context));
  const start = (version: typeof current, at: number): Promise<Client> =>
    version.join({
      peers: ports.map((port) => `127.0.0.1:${port}`),
      expect: 3,
      bootstrap: "auto",
      secret: "a secret of some length",
      host: "127.0.0.1",
      port: ports[at],
      name: `m${at}`,
      dataDir: dataDirs[at],
      server: { heartbeatMs: 200, electionMinMs: 2_000, electionMaxMs: 3_000 },
    });
  const replicas = await Promise.all(ports.map((_, at) => start(current, at)));
  await using stack = new AsyncDisposableStack();
  stack.defer(async () => void (await Promise.all(replicas.map((replica) => replica.close()))));
  const values: number[] = [];
  const addAt = (clients: readonly Client[]) =>
    Promise.all(
      clients.map(async (client) => {
        for (let count = 0; count < 5; count++) values.push(await client.counter("hits").add());
      }),
    );
  /** Only additions in the store give two counters one revision. */
  const sharesWrite = async (client: Client): Promise<boolean> => {
    await Promise.all(["x", "y"].map((name) => client.counter(name).add()));
    const [x, y] = await Promise.all(["x", "y"].map((name) => client.get(`/quorate/counter/${name}`)));
    return x?.modRevision === y?.modRevision;
  };

  for (const replica of replicas) await until(() => sharesWrite(replica));
  await addAt(replicas);
  await replicas[0]?.close();
  // The member of 0.6.0 will apply these entries.
  await addAt(replicas.slice(1));
  replicas[0] = await start(former, 0);
  await until(async () => !(await sharesWrite(replicas[1] as Client)));
  await addAt(replicas);
  assert.equal(new Set(values).size, values.length);
  for (const replica of replicas) assert.equal(await replica.counter("hits").get(), values.length);
});
