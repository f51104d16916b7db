/** Certificates as private CAs really issue them, on the client port and between members. */

import assert from "node:assert/strict";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { connect, startServer } from "@quorate/quorate";
import { freePorts } from "@quorate/testkit";
import { TestAuthority } from "@quorate/testkit/fixtures/test-certificates";

const root = new TestAuthority("root");
const forServers = new TestAuthority("for servers", new TestAuthority("absent"), { usages: ["server"] });
const expired = new TestAuthority("expired", new TestAuthority("absent"), {
  validTo: new Date("2021-01-01"),
});
const forms = [
  ["have an empty subject", root, "", new TestAuthority("")],
  [
    "come from an intermediate CA that is trusted without its root",
    new TestAuthority("issuing", root),
    "a",
    new TestAuthority("sibling", root),
  ],
] as const;

for (const [form, authority, commonName, untrusted] of forms)
  test(`members and clients accept certificates that ${form}`, { timeout: 60_000 }, async (context) => {
    const folder = mkdtempSync(join(tmpdir(), "certificate-forms-"));
    context.after(() => rmSync(folder, { recursive: true }));
    const save = (name: string, text: string): string => {
      writeFileSync(join(folder, name), text);
      return join(folder, name);
    };
    const { cert, key } = authority.issue({ commonName, addresses: ["127.0.0.1"] });
    const files = {
      ...({
        clientCertAuth: true,
        crlFile: null,
        allowedCn: [],
        allowedHostnames: [],
        minVersion: "TLSv1.2",
        maxVersion: "TLSv1.3",
        cipherSuites: [],
      } as const),
      certFile: save("cert", cert),
      keyFile: save("key", key),
      caFile: save("ca", authority.cert + forServers.cert + expired.cert),
    };
    const urls = (await freePorts(4)).map((port) => `https://127.0.0.1:${port}`);
    const start = (at: number) =>
      startServer({
        name: `m${at}`,
        dataDir: join(folder, `m${at}`),
        listenPeerUrls: urls.slice(at, at + 1),
        listenClientUrls: urls.slice(2 + at, 3 + at),
        initialCluster: urls.slice(0, 2).map((url, index) => ({ name: `m${index}`, peerUrls: [url] })),
        clientTls: files,
        peerTls: files,
      });
    const servers = await Promise.all([start(0), start(1)]);
    try {
      const open = (certificate: string, privateKey: string) =>
        connect({ endpoints: urls.slice(2, 3), tls: { ca: authority.cert, certificate, key: privateKey } });
      const rejections = [untrusted, forServers, expired].map((issuer) => {
        const stranger = issuer.issue({ commonName });
        return assert.rejects(open(stranger.cert + issuer.cert + root.cert, stranger.key), {
          code: "unavailable",
        });
      });
      await Promise.all(rejections);
      await using client = await open(cert, key);
      assert.equal((await client.put("key", "v")).revision, 2);
    } finally {
      await Promise.all(servers.map((server) => server.stop()));
    }
  });

test("TLS settings need only the files", { timeout: 60_000 }, async (context) => {
  const folder = mkdtempSync(join(tmpdir(), "certificate-forms-"));
  context.after(() => rmSync(folder, { recursive: true }));
  const { cert, key } = root.issue({ commonName: "a", addresses: ["127.0.0.1"] });
  const files: Record<string, string> = {};
  for (const [name, text] of Object.entries({ certFile: cert, keyFile: key, caFile: root.cert })) {
    files[name] = join(folder, name);
    writeFileSync(join(folder, name), text);
  }
  const urls = (await freePorts(2)).map((port) => `https://127.0.0.1:${port}`);
  const server = await startServer({
    dataDir: join(folder, "data"),
    listenPeerUrls: urls.slice(0, 1),
    advertisePeerUrls: urls.slice(0, 1),
    listenClientUrls: urls.slice(1),
    // The types require every field, but a JavaScript program does not know that.
    clientTls: files as never,
    peerTls: files as never,
  });
  try {
    await using client = await connect({
      endpoints: urls.slice(1),
      tls: { ca: root.cert, certificate: cert, key },
    });
    assert.equal((await client.put("key", "v")).revision, 2);
  } finally {
    await server.stop();
  }
});
