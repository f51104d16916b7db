/**
 * The merged messages of KV.RangeStream equal the response of Range.
 */

import assert from "node:assert/strict";
import { describe, it } from "node:test";
import {
  authService,
  kvService,
  type RangeRequest,
  RangeResponse,
  SortOrder,
  SortTarget,
} from "@quorate/etcd-api";
import { ServerKit, type TestServer } from "@quorate/testkit/fixtures/server/server-kit";
import { bytesOf, textOf } from "@quorate/testkit/text";

const { range, rangeStream, compact } = kvService.methods;
const wide = { key: bytesOf("k"), rangeEnd: bytesOf("l") };

/** Puts so many keys with values of 100,000 bytes: five of them fill a part. */
async function fill(server: TestServer, keys: number): Promise<void> {
  for (let at = 0; at < keys; at++) await server.put(`k${String(at).padStart(3, "0")}`, "x".repeat(100_000));
}

/** All parts of a stream, and what it ended with. */
async function partsOf(kit: ServerKit, server: TestServer, fields: Partial<RangeRequest>) {
  const stream = server.stream(rangeStream).send(fields);
  await kit.until(() => stream.isEnded);
  const status = await stream.ended;
  const parts = stream.received.map(({ rangeResponse }) => rangeResponse ?? assert.fail("a part of nothing"));
  return { parts, status: status === null ? "ok" : `${status.code} ${status.message}` };
}

/** As a client of etcd merges them: lists are joined, and what is set replaces. */
function merged(parts: readonly RangeResponse[]): RangeResponse {
  const { header = null, more = false, count = 0 } = parts.at(-1) ?? {};
  return RangeResponse.create({ header, more, count, kvs: parts.flatMap(({ kvs }) => kvs) });
}

