/**
 * The cluster as the real `consul` command shows it.
 */

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { describe, test } from "node:test";
import { promisify } from "node:util";
import { ConsulServer } from "@quorate/consul";
import type { Server } from "@quorate/daemon";
import { until } from "@quorate/testkit";
import { ConsulCluster } from "@quorate/testkit/fixtures/consul/consul-cluster";
import type { VirtualHost } from "@quorate/testkit/fixtures/member/virtual-host";
import { closeLater } from "@quorate/testkit/fixtures/rpc/rpc-fixture";
import { startGuardedServer } from "@quorate/testkit/fixtures/server/auth-json-server";
import { clusterSettings, startTestServer } from "@quorate/testkit/fixtures/server/server-fixture";
import { consulEnv, consulProgram, skipWithoutConsul } from "./real-consul.ts";

/** Opens Consul's API in front of a member; returns its URL. */
async function serve(server: Server): Promise<string> {
  const front = await ConsulServer.listen({ urls: ["http://127.0.0.1:0"] });
  closeLater(() => front.stop());
  await front.open(server);
  return front.urls[0] as string;
}

/** The command's output. @throws Error with its error output */
async function consul(url: string, words: string): Promise<string> {
  const env = { ...consulEnv, CONSUL_HTTP_ADDR: url };
  return (await promisify(execFile)(consulProgram, words.split(" "), { env })).stdout;
}

/** Two members, the leader first. */
async function startCluster() {
  const all = await clusterSettings(["a", "b"]);
  const started = await Promise.all(
    all.map(async (settings) => {
      const server = await startTestServer(settings);
      const { member } = server.storeMember;
      const address = new URL(settings.advertisePeerUrls[0] as string).host;
      return { name: settings.name, member, address, url: await serve(server) };
    }),
  );
  const roles = () => {
    const leader = started.find(({ member }) => member.status().role === "leader");
    const follower = started.find((each) => each !== leader);
    return leader && follower && { leader, follower };
  };
  return () => until(roles);
}

describe("a cluster's state", { timeout: 150_000 }, () => {
  test("comes from the local member, and needs a quorum unless stale reads are allowed", async () => {
    const cluster = await ConsulCluster.started();
    const { member } = cluster.all.on(cluster.hosts[0] as VirtualHost);
    const read = async <Value>(path: string): Promise<Value> =>
      JSON.parse((await cluster.send(`GET /v1/${path}`)).text) as Value;
    type Raft = { readonly Servers: readonly { readonly Leader: boolean; readonly Voter: boolean }[] };
    const counts = ({ Servers }: Raft): readonly number[] =>
      (["Leader", "Voter"] as const).map((field) => Servers.filter((server) => server[field]).length);
    await cluster.told("PUT /v1/kv/a", "1");
    assert.deepEqual(counts(await read("operator/raft/configuration")), [1, 3]);
    const { Stats } = await read<{ readonly Stats: { readonly raft: Record<string, string> } }>("agent/self");
    const { commit, term, role } = member.status();
    assert.deepEqual(
      ["state", "commit_index", "term", "num_peers"].map((name) => Stats.raft[name]),
      [role === "leader" ? "Leader" : "Follower", `${commit}`, `${term}`, "2"],
    );
    for (const host of cluster.hosts.slice(1)) cluster.kill(host);
    assert.match(await cluster.told("GET /v1/operator/raft/configuration"), /^500 No cluster leader/);
    assert.deepEqual(counts(await read("operator/raft/configuration?stale")), [0, 3]);
  });

  test("is shown by consul info and list-peers", { skip: skipWithoutConsul }, async () => {
    const roles = await startCluster();
    let output = "";
    const isShown = async (): Promise<boolean> => {
      const { leader, follower } = await roles();
      const body = '{"Name":"web","Checks":[{"TTL":"1h"},{"TTL":"1h"}]}';
      await fetch(`${follower.url}/v1/agent/service/register`, { method: "PUT", body });
      const outputs = ["info", "operator raft list-peers"].map((words) =>
        consul(follower.url, words).catch(String),
      );
      output = (await Promise.all(outputs)).join("");
      const lines = output.replace(/ +(?:[\da-f-]{36} +)?/g, " ");
      return [
        "\tchecks = 2\n\tservices = 1\n",
        "\tleader = false\n",
        `\tleader_addr = ${leader.address}\n`,
        "\tmembers = 2\n",
        `\n${leader.name} ${leader.address} leader true`,
        `\n${follower.name} ${follower.address} follower true`,
      ].every((line) => lines.includes(line));
    };
    // Polled, because a busy machine may hold an election at any time.
    await until(isShown, () => `the cluster's state in ${output}`);
  });

  test("needs a user while authentication is enabled", { skip: skipWithoutConsul }, async () => {
    const { server, rita } = await startGuardedServer();
    const url = await serve(server);
    const [info, peers] = await Promise.all(
      ["info", "operator raft list-peers"].map(async (words) => {
        await assert.rejects(consul(url, words), /403/);
        return consul(url, `${words} -token ${rita}`);
      }),
    );
    assert.match(info ?? "", /acl = enabled/);
    assert.match(peers ?? "", / leader /);
  });
});
