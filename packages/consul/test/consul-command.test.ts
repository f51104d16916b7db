/**
 * The cluster as the real `consul` command shows it.
 */

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { describe, test } from "node:test";
import { promisify } from "node:util";
import { ConsulServer } from "@quorate/consul";
import { until } from "@quorate/member/test/until";
import type { Server } from "@quorate/server";
import { closeLater } from "@quorate/server/test/front-fixture";
import { clusterSettings, startTestServer } from "@quorate/server/test/front-server-fixture";
import { startGuardedServer } from "@quorate/server/test/guarded-server";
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
      return { name: settings.name, server, member, address, url: await serve(server) };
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
  test("is the member's own, and is returned without a quorum only if it may be stale", async (context) => {
    const roles = await startCluster();
    type Self = { readonly Stats: { readonly raft: Readonly<Record<string, string>> } };
    // Polled, because a busy machine may hold an election at any time.
    await until(async () => {
      const { follower } = await roles();
      const { raft } = ((await (await fetch(`${follower.url}/v1/agent/self`)).json()) as Self).Stats;
      const { commit, term } = follower.member.status();
      const shown = ["state", "commit_index", "term", "num_peers"].map((name) => raft[name]);
      return shown.join() === `Follower,${commit},${term},1`;
    });

    await context.test("consul info and list-peers show it", { skip: skipWithoutConsul }, async () => {
      let output = "";
      const isShown = async (): Promise<boolean> => {
        const { leader, follower } = await roles();
        const commands = ["info", "operator raft list-peers"];
        output = (await Promise.all(commands.map((words) => consul(follower.url, words).catch(String)))).join(
          "",
        );
        const lines = output.replace(/ +(?:[\da-f-]{36} +)?/g, " ");
        return [
          "\tleader = false\n",
          `\tleader_addr = ${leader.address}\n`,
          "\tmembers = 2\n",
          `\n${leader.name} ${leader.address} leader true`,
          `\n${follower.name} ${follower.address} follower true`,
        ].every((line) => lines.includes(line));
      };
      await until(isShown, () => `the cluster's state in ${output}`);
    });

    const { leader, follower } = await roles();
    await follower.server.stop();
    await until(() => leader.member.health().hasLostQuorum);
    const path = `${leader.url}/v1/operator/raft/configuration`;
    assert.equal(await (await fetch(path)).text(), "No cluster leader");
    const { Servers } = (await (await fetch(`${path}?stale`)).json()) as { Servers: { Leader: boolean }[] };
    assert.deepEqual(
      Servers.map(({ Leader }) => Leader),
      [false, false],
    );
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
