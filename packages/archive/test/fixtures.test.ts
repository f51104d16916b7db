/**
 * Archives of format 1 must keep restoring, so the fixtures never change. Each has a snapshot, segments and a copy of the registry. Their
 * heads list no addresses, and the encrypted one has a lease of 1 s.
 */

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { cpSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { promisify } from "node:util";
import { connect } from "@quorate/client";
import { verifyArchive } from "@quorate/operations";
import {
  singleSettings,
  startTestServer,
  temporaryDirectory,
} from "@quorate/testkit/fixtures/server/server-fixture";
import { hasLabel } from "../src/deployment.ts";
import { keysOf, scenario } from "./site.ts";

/** Nothing else keeps this process alive while the restore waits for the end of a lease. */
const restoreProgram = `
  import { restoreArchive } from "@quorate/operations";
  await restoreArchive(...JSON.parse(process.argv[1]));
`;

for (const [name, secret] of Object.entries({ plain: undefined, encrypted: "the secret of the fixture" })) {
  test(`format 1: the ${name} archive restores a server that continues it`, { timeout: 60_000 }, async () => {
    const directory = await temporaryDirectory();
    const archive = { url: join(directory, "archive"), ...(secret !== undefined && { secret }) };
    cpSync(join(import.meta.dirname, "fixtures", `format-1-${name}`), archive.url, { recursive: true });
    const verify = async (to: number): Promise<number> =>
      (await verifyArchive(archive, { to, scratchDir: directory })).keys;
    assert.deepEqual([await verify(1), await verify(3), await verify(4), await verify(5)], [0, 2, 1, 2]);

    // The fixture grows old, and must not expire during the test.
    const settings = await singleSettings({
      archive: { ...archive, lagMs: 100, retentionMs: 100 * 365 * 86_400_000 },
    });
    const addresses = settings.advertisePeerUrls.map((url) => new URL(url).host);
    const parameters = JSON.stringify([archive, { name: "a", dataDir: settings.dataDir, addresses }]);
    await promisify(execFile)(
      process.execPath,
      ["--input-type=module", "--eval", restoreProgram, parameters],
      { cwd: import.meta.dirname, timeout: 50_000 },
    );
    const server = await startTestServer(settings);
    await using client = await connect({ endpoints: server.urls });
    assert.deepEqual(keysOf(server.storeMember.store), ["b=2", "leased=3"]);
    assert.deepEqual([await client.auth.users(), (await client.leaseIds()).length], [["user"], 1]);
    assert.deepEqual(
      server.registry.directory.instances("default", "db").map(({ id }) => id),
      ["one"],
    );

    const { revision } = await client.put("new", "4");
    await client.maintenance.waitForArchive(revision);
    assert.deepEqual([await verify(revision), await verify(4)], [3, 1]);
    await server.stop();
  });
}

scenario("format 1: a head with the optional fields still belongs to its deployment", async (site) => {
  const bytes = readFileSync(join(import.meta.dirname, "fixtures", "format-1-optional-fields", "head"));
  await site.bucket.client().put("head", bytes, null);
  const { lagMs, deployment: label = "" } = site.head;
  const owns = (ca: string, peer: string): boolean =>
    hasLabel({ secret: "", token: "fixture", authorities: () => [ca], peers: [peer] }, label);
  assert.deepEqual(
    [lagMs, owns("ca", "other"), owns("other", "app"), owns("other", "other")],
    [1000, true, true, false],
  );
});
