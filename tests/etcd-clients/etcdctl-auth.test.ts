/**
 * etcdctl's tutorial of users and roles prints the same whether it talks to etcd or to Quorate. Drills go through all of it.
 */

import assert from "node:assert/strict";
import { test } from "node:test";
import { isInstalled } from "@quorate/testkit";
import { type ProcessTestbed, startTestbed } from "@quorate/testkit/fixtures/processes";
import { isDrill } from "../support/drill.ts";
import { authScript, shortAuthScript } from "./etcdctl-auth-script.ts";
import { differences, runScript } from "./etcdctl-compare.ts";

const missing = ["etcd", "etcdctl"].filter((command) => !isInstalled(command));
const skip = missing.length === 0 ? false : `not installed: ${missing.join(", ")} (etcd-server, etcd-client)`;

test("etcdctl's user and role commands print the same for Quorate and etcd", {
  skip,
  timeout: 240_000,
}, async () => {
  const clusters: ProcessTestbed[] = [];
  const script = isDrill ? authScript : shortAuthScript;
  try {
    for (const kind of ["etcd", "quorate"] as const)
      clusters.push(await startTestbed(kind, { members: isDrill ? 3 : 1 }));
    const [etcd, quorate] = await Promise.all(clusters.map((cluster) => runScript(cluster, script)));
    const listing = differences(etcd ?? [], quorate ?? []).map(
      ({ title, one, other }) => `# ${title}\n--- etcd\n${one}--- quorate\n${other}`,
    );
    assert.equal(listing.length, 0, `\n${listing.join("\n")}`);
  } finally {
    await Promise.all(clusters.map((cluster) => cluster.stop()));
  }
});
