/** Databases that are damaged on every member, or in their pages. The log no longer has their entries. */

import assert from "node:assert/strict";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { test } from "node:test";
import { rangeRequest } from "@quorate/store";
import { until } from "@quorate/testkit";
import { bytesOf } from "@quorate/testkit/text";
import { DamagedCluster } from "./damaged-cluster.ts";

/** Lets each member find its damaged key, and stops it. */
async function findDamage(cluster: DamagedCluster, keys: Readonly<Record<string, number>>): Promise<void> {
  await cluster.stop("abc");
  for (const [name, number] of Object.entries(keys)) await cluster.damage(name, "state", number);
  await cluster.start("abc");
  for (const member of cluster.members.values()) await member.member.ready();
  for (const [name, number] of Object.entries(keys)) {
    const member = cluster.member(name);
    await assert.rejects(member.range(rangeRequest({ key: bytesOf(`key-${number}`) }), "serializable"), {
      code: "corrupt",
    });
    await member.member.failed;
  }
  await cluster.stop("abc");
}

test("members whose logs and databases are all damaged, at different places, get all data back", async (context) => {
  const cluster = await DamagedCluster.started(context);
  await findDamage(cluster, { a: 3, b: 4, c: 20 });
  for (const [at, name] of ["a", "b", "c"].entries()) await cluster.damage(name, "log", 43 + at);
  await cluster.start("abc");
  await cluster.write(1);
  await cluster.verify();
  assert.ok(["a", "b", "c"].some((name) => cluster.eventsOf(name, "repaired")[0]?.from === "reconstructed"));
  for (const name of "abc") {
    assert.ok(existsSync(cluster.path(name, "state", "damaged-1.data.mdb")));
    assert.ok(!existsSync(cluster.path(name, "state", "reconstructed.mdb")));
  }
  await cluster.stop("abc");
  await cluster.start("abc");
  await cluster.verify();
});

test("members that lack the same value wait, until one that has it returns", async (context) => {
  const cluster = await DamagedCluster.started(context);
  await findDamage(cluster, { a: 3, b: 3, c: 20 });
  const starting = cluster.start("ab");
  for (const name of "ab") {
    const { reason } = await until(() => cluster.eventsOf(name, "repair-waiting")[0]);
    assert.match(reason, /no peer has an intact state/);
  }
  assert.equal(cluster.members.size, 0);
  await Promise.all([starting, cluster.start("c")]);
  await cluster.verify();
});

test("a member that died twice of a damaged page does not map it again, and fetches a snapshot", async (context) => {
  const cluster = await DamagedCluster.started(context);
  await cluster.stop("a");
  const path = cluster.path("a", "state", "data.mdb");
  const file = readFileSync(path);
  // The offsets of every leaf page now point far outside of it.
  for (let page = 8192; page < file.length; page += 4096)
    if (file.readUInt16LE(page + 18) === 2) file.fill(0xfe, page + 24, page + 32);
  writeFileSync(path, file);
  writeFileSync(`${path}-unclosed`, new Uint8Array(2));
  await cluster.start("a");
  await cluster.verify();
  assert.match(cluster.eventsOf("a", "repair-started")[0]?.message ?? "", /page \d+ .* has invalid offsets/);
  assert.equal(cluster.eventsOf("a", "repaired")[0]?.from, "peer");
});
