/** Replacements in which the old member, the new one or an endpoint is not healthy. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { connect } from "@quorate/client";
import { until } from "@quorate/testkit";
import { clusterSettings, startTestServer } from "@quorate/testkit/fixtures/server/server-fixture";
import { accessOf, type ClusterAccess } from "../src/cluster-access.ts";
import { replaceMember } from "../src/index.ts";
import { readNodes, setMemberStatus } from "../src/members/operator-requests.ts";

const limits = { timeout: 60_000 };

/** Starts a cluster of all names but the last, which is that of the new member. */
async function setUp(...names: string[]) {
  const founders = await clusterSettings(names);
  const joiner = founders.at(-1) ?? assert.fail();
  const initialCluster = joiner.initialCluster.slice(0, -1);
  const servers = await Promise.all(
    founders.slice(0, -1).map((settings) => startTestServer({ ...settings, initialCluster })),
  );
  const access = accessOf({ endpoints: servers.flatMap(({ urls }) => urls) });
  const startNew = () => startTestServer({ ...joiner, clusterState: "existing" });
  const options = { old: "a", name: joiner.name, peerUrls: joiner.advertisePeerUrls };
  return { servers, access, startNew, options };
}

test("an isolated member is replaced although it is the first endpoint", limits, async (t) => {
  const { servers, access, startNew, options } = await setUp("a", "b", "c", "d");
  await setMemberStatus(access, "a", { status: "isolated", force: true });
  await until(() => servers[0]?.storeMember.member.isIsolated === true);
  const added = Promise.withResolvers<unknown>();
  const [{ replaced }, fresh] = await Promise.all([
    replaceMember(access, { ...options, signal: t.signal, onLearnerAdded: added.resolve }),
    added.promise.then(startNew),
  ]);
  assert.equal(replaced?.name, "a");
  await until(() => !fresh.storeMember.member.isLearner);
});

test("an endpoint that only remembers a leader is passed over", limits, async (t) => {
  const { access, startNew, options } = await setUp("a", "b", "c");
  // A learner that is cut off responds like this: it never campaigns, so it keeps its last leader.
  const remembered = await until(async () => {
    const nodes = await readNodes(access);
    return (
      nodes.some(({ role }) => role === "leader") && nodes.map((node) => ({ ...node, status: "unreachable" }))
    );
  });
  const body = Buffer.from(JSON.stringify({ nodes: remembered }));
  const withCutOff: ClusterAccess = {
    endpoints: ["cut-off", ...access.endpoints],
    connectTo: () => access.connectTo(access.endpoints),
    request: async (request) =>
      request.endpoint === "cut-off" ? { status: 200, body } : access.request(request),
  };
  const added = Promise.withResolvers<unknown>();
  const [{ replaced }] = await Promise.all([
    replaceMember(withCutOff, { ...options, signal: t.signal, onLearnerAdded: added.resolve }),
    added.promise.then(startNew),
  ]);
  assert.equal(replaced?.name, "a");
});

test("the old member keeps serving while the new one is down", limits, async (t) => {
  const { servers, access, startNew, options } = await setUp("a", "b", "c");
  const client = await connect({ endpoints: access.endpoints });
  t.after(() => client.close());
  await client.cluster.add(options.peerUrls, { isLearner: true });
  await (await startNew()).stop();
  const isSeenDown = ({ storeMember }: (typeof servers)[number]) =>
    storeMember.member.status().peers.some(({ health, isHealthy }) => health === "failed" && !isHealthy);
  await until(() => servers.every(isSeenDown));

  const interrupt = new AbortController();
  const statuses = new Set<number>();
  const observed: ClusterAccess = {
    ...access,
    async request(request) {
      const pending = access.request(request);
      if (!request.path.endsWith("/replace")) return pending;
      void pending.finally(() => interrupt.abort());
      const read = { endpoint: access.endpoints[0] ?? "", path: "/v3/kv/range", body: { key: "YQ==" } };
      while (!interrupt.signal.aborted) statuses.add((await access.request(read)).status);
      return pending;
    },
  };
  const lines: string[] = [];
  const onStatus = (line: string) => void lines.push(line);
  await assert.rejects(replaceMember(observed, { ...options, signal: interrupt.signal, onStatus }), {
    code: "aborted",
  });
  assert.deepEqual([...statuses], [200]);
  assert.match(lines.join("\n"), /^3\/4 c \(\w+\) does not respond; waiting$/);
});

test("the replacement of a voter that has never started gets a vote", limits, async (t) => {
  const { access, startNew, options } = await setUp("a", "b", "c");
  const [unstarted] = await clusterSettings(["x"]);
  const client = await connect({ endpoints: access.endpoints });
  t.after(() => client.close());
  const old = (await client.cluster.add(unstarted?.advertisePeerUrls ?? [])).id.toString(16);
  await until(async () => (await readNodes(access)).length === 3);
  const added = Promise.withResolvers<unknown>();
  const [{ role }] = await Promise.all([
    replaceMember(access, { ...options, old, signal: t.signal, onLearnerAdded: added.resolve }),
    added.promise.then(startNew),
  ]);
  const members = await client.cluster.members();
  assert.deepEqual([role, ...members.map(({ isLearner }) => isLearner)], ["follower", false, false, false]);
});

test("a replacement that is aborted while it reads the members adds none", limits, async () => {
  const { access, options } = await setUp("a", "b");
  const interrupt = new AbortController();
  const late: ClusterAccess = {
    ...access,
    request: (request) => access.request(request).finally(() => interrupt.abort()),
  };
  await assert.rejects(replaceMember(late, { ...options, signal: interrupt.signal }), { code: "aborted" });
  assert.equal((await readNodes(access)).length, 1);
});