describe("RangeStream", () => {
  it("returns Range's result in chunks; only the last has header, more and count", async () => {
    const kit = await ServerKit.started();
    const server = kit.server();
    await fill(server, 23);
    const requests: Partial<RangeRequest>[] = [
      wide,
      { ...wide, serializable: true },
      { ...wide, limit: 12 },
      { ...wide, limit: 23 },
      { ...wide, limit: 5, revision: 20 },
      { ...wide, keysOnly: true },
      { ...wide, countOnly: true },
      { ...wide, sortOrder: SortOrder.ASCEND },
      { ...wide, sortTarget: SortTarget.CREATE, limit: 3 },
      { key: bytesOf("k001") },
      { key: bytesOf("none") },
      { key: bytesOf("n"), rangeEnd: bytesOf("o") },
    ];
    for (const request of requests) {
      const { parts, status } = await partsOf(kit, server, request);
      assert.equal(status, "ok");
      assert.deepEqual(merged(parts), await server.call(range, request));
      for (const { header, more, count } of parts.slice(0, -1)) {
        assert.deepEqual([header, more, count], [null, false, 0]);
      }
    }
    const { parts } = await partsOf(kit, server, wide);
    assert.deepEqual(
      parts.map(({ kvs }) => kvs.length),
      [5, 5, 5, 5, 3],
    );
  });

  it("starts with ten keys and doubles the chunk size, as etcd does", { timeout: 20_000 }, async () => {
    const kit = await ServerKit.started();
    const server = kit.server();
    for (let at = 10; at < 85; at++) await server.put(`k${at}`, "v");
    const cases = [
      [0, [10, 20, 40, 5]],
      [25, [10, 15]],
      [10, [10]],
      [3, [3]],
    ] as const;
    for (const [limit, sizes] of cases) {
      const { parts } = await partsOf(kit, server, { ...wide, limit });
      assert.deepEqual(
        parts.map(({ kvs }) => kvs.length),
        sizes,
      );
      assert.deepEqual(merged(parts), await server.call(range, { ...wide, limit }));
    }
  });

  it("stays at its first revision, and waits for a slow client", async () => {
    const kit = await ServerKit.started();
    const server = kit.server();
    await fill(server, 12);
    const stream = server.stream(rangeStream);
    stream.room = 1;
    stream.send(wide);
    await kit.until(() => stream.received.length === 1);
    await server.put("k999", "late");
    await server.delete("k011");
    assert.equal(stream.received.length, 1);
    stream.makeRoom();
    await kit.until(() => stream.isEnded);
    const whole = merged(stream.received.map(({ rangeResponse }) => rangeResponse ?? assert.fail()));
    assert.deepEqual([whole.kvs.length, whole.count, whole.header?.revision], [12, 12, 13]);
    assert.equal(textOf(whole.kvs.at(-1)?.key ?? bytesOf("")), "k011");
  });

  it("ends with etcd's errors", async () => {
    const kit = await ServerKit.started();
    const server = kit.server();
    await fill(server, 3);
    await server.call(compact, { revision: 4 });
    const end = async (fields: Partial<RangeRequest>) => (await partsOf(kit, server, fields)).status;
    const compacted = "11 etcdserver: mvcc: required revision has been compacted";
    assert.equal(await end({ ...wide, revision: 2 }), compacted);
    assert.equal(await end({ key: bytesOf("k000"), revision: 2 }), compacted);
    assert.equal(
      await end({ ...wide, revision: 9 }),
      "11 etcdserver: mvcc: required revision is a future revision",
    );
    assert.equal(await end({ rangeEnd: bytesOf("l") }), "3 etcdserver: key is not provided");
    const sorts = "12 RangeStream does not support custom sort orders";
    assert.equal(await end({ ...wide, sortOrder: SortOrder.DESCEND }), sorts);
    assert.equal(await end({ ...wide, sortOrder: SortOrder.ASCEND, sortTarget: SortTarget.MOD }), sorts);
    assert.equal(
      await end({ ...wide, minModRevision: 2 }),
      "12 RangeStream does not support revision filters",
    );
  });

  it("stops if its revision is compacted or its caller loses permission mid-stream", async () => {
    const kit = await ServerKit.started();
    const server = kit.server();
    await fill(server, 12);
    const held = server.stream(rangeStream);
    held.room = 1;
    held.send(wide);
    await kit.until(() => held.received.length === 1);
    await server.put("k", "");
    await server.call(compact, { revision: 14 });
    held.makeRoom();
    await kit.until(() => held.isEnded);
    assert.equal((await held.ended)?.message, "etcdserver: mvcc: required revision has been compacted");
    assert.equal(held.received.length, 1);

    const {
      userAdd,
      userGrantRole,
      roleAdd,
      roleGrantPermission,
      authEnable,
      authenticate,
      roleRevokePermission,
    } = authService.methods;
    await server.call(userAdd, { name: "root", password: "r" });
    await server.call(roleAdd, { name: "root" });
    await server.call(userGrantRole, { user: "root", role: "root" });
    await server.call(userAdd, { name: "reader", password: "p" });
    await server.call(roleAdd, { name: "read" });
    await server.call(roleGrantPermission, { name: "read", perm: { permType: 0, ...wide } });
    await server.call(userGrantRole, { user: "reader", role: "read" });
    await server.call(authEnable, {});
    const root = await server.call(authenticate, { name: "root", password: "r" });
    const { token } = await server.call(authenticate, { name: "reader", password: "p" });
    const watched = server.stream(rangeStream, { metadata: { token } });
    watched.room = 1;
    watched.send(wide);
    await kit.until(() => watched.received.length === 1);
    const asRoot = { metadata: { token: root.token } };
    await server.call(roleRevokePermission, { role: "read", ...wide }, asRoot);
    watched.makeRoom();
    await kit.until(() => watched.isEnded);
    assert.equal((await watched.ended)?.message, "etcdserver: permission denied");
    assert.equal(watched.received.length, 1);
  });
});
