/**
 * A rolling restart rejects no write of clients that know all three members. Restarts may follow each other faster
 * than a client reconnects, so calls wait for a connection; no call may fail for any other reason.
 */

import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { Client, credentials, Metadata } from "@grpc/grpc-js";
import type { Server } from "@quorate/daemon";
import { kvService } from "@quorate/etcd-api";
import { unary } from "@quorate/testkit/fixtures/server/grpc-js-calls";
import { clusterSettings, startTestServer } from "@quorate/testkit/fixtures/server/server-fixture";
import type { ServerSettings } from "../../packages/server/src/settings.ts";
import { beginScene, buildGoClient } from "./go-client.ts";

const reason = await buildGoClient();

type Running = { readonly settings: ServerSettings; server: Server };

async function startCluster(): Promise<readonly Running[]> {
  const all = await clusterSettings(["a", "b", "c"]);
  return Promise.all(all.map(async (settings) => ({ settings, server: await startTestServer(settings) })));
}

/** Restarts the leader first, because it must also transfer leadership. */
async function restartAll(members: readonly Running[]): Promise<void> {
  const leads = ({ server }: Running): number => Number(server.storeMember.member.isLeader);
  for (const member of members.toSorted((left, right) => leads(right) - leads(left))) {
    await member.server.stop();
    member.server = await startTestServer(member.settings);
  }
}

const hostsOf = (members: readonly Running[]): string[] =>
  members.map(({ settings }) => new URL(settings.listenClientUrls[0] as string).host);

describe("a rolling restart fails no write", () => {
  test("of clientv3", { skip: reason ?? false }, async () => {
    const members = await startCluster();
    await using writer = beginScene("write", hostsOf(members));
    await writer.line("");
    await restartAll(members);
    writer.child.stdin?.end();
    await writer.ended;
    const told = JSON.parse(writer.stdout[1] ?? "") as {
      readonly puts: number;
      readonly failures: readonly string[];
    };
    assert.deepEqual(told.failures, []);
    assert.ok(told.puts > 0);
  });

  test("of @grpc/grpc-js", async () => {
    const members = await startCluster();
    const client = new Client(`ipv4:${hostsOf(members).join()}`, credentials.createInsecure(), {
      "grpc.service_config": JSON.stringify({ loadBalancingConfig: [{ round_robin: {} }] }),
    });
    const patient = new Metadata({ waitForReady: true });
    let isOver = false;
    const failures: string[] = [];
    const hands = Array.from({ length: 8 }, async (_, hand) => {
      while (!isOver) {
        const put = { key: Buffer.from(`write/${hand}`) };
        const answer = await unary(client, kvService.methods.put, put, 30_000, patient);
        if (answer instanceof Error) failures.push(answer.message);
      }
    });
    await restartAll(members);
    isOver = true;
    await Promise.all(hands);
    client.close();
    assert.deepEqual(failures, []);
  });
});
