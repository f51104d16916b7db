/**
 * The service `quorate.holds.Holds`: its permissions and its limit.
 */

import assert from "node:assert/strict";
import { test } from "node:test";
import { holdsService, kvService, leaseService } from "@quorate/etcd-api";
import { authKit, loginAs } from "@quorate/testkit/fixtures/server/auth-kit";
import { bytesOf } from "@quorate/testkit/text";

const { renew, release } = holdsService.methods;

/** The lease 1 has a key that rita may write, and the lease 2 one that she may not. */
async function startWithLeases() {
  const server = (await authKit()).server();
  const [root, rita] = [await loginAs(server, "root"), await loginAs(server, "rita")];
  const hold = async (id: bigint, name: string) => {
    const key = bytesOf(name);
    await server.call(leaseService.methods.leaseGrant, { id, ttl: 600 }, root);
    const { header } = await server.call(kvService.methods.put, { key, lease: id }, root);
    return { id, key, createRevision: header?.revision ?? 0 };
  };
  return { server, rita, own: await hold(1n, "a1"), other: await hold(2n, "z") };
}

test("Holds/Renew: leaves out the leases that the caller may not renew, and reports unknown ones", async () => {
  const { server, rita } = await startWithLeases();
  const request = { leases: [{ id: 1n }, { id: 2n }, { id: 3n }] };
  const { leases } = await server.call(renew, request, rita);
  assert.deepEqual(
    leases.map(({ id, ttl }) => `${id}: ${ttl}`),
    ["1: 600", "3: 0"],
  );
  await assert.rejects(server.call(renew, request), /user name is empty/);
  const tooMany = { leases: Array.from({ length: 1001 }, () => ({ id: 1n })) };
  await assert.rejects(server.call(renew, tooMany, rita), /at most 1000/);
});

test("Holds/Release: needs the permission to revoke the lease and to read the key", async () => {
  const { server, rita, own, other } = await startWithLeases();
  await assert.rejects(server.call(release, { ...own, id: other.id }, rita), /permission denied/);
  await assert.rejects(server.call(release, { ...other, id: own.id }, rita), /permission denied/);
  assert.equal((await server.call(release, own, rita)).wasGone, false);
  await assert.rejects(server.call(release, own, rita), /lease not found/);
});
