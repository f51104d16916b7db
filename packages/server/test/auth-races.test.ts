/**
 * Requests that race with changes of users and roles, or reach a member that has not applied them yet.
 */

import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { authService, clusterService, maintenanceService } from "@quorate/etcd-api";
import { putRequest } from "@quorate/store";
import { authKit, grant, loginAs, passwordOf } from "@quorate/testkit/fixtures/server/auth-kit";
import { failureOf, type TestServer } from "@quorate/testkit/fixtures/server/server-kit";
import { bytesOf } from "@quorate/testkit/text";
import { Callers } from "../src/services/callers.ts";

const { roleAdd, userChangePassword, userGrantRole } = authService.methods;
const { defragment, hashKV, moveLeader } = maintenanceService.methods;
const { memberAdd } = clusterService.methods;
const learner = { peerURLs: ["http://d:2380"], isLearner: true };
const request = (credentials: string) => ({ what: "a request", credentials, peer: "10.0.0.9:1234" });
const command = putRequest({ key: bytesOf("a1") });

describe("a request while users and roles change", () => {
  /** Puts a key. A new role overtakes each of the first `races` attempts. */
  async function racingPut(races: number, afterRace: (put: () => Promise<unknown>) => unknown = () => null) {
    const kit = await authKit();
    const server = kit.server();
    const root = await loginAs(server, "root");
    const admission = new Callers(server.core).admit(request(`rita:${passwordOf("rita")}`));
    const caller = await kit.time.run(admission);
    let attempts = 0;
    const put = caller.ask(async (options) => {
      if (attempts++ < races) {
        await server.begin(roleAdd, { name: `role-${attempts}` }, root).response;
        await afterRace(() => caller.ask((other) => server.storeMember.execute(command, other)));
      }
      return server.storeMember.execute(command, options);
    });
    return kit.time.run(put);
  }

  it("succeeds after a series of changes", async () => {
    assert.equal((await racingPut(10)).kind, "put");
  });

  it("is retried although another request of the same call has noticed the change first", async () => {
    assert.equal((await racingPut(1, (put) => put())).kind, "put");
  });

  it("fails with an error that clients retry if the changes never end", async () => {
    const slowly = async (put: () => Promise<unknown>): Promise<void> => {
      for (let count = 0; count < 20; count++) await put();
    };
    assert.equal(await failureOf(racingPut(Infinity, slowly)), "8 etcdserver: too many requests");
  });
});

describe("a member that has not applied the latest change of users", () => {
  async function started() {
    const kit = await authKit({ names: ["a", "b", "c"] });
    const { leader } = kit;
    const lagging = kit.followers[0] as TestServer;
    const [root, rita] = [await loginAs(leader, "root"), await loginAs(leader, "rita")];
    await kit.time.advance(100);
    const missing = async (change: () => Promise<unknown>): Promise<void> => {
      kit.cutOff(lagging);
      await change();
      kit.heal();
    };
    return { kit, leader, lagging, root, rita, missing, callers: new Callers(lagging.core) };
  }

  it("rejects administration with a token from before a password change", async () => {
    const { kit, leader, lagging, root, missing, callers } = await started();
    await missing(() => leader.call(userChangePassword, { name: "root", password: "new" }, root));
    const calls = [
      lagging.begin(defragment, {}, root).response,
      lagging.begin(hashKV, {}, root).response,
      lagging.begin(moveLeader, { targetID: leader.id }, root).response,
      lagging.begin(clusterService.methods.memberRemove, { id: 1n }, root).response,
      callers.administer(request(root.metadata?.["token"] ?? ""), true, async () => undefined),
    ];
    for (const failure of await kit.time.run(Promise.all(calls.map(failureOf))))
      assert.equal(failure, "16 etcdserver: invalid auth token");
  });

  it("does not add a member with a revoked token, however late the change arrives", async () => {
    const { kit, leader, lagging, root } = await started();
    kit.cutOff(lagging);
    await leader.call(userChangePassword, { name: "root", password: "new" }, root);
    const failure = failureOf(lagging.begin(memberAdd, learner, root).response);
    await kit.time.advance(1500);
    kit.heal();
    assert.equal(await kit.time.run(failure), "16 etcdserver: invalid auth token");
    assert.equal(leader.storeMember.member.members().length, 3);
  });

  it("does not add a member anonymously after authentication was enabled", async () => {
    const { kit, leader, lagging, root, missing } = await started();
    await leader.call(authService.methods.authDisable, {}, root);
    await kit.time.advance(100);
    await missing(() => leader.call(authService.methods.authEnable, {}));
    assert.match(await failureOf(lagging.call(memberAdd, learner)), /user name is empty/);
    assert.equal(leader.storeMember.member.members().length, 3);
  });

  it("allows root only diagnostics and reinstatement without a quorum", async () => {
    const { kit, lagging, root, callers } = await started();
    kit.cutOff(lagging);
    const outside = request(root.metadata?.["token"] ?? "");
    assert.match(await failureOf(lagging.call(defragment, {}, root)), /^14 /);
    assert.match(await failureOf(lagging.call(hashKV, {}, root)), /^14 /);
    await assert.rejects(kit.time.run(callers.administer(outside, true, async () => null)), {
      code: "no-quorum",
    });
    await kit.time.run(callers.administer(outside, false, async () => null));
    await kit.time.run(callers.administer({ ...outside, endsOutage: true }, true, async () => null));
  });

  it("is unavailable without a quorum, instead of denying what was just granted", async () => {
    const { kit, leader, lagging, root, rita } = await started();
    kit.cutOff(lagging);
    await leader.call(userGrantRole, { user: "rita", role: "root" }, root);
    assert.match(await failureOf(lagging.call(authService.methods.roleList, {}, rita)), /^14 /);
    assert.equal(await failureOf(lagging.call(defragment, {}, rita)), "7 etcdserver: permission denied");
  });

  it("honours a just-granted permission for a request through another API", async () => {
    const { kit, leader, lagging, root, rita, missing, callers } = await started();
    const outside = request(rita.metadata?.["token"] ?? "");
    const caller = await kit.time.run(callers.admit(outside));
    await missing(() => grant(leader, "ab", "x", "y", 0, root));
    const read = caller.ask(async ({ principal = null }) => {
      const code = lagging.core.access.view.authorizeKeys(principal, [bytesOf("x")], "read");
      return code === null ? { ok: true, response: null } : { ok: false, code };
    });
    await kit.time.run(read);
    await missing(() => leader.call(userGrantRole, { user: "rita", role: "root" }, root));
    await kit.time.run(callers.admitRoot(outside));
  });
});
