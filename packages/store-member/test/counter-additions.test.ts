/** Additions to counters in a cluster. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { StoreCluster } from "@quorate/testkit/fixtures/member/virtual-store";
import { bytesOf } from "@quorate/testkit/text";
import type { StoreMember } from "../src/index.ts";
import { ToyKeys } from "./toy-keys.ts";

const names = ["a", "b", "c"];

async function addOne({ counters }: StoreMember, ...keys: string[]) {
  const additions = keys.map((key) => ({ key: bytesOf(key), amount: 1 }));
  const result = await counters.add(additions, {});
  assert.ok(result.ok);
  return result.response.outcomes;
}

test("additions: those that race at all members take one log entry each", async () => {
  const all = await StoreCluster.started({ names });
  await all.cluster.advance(2000);
  const { member } = await all.leader();
  const before = member.commitIndex;
  const members = [...all.cluster.hosts.values()].map((host) => all.on(host));
  const addTen = async (at: StoreMember) => {
    const outcomes = [];
    while (outcomes.length < 10) outcomes.push(...(await addOne(at, "hits")));
    return outcomes;
  };
  const outcomes = (await all.run(Promise.all(members.map(addTen)))).flat();
  assert.deepEqual(new Set(outcomes), new Set(Array.from({ length: 30 }, (_, at) => at)));
  assert.equal(member.commitIndex - before, 30);
});

test("additions: a key under an encrypted prefix is declined", async () => {
  const settings = () => ({ keys: new ToyKeys("one"), prefixes: [bytesOf("secrets/")] });
  const encryptionOf = Object.fromEntries(names.map((name) => [name, settings()]));
  const all = await StoreCluster.started({ names, encryptionOf });
  await all.cluster.advance(2000);
  assert.deepEqual(await all.run(addOne(all.follower(), "secrets/hits", "hits")), ["declined", 0]);
  assert.equal(await all.get(all.follower(), "secrets/hits"), null);
});
