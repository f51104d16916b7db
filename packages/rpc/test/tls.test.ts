import assert from "node:assert/strict";
import { rename, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { before, describe, test } from "node:test";
import { type ConnectionOptions, connect as tlsConnect } from "node:tls";
import { KeyValue, kvService, RangeResponse } from "@quorate/etcd-api";
import { scratch } from "@quorate/testkit";
import { testBudget } from "@quorate/testkit/fixtures/budget";
import { TestClient } from "@quorate/testkit/fixtures/rpc/grpc-client";
import { closeLater, serve } from "@quorate/testkit/fixtures/rpc/rpc-fixture";
import { toyRouter } from "@quorate/testkit/fixtures/rpc/toy-router";
import {
  type CertificateFields,
  type Issued,
  pemOf,
  TestAuthority,
} from "@quorate/testkit/fixtures/test-certificates";
import type { RpcEvent } from "../src/listen/rpc-event.ts";
import { opensslCiphers } from "../src/listen/tls-credentials.ts";
import type { TlsSettings } from "../src/listen/tls-settings.ts";

const { range } = kvService.methods;
const authority = new TestAuthority("clients' authority");
const stranger = new TestAuthority("somebody else");
let directory = "";

before(async () => {
  directory = scratch();
  closeLater(() => rm(directory, { recursive: true }));
});

const server: CertificateFields = { commonName: "server", dnsNames: ["localhost"], addresses: ["127.0.0.1"] };

/** Writes files for a server and gives its settings. */
async function files(
  changes: Partial<TlsSettings> = {},
  issued: Issued = authority.issue(server),
): Promise<TlsSettings> {
  const path = (name: string): string => join(directory, name);
  await writeFile(path("cert.pem"), issued.cert);
  await writeFile(path("key.pem"), issued.key);
  await writeFile(path("ca.pem"), authority.cert);
  return {
    certFile: path("cert.pem"),
    keyFile: path("key.pem"),
    caFile: null,
    clientCertAuth: false,
    crlFile: null,
    allowedCn: [],
    allowedHostnames: [],
    minVersion: "TLSv1.2",
    maxVersion: "TLSv1.3",
    cipherSuites: [],
    ...changes,
  };
}

async function serveTls(tls: TlsSettings) {
  const names: (string | null)[] = [];
  const fixture = await serve(
    {
      range: (_request, context) => {
        names.push(context.certificateName);
        return RangeResponse.create();
      },
    },
    { urls: ["https://localhost:0"], tls },
  );
  return { ...fixture, names };
}

/** Makes a call over a connection of its own; `refused` if it does not come to one. */
async function attempt(url: string, options: ConnectionOptions = {}): Promise<string> {
  const client = new TestClient(url, { ca: authority.cert, ...options });
  const failed = new Promise<string>((resolve) => {
    client.session.on("error", () => resolve("refused"));
    client.session.on("close", () => resolve("refused"));
  });
  try {
    return await Promise.race([
      failed,
      client.call(range, {}).then(({ code }) => (code === 0 ? "ok" : "refused")),
    ]);
  } finally {
    client.close();
  }
}

describe("TLS", () => {
  test("serves HTTP/1.1 and HTTP/2, with and without ALPN", async () => {
    const { url } = await serveTls(await files());
    assert.equal(await attempt(url), "ok");
    const port = Number(new URL(url).port);
    const text = (ALPNProtocols: string[] | null, bytes: string): Promise<string> =>
      new Promise((resolve, reject) => {
        const socket = tlsConnect({
          host: "localhost",
          port,
          ca: authority.cert,
          ...(ALPNProtocols === null ? {} : { ALPNProtocols }),
        });
        socket.on("error", reject);
        socket.write(Buffer.from(bytes, "latin1"));
        socket.once("data", (data: Buffer) => {
          resolve(data.toString("latin1"));
          socket.destroy();
        });
      });
    const request = "GET /nope HTTP/1.1\r\nHost: localhost\r\n\r\n";
    assert.match(await text(["http/1.1"], request), /^HTTP\/1\.1 404/);
    assert.match(await text(null, request), /^HTTP\/1\.1 404/);
    const preface = "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0";
    // The server's SETTINGS.
    assert.equal((await text(null, preface)).charCodeAt(3), 4);
    assert.equal((await text(["h2"], preface)).charCodeAt(3), 4);
  });

  test("disconnects a plaintext client, and keeps serving others", async () => {
    const { url, events } = await serveTls(await files());
    const plain = new TestClient(url.replace("https", "http"));
    closeLater(() => plain.close());
    await new Promise((resolve) => plain.session.on("close", resolve));
    assert.equal(await attempt(url), "ok");
    assert.ok(events.some(({ kind }) => kind === "client-refused"));
  });

  test("uses the configured versions and cipher suites", async () => {
    const suite = "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256";
    const { url } = await serveTls(await files({ maxVersion: "TLSv1.2", cipherSuites: [suite] }));
    assert.equal(await attempt(url, { minVersion: "TLSv1.3" }), "refused");
    assert.equal(await attempt(url, { ciphers: "ECDHE-ECDSA-AES256-GCM-SHA384" }), "refused");
    assert.equal(await attempt(url, { ciphers: "ECDHE-ECDSA-AES128-GCM-SHA256" }), "ok");
    assert.throws(
      () => opensslCiphers(["TLS_NOPE"]),
      /unknown cipher suite "TLS_NOPE"; the supported suites are/,
    );
  });
});

describe("client certificates", () => {
  const demanded = { caFile: "", clientCertAuth: true } as const;
  const withCa = async (changes: Partial<TlsSettings> = {}): Promise<TlsSettings> =>
    files({ ...demanded, caFile: join(directory, "ca.pem"), ...changes });

  test("are required and verified, and the common name identifies the client", async () => {
    const { url, names } = await serveTls(await withCa());
    assert.equal(await attempt(url), "refused");
    assert.equal(await attempt(url, stranger.issue({ commonName: "root" })), "refused");
    assert.equal(await attempt(url, authority.issue({ commonName: "alice" })), "ok");
    assert.deepEqual(names, ["alice"]);
  });

  test("are also required with only a CA file, but then identify no user", async () => {
    const { url, names } = await serveTls(await withCa({ clientCertAuth: false }));
    assert.equal(await attempt(url), "refused");
    assert.equal(await attempt(url, authority.issue({ commonName: "root" })), "ok");
    assert.deepEqual(names, [null]);
  });

  test("identify no user without a CA", async () => {
    const { url, names } = await serveTls(await files());
    assert.equal(await attempt(url, authority.issue({ commonName: "root" })), "ok");
    assert.deepEqual(names, [null]);
  });

  test("can be restricted to allowed names", async () => {
    const byCn = await serveTls(await withCa({ allowedCn: ["alice"] }));
    assert.equal(await attempt(byCn.url, authority.issue({ commonName: "alice" })), "ok");
    assert.equal(await attempt(byCn.url, authority.issue({ commonName: "bob" })), "refused");
    const byHost = await serveTls(await withCa({ allowedHostnames: ["client.example"] }));
    const named = authority.issue({ commonName: "x", dnsNames: ["client.example"] });
    assert.equal(await attempt(byHost.url, named), "ok");
    assert.equal(
      await attempt(byHost.url, authority.issue({ commonName: "client", dnsNames: ["a.example"] })),
      "refused",
    );
    assert.ok(byHost.events.some((event) => "what" in event && /none of the allowed names/.test(event.what)));
  });

  test("are rejected only if revoked, by a PEM or DER list of any age", async () => {
    const between = new TestAuthority("between", authority);
    const [good, bad] = [authority.issue({ commonName: "good" }), authority.issue({ commonName: "bad" })];
    const { cert, key } = between.issue({ commonName: "deep" });
    const deep = { cert: cert + between.cert, key };
    const caFile = join(directory, "both.pem");
    await writeFile(caFile, authority.cert + between.cert);
    const longAgo = new Date("2021-01-01T00:00:00Z");
    const crlFile = join(directory, "crl");
    const list = authority.revoke([bad.cert], longAgo);
    for (const contents of [list, pemOf(list, "X509 CRL")]) {
      await writeFile(crlFile, contents);
      const { url, events } = await serveTls(await withCa({ caFile, crlFile }));
      const told = await Promise.all([good, bad, deep].map((issued) => attempt(url, issued)));
      assert.deepEqual(told, ["ok", "refused", "ok"]);
      assert.ok(
        events.some((event) => event.kind === "tls-warning" && /out of date since 2021/.test(event.what)),
      );
      // The list counts for the next connection, and for authorities between.
      await writeFile(crlFile, authority.revoke([between.cert], longAgo));
      assert.deepEqual(await Promise.all([bad, deep].map((issued) => attempt(url, issued))), [
        "ok",
        "refused",
      ]);
    }
  });

  test("that are rejected are reported with subject, address, reason and remedy", async () => {
    const { url, events } = await serveTls(await withCa({ allowedHostnames: ["10.1.2.3", "*.example"] }));
    const named = { commonName: "y", dnsNames: ["a.example"] };
    const cases: readonly (readonly [Issued | object, RegExp])[] = [
      [{}, /^null it presented no certificate\. Configure it with a certificate/],
      [stranger.issue(named), /^CN=y its certificate is signed by an unknown CA \(CN=somebody else\)\. Have/],
      [
        authority.issue({ ...named, usages: ["server"] }),
        /^CN=y .* is not valid for clients\. .* clientAuth/,
      ],
      [authority.issue({ ...named, validTo: new Date("2021-01-01") }), /^CN=y .* expired on .* 2021 .*Renew/],
      [authority.issue({ commonName: "a.example" }), /^CN=a\.example .* none of the allowed names\. Issue/],
    ];
    for (const [at, [issued, expected]] of cases.entries()) {
      assert.equal(await attempt(url, issued), "refused");
      const refused = events.filter((event) => event.kind === "certificate-refused");
      const { peer = "", subject, what, remedy } = refused[at] ?? {};
      assert.match(`${subject} ${what}. ${remedy}`, expected);
      assert.match(peer, /:\d+$/);
    }
    assert.equal(await attempt(url, authority.issue({ commonName: "x", addresses: ["10.1.2.3"] })), "ok");
  });

  test("are verified on every connection, including resumed sessions", async () => {
    const crlFile = join(directory, "resumed-crl");
    await writeFile(crlFile, authority.revoke([]));
    const { url } = await serveTls(await withCa({ crlFile }));
    const issued = authority.issue({ commonName: "x" });
    const { port, hostname } = new URL(url);
    const session = await new Promise<Buffer | undefined>((resolve) => {
      const options = { host: hostname, port: Number(port), ca: authority.cert, ALPNProtocols: ["http/1.1"] };
      const socket = tlsConnect({ ...options, ...issued });
      let last: Buffer | undefined;
      socket.on("session", (told) => {
        last = told;
      });
      socket.on("close", () => resolve(last));
      socket.on("data", () => socket.end());
      socket.write("GET /nope HTTP/1.1\r\nHost: localhost\r\n\r\n");
    });
    assert.equal(await attempt(url, { ...issued, session }), "ok");
    await writeFile(crlFile, authority.revoke([issued.cert]));
    assert.equal(await attempt(url, { ...issued, session }), "refused");
  });
});

describe("reloading", () => {
  const told = (events: readonly RpcEvent[], kind: RpcEvent["kind"]): number =>
    events.filter((event) => event.kind === kind).length;

  test("a new certificate and CA apply to new connections, and existing ones stay open", async () => {
    const settings = await files({ caFile: join(directory, "ca.pem"), clientCertAuth: true });
    const { url, front, events } = await serveTls(settings);
    const old = new TestClient(url, { ca: authority.cert, ...authority.issue({ commonName: "old" }) });
    closeLater(() => old.close());
    assert.equal((await old.call(range, {})).code, 0);
    const next = new TestAuthority("next");
    const issued = next.issue(server);
    await writeFile(settings.certFile, issued.cert);
    await writeFile(settings.keyFile, issued.key);
    await writeFile(settings.caFile ?? "", next.cert);
    assert.equal(await front.reloadTls(), true);
    assert.equal(told(events, "tls-reloaded"), 1);
    assert.equal((await old.call(range, {})).code, 0);
    assert.equal(await attempt(url, { ca: next.cert, ...next.issue({ commonName: "new" }) }), "ok");
    assert.equal(await attempt(url, { ca: next.cert, ...authority.issue({ commonName: "old" }) }), "refused");
  });

  test("a changed file applies to the next connection without an explicit reload", async () => {
    const settings = await files();
    const { url } = await serveTls(settings);
    for (const name of ["one", "two"]) {
      const next = new TestAuthority(name);
      const issued = next.issue(server);
      await writeFile(settings.certFile, issued.cert);
      await writeFile(settings.keyFile, issued.key);
      assert.equal(await attempt(url, { ca: next.cert }), "ok");
    }
  });

  test("mismatched files leave the current credentials in place", async () => {
    const settings = await files();
    const { url, front, events } = await serveTls(settings);
    // In one step: a look that is under way must not see half of a file, which is one more thing to tell.
    const replace = async (file: string, text: string): Promise<void> => {
      await writeFile(`${file}.new`, text);
      await rename(`${file}.new`, file);
    };
    const texts = [
      () => replace(settings.keyFile, stranger.issue(server).key),
      () => replace(settings.certFile, "nonsense"),
      () => rm(settings.certFile),
    ];
    for (const spoil of texts) {
      await spoil();
      assert.equal(await front.reloadTls(), false);
      assert.equal(await attempt(url), "ok");
    }
    // Whoever connects has the files looked at too, and may be the first to find them bad.
    const causes = new Set(events.flatMap((event) => (event.kind === "tls-reload-failed" ? event.what : [])));
    assert.equal(causes.size, 3);
  });

  test("invalid settings are rejected at startup with a remedy", async () => {
    const cases: readonly [Partial<TlsSettings>, RegExp][] = [
      [{ certFile: join(directory, "none.pem") }, /none\.pem cannot be read: .*; check that it exists/],
      [{ keyFile: join(directory, "ca.pem") }, /ca\.pem cannot be used: .*; it must be PEM/],
      [{ clientCertAuth: true }, /no trusted CA file/],
      [{ caFile: join(directory, "key.pem") }, /key\.pem holds no certificate/],
      [{ allowedCn: ["a"], allowedHostnames: ["b"] }, /mutually exclusive/],
      [{ minVersion: "TLSv1.3", maxVersion: "TLSv1.2" }, /TLSv1\.3, is above/],
    ];
    for (const [changes, expected] of cases) {
      await assert.rejects(serveTls(await files(changes)), (error: Error) => {
        assert.match(error.message, expected);
        return true;
      });
    }
  });
});

test("clients that read lose no message if more of them get a large one than the budget holds at once", async () => {
  const { rangeStream } = kvService.methods;
  const count = 100;
  const rangeResponse = RangeResponse.create({ kvs: [KeyValue.create({ value: new Uint8Array(100_000) })] });
  const allArrived = Promise.withResolvers<void>();
  let arrived = 0;
  const router = toyRouter();
  router.serverStream(rangeStream, async (_request, { account }, sink) => {
    if (++arrived === count) allArrived.resolve();
    await allArrived.promise;
    if (account?.hasRoom === false) await account.nextStep();
    sink.write({ rangeResponse });
  });
  const options = { router, budget: testBudget(), urls: ["https://127.0.0.1:0"], tls: await files() };
  const { url } = await serve({}, options);
  const clients = Array.from({ length: count }, () => new TestClient(url, { ca: authority.cert }));
  for (const client of clients) closeLater(() => client.close());
  const endings = await Promise.all(clients.map((client) => client.call(rangeStream, {})));
  assert.equal(endings.filter(({ code, messages }) => code === 0 && messages.length === 1).length, count);
});
