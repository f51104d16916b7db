/** Stops of replicas with disks, one after the other, that must not wait 90 s for the first one's return. */

import assert from "node:assert/strict";
import { join as joinPath } from "node:path";
import { type TestContext, test } from "node:test";
import { type JoinedCluster, join } from "@quorate/quorate";
import { freePort, scratch, until } from "@quorate/testkit";

async function startThree(
  context: TestContext,
  hosts: readonly string[],
  lines: string[],
): Promise<JoinedCluster[]> {
  const folder = scratch(context);
  const places = await Promise.all(hosts.map(async (host) => ({ host, port: await freePort() })));
  const peers = places.map(({ host, port }) => `${host}:${port}`);
  const log = { write: (_level: string, message: string) => void lines.push(message) };
  const clusters = await Promise.all(
    places.map((place, at) =>
      join({
        ...place,
        peers,
        log,
        expect: 3,
        bootstrap: "auto",
        secret: "the secret of this test",
        name: `app-${at}`,
        dataDir: joinPath(folder, `${at}`),
      }),
    ),
  );
  await until(() => clusters.every((cluster) => cluster.status().failureTolerance === 1));
  return clusters;
}

test("close(): replicas at one loopback address stop one by one without waiting", async (context) => {
  const lines: string[] = [];
  for (const cluster of await startThree(context, ["127.0.0.1", "127.0.0.1", "127.0.0.1"], lines))
    await cluster.close();
  assert.doesNotMatch(lines.join("\n"), /for the return of/);
});

test("destroy(): a voter that the majority needs stops without waiting", async (context) => {
  const lines: string[] = [];
  const [first = assert.fail(), needed = assert.fail(), last = assert.fail()] = await startThree(
    context,
    ["127.0.2.11", "127.0.2.12", "127.0.2.13"],
    lines,
  );
  await first.close();
  needed.destroy();
  await until(() => needed.status().message === "this replica is closed");
  await last.close();
  assert.doesNotMatch(lines.join("\n"), /for the return of/);
});
