/**
 * The service `quorate.counters.Counters`: its permissions, quota and limits.
 */

import assert from "node:assert/strict";
import { test } from "node:test";
import { countersService, PermissionType } from "@quorate/etcd-api";
import { authKit, grant, loginAs } from "@quorate/testkit/fixtures/server/auth-kit";
import { ServerKit } from "@quorate/testkit/fixtures/server/server-kit";
import { bytesOf } from "@quorate/testkit/text";

const { add } = countersService.methods;
const oneTo = (...keys: string[]) => ({ additions: keys.map((key) => ({ key: bytesOf(key), amount: 1 })) });

test("Counters/Add: is denied and audited unless the caller may both read and write every key", async () => {
  const kit = await authKit();
  const server = kit.server();
  const [root, request] = [await loginAs(server, "root"), oneTo("a1", "a2")];
  await grant(server, "ab", "read", "", PermissionType.READ, root);
  await grant(server, "ab", "write", "", PermissionType.WRITE, root);
  const rita = await loginAs(server, "rita");
  for (const key of ["z", "read", "write"]) {
    kit.audit.length = 0;
    await assert.rejects(server.call(add, oneTo("a1", key), rita), /permission denied/);
    assert.deepEqual(
      kit.audit.map(({ event, user, method, what }) => [event, user, method, what]),
      [["denied", "rita", add.path.slice(1), { operations: `add a1; add ${key}` }]],
    );
  }
  const { results } = await server.call(add, request, rita);
  assert.ok(results.every(({ isAdded, previous }) => isAdded && previous === 0));
  await assert.rejects(server.call(add, request), /user name is empty/);
});

test("Counters/Add: takes 100 keys, rejects more or a repeated one, and declines an empty one", async () => {
  const server = (await ServerKit.started()).server();
  const keys = Array.from({ length: 101 }, (_, at) => `k${at}`);
  await assert.rejects(server.call(add, oneTo(...keys)), /at most 100/);
  await assert.rejects(server.call(add, oneTo("k1", "k1")), /duplicate key/);
  assert.equal((await server.call(add, oneTo(""))).results[0]?.isAdded, false);
  const { results } = await server.call(add, oneTo(...keys.slice(1)));
  assert.ok(results.every(({ isAdded, previous }) => isAdded && previous === 0));
});

test("Counters/Add: is rejected over the quota, as a put is", async () => {
  const server = (await ServerKit.started({ store: { quotaBytes: 4096 } })).server();
  const keys = Array.from({ length: 100 }, (_, at) => `k${at}`);
  await assert.rejects(server.call(add, oneTo(...keys)), /database space exceeded/);
  assert.deepEqual(await server.keys("k"), []);
});
