/**
 * The store's server works, and can be read, without the features that plug into it.
 */

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { test } from "node:test";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { clusterSettings } from "@quorate/testkit/fixtures/server/server-fixture";

const program = fileURLToPath(new URL("./store-cluster.ts", import.meta.url));
const features = [
  "registry",
  "registry-server",
  "consul",
  "dashboard",
  "doctor",
  "client",
  "coordination",
  "etcd-client",
];

test("three servers without plug-ins replicate keys, and load no module of a feature", async ({ signal }) => {
  const settings = JSON.stringify(await clusterSettings(["a", "b", "c"]));
  const { stdout } = await promisify(execFile)(process.execPath, [program, settings], { signal });
  const { keys, modules } = JSON.parse(stdout) as { keys: string[][]; modules: string[] };

  const written = ["key-0", "key-1", "key-2"];
  assert.deepEqual(keys, [written, written, written]);
  const modulesOf = (name: string) => modules.filter((url) => url.includes(`/packages/${name}/src/`));
  for (const name of ["raft", "store", "server"]) assert.notDeepEqual(modulesOf(name), [], name);
  assert.deepEqual(features.flatMap(modulesOf), []);
});
