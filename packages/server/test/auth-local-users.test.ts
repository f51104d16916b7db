/**
 * Registry requests are authenticated by a member's own copy of the users; all others still need a quorum to log in.
 */

import assert from "node:assert/strict";
import { test } from "node:test";
import { authService, kvService } from "@quorate/etcd-api";
import { authKit, loginAs, passwordOf } from "@quorate/testkit/fixtures/server/auth-kit";
import { bytesOf } from "@quorate/testkit/text";
import { Callers } from "../src/services/callers.ts";

const rita = `rita:${passwordOf("rita")}`;

/** A follower that has just been partitioned, and still believes in its leader. */
async function partitioned() {
  const kit = await authKit({ names: ["a", "b", "c"] });
  const root = await loginAs(kit.leader, "root");
  const [{ leader }, [server]] = [kit, kit.followers];
  assert.ok(server !== undefined);
  await kit.until(() => server.core.access.view.enabled);
  kit.cutOff(server);
  const callers = new Callers(server.core);
  const admit = (credentials: string | null, isForRegistry = true) =>
    callers.admit({ what: "GET /", credentials, peer: "10.0.0.1:1", isForRegistry });
  return { kit, leader, server, root, admit };
}

test("a partitioned member authenticates registry requests within a second, and no others", async () => {
  const { kit, server, admit } = await partitioned();
  const beganMs = kit.time.now();
  const callers = await kit.time.run(Promise.all(Array.from({ length: 30 }, () => admit(rita))));
  assert.ok(kit.time.now() - beganMs < 1000);
  assert.throws(() => callers[0]?.registry.demand("write", bytesOf("z"), bytesOf("")), /permission denied/);
  for (const [credentials, error] of [
    ["rita:wrong", /authentication failed/],
    ["nobody:secret", /authentication failed/],
    [null, /user name is empty/],
  ] as const) {
    const askedMs = kit.time.now();
    await assert.rejects(kit.time.run(admit(credentials)), error);
    assert.ok(kit.time.now() - askedMs < 1000);
  }
  await assert.rejects(kit.time.run(admit(rita, false)));
  const metadata = { authorization: `Basic ${Buffer.from(rita).toString("base64")}` };
  await assert.rejects(
    server.call(kvService.methods.range, { key: bytesOf("a"), serializable: true }, { metadata }),
    /invalid auth token/,
  );
});

test("an outdated password cannot write to the store, and stops working when the partition heals", async () => {
  const { kit, leader, server, root, admit } = await partitioned();
  await leader.call(authService.methods.userChangePassword, { name: "rita", password: "new" }, root);
  const { registry } = await kit.time.run(admit(rita));
  kit.heal();
  const put = kvService.methods.put.request.create({ key: bytesOf("a") });
  const write = registry.ask((options) => server.storeMember.execute({ kind: "put", ...put }, options));
  await assert.rejects(kit.time.run(write));
  await kit.until(() => server.core.access.view.revision === leader.core.access.view.revision);
  assert.equal((await leader.call(kvService.methods.range, { key: bytesOf("a") }, root)).kvs.length, 0);
  await assert.rejects(kit.time.run(admit(rita)), /authentication failed/);
  assert.equal((await kit.time.run(admit("rita:new"))).user, "rita");
});

test("guessing a password through the registry is throttled", async () => {
  const { kit, admit } = await partitioned();
  const guesses = await kit.time.run(
    Promise.allSettled(Array.from({ length: 30 }, (_, at) => admit(`rita:${at}`))),
  );
  const compared = guesses.filter(
    (guess) => guess.status === "rejected" && /failed/.test(String(guess.reason)),
  );
  assert.equal(compared.length, 10);
});
