import assert from "node:assert/strict";
import { join } from "node:path";
import { test } from "node:test";
import { connect } from "@quorate/client";
import { clusterSettings, startTestServer } from "@quorate/testkit/fixtures/server/server-fixture";
import { rescueCluster } from "../src/index.ts";
import { scratch } from "./fixture.ts";

test("rescueCluster leaves the skip to the first leader, unless it is given a bump", {
  timeout: 30_000,
}, async (context) => {
  const [settings = assert.fail()] = await clusterSettings(["a"]);
  const server = await startTestServer(settings);
  const client = await connect({ endpoints: server.urls });
  const { revision } = await client.put("last", "write");
  await client.close();
  await server.stop();
  const newDataDir = join(scratch(context), "rescued");
  const { report } = await rescueCluster([{ dataDir: settings.dataDir }], { newDataDir });
  assert.equal(report?.revision, revision);
  const bumped = { newDataDir: `${newDataDir}-bumped`, bumpRevision: 1000 };
  assert.equal(
    (await rescueCluster([{ dataDir: settings.dataDir }], bumped)).report?.revision,
    revision + 1000,
  );
});
