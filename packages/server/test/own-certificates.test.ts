/**
 * Self-signed certificates, for clients and between members.
 */

import assert from "node:assert/strict";
import { readFile, stat } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";
import { kvService } from "@quorate/etcd-api";
import { freePort } from "@quorate/testkit";
import { TestClient } from "@quorate/testkit/fixtures/rpc/grpc-client";
import { closeLater } from "@quorate/testkit/fixtures/rpc/rpc-fixture";
import {
  singleSettings,
  startTestServer,
  temporaryDirectory,
} from "@quorate/testkit/fixtures/server/server-fixture";
import type { TlsSettings } from "../src/settings.ts";

const { put, range } = kvService.methods;
const key = Buffer.from("a");

function ownTls(directory: string, name: string): TlsSettings {
  return {
    ...{
      certFile: join(directory, `certificates/${name}.crt`),
      keyFile: join(directory, `certificates/${name}.key`),
      caFile: null,
      crlFile: null,
    },
    ...{ selfSigned: { hosts: ["127.0.0.1", "::1", "localhost"], years: 1 }, clientCertAuth: false },
    ...{ allowedCn: [], allowedHostnames: [], cipherSuites: [] },
    ...({ minVersion: "TLSv1.2", maxVersion: "TLSv1.3" } as const),
  };
}

test("a self-signed certificate is generated once, and clients can trust it", async () => {
  const dataDir = await temporaryDirectory();
  const settings = await singleSettings({
    ...{ dataDir, listenClientUrls: ["https://127.0.0.1:0"] },
    clientTls: ownTls(dataDir, "client"),
  });
  const first = await startTestServer(settings);
  const certFile = join(settings.dataDir, "certificates/client.crt");
  const ca = await readFile(certFile, "utf8");
  const client = new TestClient(first.urls[0] ?? "", { ca });
  assert.equal((await client.call(put, { key })).code, 0);
  client.close();
  await first.stop();
  const { mode } = await stat(join(settings.dataDir, "certificates/client.key"));
  assert.equal(mode & 0o777, 0o600);
  await startTestServer(settings);
  assert.equal(await readFile(certFile, "utf8"), ca);
});

test("members with self-signed certificates form a cluster", async () => {
  const names = ["a", "b"];
  const initialCluster = await Promise.all(
    names.map(async (name) => ({ name, peerUrls: [`https://127.0.0.1:${await freePort()}`] })),
  );
  const servers = await Promise.all(
    initialCluster.map(async ({ name, peerUrls }) => {
      const dataDir = await temporaryDirectory();
      const urls = { listenPeerUrls: peerUrls, advertisePeerUrls: peerUrls };
      const peerTls = ownTls(dataDir, "peer");
      return startTestServer(await singleSettings({ ...urls, name, dataDir, initialCluster, peerTls }));
    }),
  );
  const [one, other] = servers.map((server) => new TestClient(server.urls[0] ?? ""));
  assert.ok(one && other);
  closeLater(() => one.close());
  closeLater(() => other.close());
  assert.equal((await one.call(put, { key })).code, 0);
  assert.equal((await other.call(range, { key })).code, 0);
});
