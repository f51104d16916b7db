/**
 * Certificates without a connection: for which hosts they are, which are revoked, and in which forms files may be.
 */

import assert from "node:assert/strict";
import { createPrivateKey, X509Certificate } from "node:crypto";
import { rename, rm, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { describe, it } from "node:test";
import { scratch } from "@quorate/testkit";
import { TestAuthority } from "@quorate/testkit/fixtures/test-certificates";
import { CredentialFiles, type Credentials } from "../src/certificates/credential-files.ts";
import { pemOf } from "../src/certificates/der.ts";
import { isForHost } from "../src/certificates/host-names.ts";
import { readRevocationLists, revokedSerial } from "../src/certificates/revocation-list.ts";

const authority = new TestAuthority("Root");
const derOf = (pem: string): Buffer => new X509Certificate(pem).raw;

describe("host name verification", () => {
  const { cert } = authority.issue({
    commonName: "common.example",
    dnsNames: [
      "one.example",
      "*.wide.example",
      "*.local",
      "UPPER.example",
      "odd name",
      "a, DNS:inner.example",
    ],
    addresses: ["10.0.0.1"],
  });
  const certificate = new X509Certificate(cert);
  const cases: readonly (readonly [host: string, is: boolean])[] = [
    ["one.example", true],
    ["ONE.example", true],
    ["one.example.", true],
    ["upper.example", true],
    ["odd name", true],
    ["a, DNS:inner.example", true],
    ["inner.example", false],
    ["10.0.0.1", true],
    ["10.0.0.2", false],
    ["common.example", false],
    ["a.wide.example", true],
    ["a.b.wide.example", false],
    ["wide.example", false],
    [".wide.example", false],
    // What is no host name is compared as it is.
    ["*.wide.example", true],
    ["etcd-0.local", true],
    ["local", false],
    ["", false],
  ];
  for (const [host, is] of cases)
    it(`${is ? "accepts" : "rejects"} "${host}"`, () => assert.equal(isForHost(certificate, host), is));

  it("matches no host if the certificate has only a common name", () => {
    const plain = new X509Certificate(authority.issue({ commonName: "one.example" }).cert);
    assert.equal(isForHost(plain, "one.example"), false);
  });
});

describe("a revocation list", () => {
  const [revoked, good] = ["revoked", "good"].map((commonName) => authority.issue({ commonName }).cert);
  assert.ok(revoked && good);

  it("revokes what its CA has listed, in DER and in PEM, however old it is", () => {
    const list = authority.revoke([revoked], new Date("2021-01-01T00:00:00Z"));
    const text = Buffer.from(`some words\n${pemOf(list, "X509 CRL")}`);
    for (const file of [list, text]) {
      const lists = readRevocationLists(file);
      assert.equal(lists[0]?.nextUpdateMs, Date.parse("2021-01-01T00:00:00Z"));
      const serial = new X509Certificate(revoked).serialNumber.toLowerCase();
      assert.equal(revokedSerial(lists, [derOf(revoked)]), serial);
      assert.equal(revokedSerial(lists, [derOf(good)]), null);
    }
  });

  it("does not affect another CA's certificates with the same serial number", () => {
    const other = new TestAuthority("Other");
    const lists = readRevocationLists(other.revoke([revoked]));
    assert.equal(revokedSerial(lists, [derOf(revoked)]), null);
  });

  it("revokes an intermediate CA, and all that it has signed", () => {
    const between = new TestAuthority("Between", authority);
    const chain = [derOf(between.issue({ commonName: "x" }).cert), derOf(between.cert)];
    assert.equal(revokedSerial(readRevocationLists(authority.revoke([])), chain), null);
    assert.notEqual(revokedSerial(readRevocationLists(authority.revoke([between.cert])), chain), null);
  });

  it("is rejected if it is malformed", () => {
    const list = authority.revoke([revoked]);
    for (const file of [Buffer.from("x"), Buffer.alloc(0), derOf(good), list.subarray(0, 100)])
      assert.throws(() => readRevocationLists(file), Error);
  });
});

describe("credential files", () => {
  let nowMs = Date.parse("2026-01-01");
  type Used = { readonly adopted: Credentials[]; readonly told: string[]; readonly files: CredentialFiles };

  async function load(contents: Readonly<Record<string, string | Buffer>>): Promise<[string, Used]> {
    const directory = scratch();
    const path = (name: string): string => join(directory, name);
    for (const [name, content] of Object.entries(contents)) await writeFile(path(name), content);
    const adopted: Credentials[] = [];
    const told: string[] = [];
    const paths = { certFile: path("cert"), keyFile: path("key"), caFile: path("ca"), crlFile: path("crl") };
    const files = await CredentialFiles.load(paths, {
      adopt: (credentials) => void adopted.push(credentials),
      reloaded: (subject) => void told.push(subject),
      failed: (what) => void told.push(what),
      warned: (what) => void told.push(what),
      wallNow: () => nowMs,
    });
    return [directory, { adopted, told, files }];
  }

  it("may be DER, with keys in either encoding", async () => {
    const { cert, key } = authority.issue({ commonName: "x" });
    const made = createPrivateKey(key);
    for (const type of ["pkcs8", "sec1"] as const) {
      const [directory, { adopted }] = await load({
        cert: derOf(cert),
        key: made.export({ type, format: "der" }),
        ca: derOf(authority.cert),
        crl: authority.revoke([]),
      });
      await rm(directory, { recursive: true });
      const [{ ca, certificate, key: read } = assert.fail()] = adopted;
      assert.equal(certificate.subject, "CN=x");
      assert.equal(new X509Certificate(ca ?? "").subject, "CN=Root");
      assert.ok(createPrivateKey(read).equals(made));
    }
  });

  it("expire with the first CA that has not been renewed", async () => {
    const thisYear = new Date().getFullYear();
    const inYears = (count: number) => String(thisYear + count);
    const until = (name: string, year: string) =>
      new TestAuthority(name, null, { validTo: new Date(year) }).cert;
    const ca =
      until("Root", "2021") + authority.cert + until("Other", inYears(2)) + until("Other", inYears(3));
    const [directory, { adopted }] = await load({
      ...authority.issue({ commonName: "x" }),
      ca,
      crl: authority.revoke([]),
    });
    await rm(directory, { recursive: true });
    assert.equal(adopted[0]?.ends.at(-1)?.notAfterMs, Date.parse(inYears(2)));
  });

  it("are reloaded by the next poll, once per change", async () => {
    const first = authority.issue({ commonName: "first" });
    const crl = authority.revoke([]);
    const [directory, { adopted, told, files }] = await load({ ...first, ca: authority.cert, crl });
    await Promise.all([files.look(), files.look(), files.look()]);
    assert.equal(adopted.length, 1);
    // Looks that are under way do not count for a change that comes after them.
    const early = files.look();
    await writeFile(join(directory, "next"), authority.revoke([first.cert]));
    await rename(join(directory, "next"), join(directory, "crl"));
    await files.look();
    assert.equal(adopted.at(-1)?.revocations[0]?.serials.size, 1);
    await early;
    await writeFile(join(directory, "key"), "nonsense");
    await files.look();
    await files.look();
    assert.equal(adopted.length, 2);
    assert.deepEqual(told.slice(0, 1), ["CN=first"]);
    assert.match(
      told.slice(1).join(),
      /^\S+key cannot be used: .*; it must be PEM or DER, and PEM must be UTF-8 and not indented; the old files stay/,
    );
    await rm(directory, { recursive: true });
  });

  it("with an expired revocation list are used, with one warning", async () => {
    const crl = authority.revoke([], new Date("2026-02-01T00:00:00Z"));
    const issued = authority.issue({ commonName: "x" });
    const [directory, { told, files }] = await load({ ...issued, ca: authority.cert, crl });
    await files.look();
    assert.deepEqual(told, []);
    nowMs = Date.parse("2026-03-01");
    await files.look();
    await files.look();
    assert.equal(told.length, 1);
    assert.match(
      told[0] ?? "",
      /crl has been out of date since 2026-02-01T00:00:00.000Z: .*; install a new revocation list/,
    );
    await rm(directory, { recursive: true });
  });
});
