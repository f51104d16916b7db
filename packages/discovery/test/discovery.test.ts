/** Instance lists: sent by members, cached through outages, and accepted only from well-informed members. */

import assert from "node:assert/strict";
import { readdirSync, statSync } from "node:fs";
import { join } from "node:path";
import { describe, test } from "node:test";
import { scratch, until } from "@quorate/testkit";
import { offered, open, ownPort, startMembers, urlsOf } from "@quorate/testkit/fixtures/discovery";

const web = { service: "web", address: "127.0.0.1", port: await ownPort() } as const;

describe("an instance list", () => {
  test("is kept while all members are down, and a new client loads it from disk", async (context) => {
    const members = await startMembers(1);
    const cacheDir = join(scratch(), "cache");
    const { registry } = open(context, urlsOf(members), { cacheDir });
    const { registry: other } = open(context, urlsOf(members));
    await other.register({ ...web, id: "one" });
    await until(() => offered(registry) === "one");
    const service = registry.service("web");
    assert.equal(service.ageMs, 0);
    await members[0]?.stop();
    await until(() => service.ageMs > 0);
    assert.equal(offered(registry), "one");
    assert.equal(service.pick()?.id, "one");

    const [file = ""] = readdirSync(cacheDir);
    assert.match(file, /^web-[0-9a-f]{16}\.json$/);
    assert.equal(statSync(join(cacheDir, file)).mode & 0o777, 0o600);
    const { registry: late, events } = open(context, urlsOf(members), { cacheDir });
    await late.service("web").ready();
    assert.equal(late.service("web").pick()?.id, "one");
    const { source, isFollowed } = late.service("web").standing;
    assert.deepEqual([source, isFollowed], ["disk", false]);
    assert.ok(late.service("web").ageMs > 0);
    assert.ok(events.some(({ type }) => type === "list-from-disk"));
    await members[0]?.start();
    await until(() => late.service("web").standing.source === "member");
  });

  test("is not replaced by the empty list of a partitioned member", async (context) => {
    const members = await startMembers(3);
    const [one, two, three] = members;
    assert.ok(one !== undefined && two !== undefined && three !== undefined);
    three.isolate(true);
    const { registry: other } = open(context, [one.url]);
    await other.register({ ...web, id: "one" });
    const { registry, events } = open(context, [one.url, three.url]);
    // It may ask the member that is cut off first, and leaves it for the one that knows a leader.
    await until(() => offered(registry) === "one");
    assert.equal(registry.service("web").standing.told?.member, "a");
    await one.stop();
    await until(() => events.some((event) => event.type === "list-kept" && event.member === "c"));
    const service = registry.service("web");
    assert.equal(offered(registry), "one");
    assert.ok(service.standing.isKept && service.ageMs > 0);
  });

  test("is served by each side of a partition, and converges after it heals", async (context) => {
    const members = await startMembers(3);
    const [one, , three] = members;
    assert.ok(one !== undefined && three !== undefined);
    const { registry: majority } = open(context, [one.url]);
    const { registry: minority } = open(context, [three.url]);
    await majority.register({ ...web, id: "before" });
    await until(() => offered(minority) === "before");
    three.isolate(true);
    await until(() => minority.service("web").standing.told?.hasQuorum === false);
    await Promise.all([
      majority.register({ ...web, id: "here" }),
      minority.register({ ...web, id: "there" }),
    ]);
    await until(() => offered(majority) === "before here" && offered(minority) === "before there");
    await until(() => minority.service("web").standing.told?.missingMembers.join() === "a,b");
    assert.ok(minority.service("web").ageMs > 0);
    three.isolate(false);
    await until(() => [majority, minority].every((side) => offered(side) === "before here there"));
  });
});

describe("a change", () => {
  test("reaches iterators, slow ones get only the latest, and a drain waits for them", async (context) => {
    const members = await startMembers(1);
    const { registry } = open(context, urlsOf(members));
    const { registry: other, events } = open(context, urlsOf(members));
    const registration = await other.register({ ...web, id: "one" });
    const seen: string[] = [];
    let drained: Promise<readonly string[]> | null = null;
    let isDrained = false;
    for await (const instances of registry.service("web")) {
      seen.push(instances.map(({ id, isOffered }) => `${id} ${isOffered}`).join());
      if (seen.at(-1) === "one true")
        drained = registration.drain().finally(() => {
          isDrained = true;
        });
      if (seen.at(-1) !== "one false") continue;
      // The member has told everybody; it is this loop that it waits for.
      await until(() => registry.service("web").pick() === null);
      await new Promise((resolve) => setTimeout(resolve, 50));
      assert.ok(!isDrained);
      break;
    }
    assert.deepEqual(await drained, []);
    assert.ok(events.some((event) => event.type === "drained" && event.unconfirmed.length === 0));
    await registration.deregister();
  });
});
