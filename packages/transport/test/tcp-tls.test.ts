/**
 * TLS between members: who is accepted, and how certificates are replaced.
 */

import assert from "node:assert/strict";
import { mkdtemp, readFile, rm, writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { describe, it } from "node:test";
import { iterations, until } from "@quorate/testkit";
import { TestClock } from "@quorate/testkit/clock";
import { type CertificateFields, TestAuthority } from "@quorate/testkit/fixtures/test-certificates";
import type { TlsOptions } from "../src/certificates/tls-identity.ts";
import { Inquirer, type InquiryResponse } from "../src/tcp/inquiry.ts";
import type { ContractNetwork } from "./contract-network.ts";
import { append, heartbeat } from "./messages.ts";
import { RawDialer } from "./raw-peer.ts";
import { clusterId, type TcpMember, type TcpMemberOptions, TcpNetwork } from "./tcp-network.ts";
import { describeTransportContract } from "./transport-contract.ts";

const authority = new TestAuthority("Test CA");
const otherAuthority = new TestAuthority("Other CA");
const local: CertificateFields = { commonName: "member", addresses: ["127.0.0.1"] };

/** A directory with certificate files, and a network whose members use them. */
class TlsNetwork implements ContractNetwork {
  readonly tcp: TcpNetwork = new TcpNetwork();
  directory = "";

  /** Writes the files of one member. */
  async files(
    name: string,
    signer: TestAuthority,
    fields: CertificateFields,
    trusted: string,
  ): Promise<TlsOptions> {
    if (this.directory === "") this.directory = await mkdtemp(join(tmpdir(), "quorate-tls-"));
    const { cert, key } = signer.issue(fields);
    const [certFile, keyFile, caFile] = ["cert", "key", "ca"].map((each) =>
      join(this.directory, `${name}.${each}`),
    ) as [string, string, string];
    await Promise.all([writeFile(certFile, cert), writeFile(keyFile, key), writeFile(caFile, trusted)]);
    return { certFile, keyFile, caFile };
  }

  async add(id: number, options: TcpMemberOptions = {}): Promise<TcpMember> {
    const tls = options.tls ?? (await this.files(`member-${id}`, authority, local, authority.cert));
    return this.tcp.add(id, { ...options, tls });
  }

  addresses(): Map<number, readonly string[]> {
    return this.tcp.addresses();
  }

  settle(condition: () => boolean): Promise<void> {
    return this.tcp.settle(condition);
  }

  exhaust(): Promise<void> {
    return this.tcp.exhaust();
  }

  async close(): Promise<void> {
    await this.tcp.close();
    if (this.directory !== "") await rm(this.directory, { recursive: true });
  }
}

describeTransportContract("TLS", () => new TlsNetwork());

function test(title: string, body: (network: TlsNetwork) => Promise<void>): void {
  it(title, { timeout: 30_000 }, async () => {
    const network = new TlsNetwork();
    try {
      await body(network);
    } finally {
      await network.close();
    }
  });
}

function dialEachOther(...members: TcpMember[]): void {
  const addresses = new Map(members.map((member) => [member.id, [member.address]]));
  for (const member of members) member.transport.setPeers(addresses);
}

describe("TLS", () => {
  test("members with certificates from one CA exchange messages", async (network) => {
    const [one, two] = [await network.add(1), await network.add(2)];
    dialEachOther(one, two);
    await until(() => one.transport.stats(2)?.connected === true);
    const large = append(1, 2, 1, 5 << 20);
    one.transport.send([heartbeat(1, 2, 1), large]);
    await until(() => two.messages.length === 2);
    assert.deepEqual(two.messages.at(-1), large);
  });

  test("an inquiry without a member ID still needs a member's certificate", async (network) => {
    const tls = await network.files("strict", authority, local, authority.cert);
    const one = await network.add(1, { tls: { ...tls, allowedNames: ["member"] } });
    one.inquiryHandler = async () => Uint8Array.of(7);
    const ask = async (files: TlsOptions | null): Promise<InquiryResponse> => {
      const inquirer = await Inquirer.open({
        clusterId,
        tls: files,
        clock: new TestClock(1000),
        wallNow: Date.now,
      });
      try {
        return await inquirer.ask(one.address, Uint8Array.of(1));
      } finally {
        inquirer.close();
      }
    };
    const mine = await network.files("asker", authority, local, authority.cert);
    assert.deepEqual(await ask(mine), { ok: true, bytes: Uint8Array.of(7) });
    const named = await network.files("named", authority, { ...local, commonName: "else" }, authority.cert);
    assert.deepEqual(await ask(named), {
      ok: false,
      cause: "certificateName",
      text: "the certificate's name is not allowed",
    });
    const stranger = await network.files("stranger", otherAuthority, local, authority.cert);
    const mistrusting = await network.files("mistrusting", authority, local, otherAuthority.cert);
    for (const files of [stranger, mistrusting, null]) {
      const answer = await ask(files);
      assert.deepEqual([answer.ok, answer.ok ? "" : answer.cause], [false, null]);
    }
    assert.equal(one.of("inquiry-answered").length, 1);
  });

  test("a certificate from another CA is rejected by the acceptor", async (network) => {
    const one = await network.add(1);
    const tls = await network.files("stranger", otherAuthority, local, authority.cert);
    const two = await network.add(2, { tls });
    two.transport.setPeers(new Map([[1, [one.address]]]));
    await until(() => one.of("stranger-dropped").length > 0 && two.of("dial-failed").length > 0);
    assert.equal(one.of("connected").length, 0);
    assert.equal(two.of("connected").length, 0);
  });

  test("a certificate from another CA is rejected by the dialer", async (network) => {
    const tls = await network.files("stranger", otherAuthority, local, authority.cert);
    const one = await network.add(1, { tls });
    const two = await network.add(2);
    two.transport.setPeers(new Map([[1, [one.address]]]));
    await until(() => two.of("dial-failed").length > 0);
    assert.equal(two.of("dial-failed")[0]?.cause, "error");
    assert.match(two.of("dial-failed")[0]?.text ?? "", /certificate|self.signed|verify/i);
  });

  test("both the verifier and the owner report why a certificate was rejected", async (network) => {
    const one = await network.add(1);
    const cases: readonly (readonly [string, TestAuthority, Partial<CertificateFields>, RegExp])[] = [
      ["foreign", otherAuthority, {}, /unknown CA \(CN=Other CA\)/],
      ["serving", authority, { usages: ["server"] }, /not valid for clients/],
      ["early", authority, { validFrom: new Date("2098-01-01") }, /not valid before Jan {2}1 .* 2098/],
    ];
    for (const [at, [commonName, issuer, fields, reason]] of cases.entries()) {
      const tls = await network.files(
        commonName,
        issuer,
        { ...local, commonName, ...fields },
        authority.cert,
      );
      const other = await network.add(2 + at, { tls });
      other.transport.setPeers(new Map([[1, [one.address]]]));
      await until(() => other.of("refused-by-peer").length > 0);
      assert.match(other.of("refused-by-peer")[0]?.text ?? "", reason);
      assert.equal(other.of("refused-by-peer")[0]?.cause, "certificate");
      const told = one.of("stranger-dropped").find(({ text }) => text.includes(`[CN=${commonName}]. `));
      assert.match(told?.text ?? "", reason);
      assert.match(told?.address ?? "", /^127\.0\.0\.1:\d+$/);
    }
    assert.equal(one.of("connected").length, 0);
  });

  test("a revoked certificate is rejected in both directions, even by an outdated revocation list", async (network) => {
    const mine = await network.files("mine", authority, local, authority.cert);
    const bad = await network.files("bad", authority, local, authority.cert);
    const crlFile = join(network.directory, "crl");
    const revoked = [await readFile(bad.certFile, "utf8")];
    await writeFile(crlFile, authority.revoke(revoked, new Date("1970-01-01T00:00:01Z")));
    const one = await network.add(1, { tls: { ...mine, crlFile } });
    assert.match(one.of("tls-warning")[0]?.text ?? "", /crl has been out of date since 1970/);
    const [two, three] = [await network.add(2, { tls: bad }), await network.add(3)];
    dialEachOther(one, two, three);
    await until(() => two.of("refused-by-peer").length > 0 && one.of("dial-failed").length > 0);
    assert.match(two.of("refused-by-peer")[0]?.text ?? "", /was revoked/);
    assert.equal(one.of("dial-failed")[0]?.peer, 2);
    assert.match(one.of("dial-failed")[0]?.text ?? "", /was revoked/);
    await until(
      () => one.transport.stats(3)?.connected === true && three.transport.stats(1)?.connected === true,
    );
  });

  test("a member may present a separate certificate when it dials", async (network) => {
    const serving = { ...local, usages: ["server"] } as const;
    const server = await network.files("server", authority, serving, authority.cert);
    const client = await network.files("client", authority, { commonName: "dialer" }, authority.cert);
    const tls = { ...server, clientCertFile: client.certFile, clientKeyFile: client.keyFile };
    const allowedCommonNames = ["dialer"];
    const [one, two] = [
      await network.add(1, { tls: { ...tls, allowedCommonNames } }),
      await network.add(2, { tls }),
    ];
    dialEachOther(one, two);
    await until(
      () => one.transport.stats(2)?.connected === true && two.transport.stats(1)?.connected === true,
    );
  });

  test("allowed hosts match a certificate's DNS names and addresses, but allowed common names do not", async (network) => {
    const files = await network.files("one", authority, local, authority.cert);
    const byHost = await network.add(1, { tls: { ...files, allowedHosts: ["good.example", "10.0.0.9"] } });
    const byName = await network.add(2, { tls: { ...files, allowedCommonNames: ["good.example"] } });
    const named = async (name: string, fields: CertificateFields): Promise<TlsOptions> =>
      network.files(name, authority, fields, authority.cert);
    const members = [
      await network.add(3, { tls: await named("common", { commonName: "good.example" }) }),
      await network.add(4, { tls: await named("dns", { commonName: "x", dnsNames: ["*.example"] }) }),
      await network.add(5, { tls: await named("address", { commonName: "x", addresses: ["10.0.0.9"] }) }),
    ];
    const answers = async (to: TcpMember): Promise<string> => {
      const told: string[] = [];
      for (const member of members) {
        member.transport.setPeers(new Map([[to.id, [to.address]]]));
        const before = member.of("refused-by-peer").length;
        const isIn = (): boolean => member.transport.stats(to.id)?.connected === true;
        await until(() => isIn() || member.of("refused-by-peer").length > before);
        told.push(isIn() ? "in" : "out");
      }
      return told.join(" ");
    };
    assert.equal(await answers(byHost), "out in in");
    assert.equal(await answers(byName), "in out out");
  });

  test("a certificate for another address is rejected by the dialer", async (network) => {
    const elsewhere = { commonName: "member", addresses: ["10.0.0.1"] };
    const one = await network.add(1, {
      tls: await network.files("one", authority, elsewhere, authority.cert),
    });
    const two = await network.add(2);
    two.transport.setPeers(new Map([[1, [one.address]]]));
    await until(() => two.of("dial-failed").length > 0);
    assert.match(two.of("dial-failed")[0]?.text ?? "", /127\.0\.0\.1/);
  });

  test("a plain TCP connection is refused", async (network) => {
    const one = await network.add(1);
    const dialer = new RawDialer(one.tcp.port);
    dialer.hello();
    await until(() => dialer.closed);
    await until(() => one.of("stranger-dropped").length === 1);
    assert.equal(one.of("connected").length, 0);
  });

  test("a peer that never starts the TLS handshake times out", async (network) => {
    const one = await network.add(1);
    const dialer = new RawDialer(one.tcp.port);
    await until(() => dialer.connected);
    await iterations();
    one.clock.advanceSync(500);
    await until(() => dialer.closed);
    assert.equal(one.of("stranger-dropped")[0]?.cause, "timeout");
  });

  test("only certificates with allowed names are admitted", async (network) => {
    const files = await network.files("one", authority, local, authority.cert);
    const one = await network.add(1, { tls: { ...files, allowedNames: ["good", "good.example"] } });
    const named = async (name: string, fields: CertificateFields): Promise<TlsOptions> =>
      network.files(name, authority, { ...fields, addresses: ["127.0.0.1"] }, authority.cert);
    const bad = await network.add(2, { tls: await named("bad", { commonName: "bad" }) });
    const common = await network.add(3, { tls: await named("common", { commonName: "good" }) });
    const dns = await network.add(4, {
      tls: await named("dns", { commonName: "x", dnsNames: ["good.example"] }),
    });
    for (const member of [bad, common, dns]) member.transport.setPeers(new Map([[1, [one.address]]]));
    await until(() => bad.of("refused-by-peer").length > 0);
    assert.equal(bad.of("refused-by-peer")[0]?.cause, "certificateName");
    await until(() => [common, dns].every((member) => member.transport.stats(1)?.connected === true));
  });

  test("without requireClientCert a peer needs no certificate from the CA", async (network) => {
    const files = await network.files("one", authority, local, authority.cert);
    const one = await network.add(1, { tls: { ...files, requireClientCert: false } });
    const two = await network.add(2, {
      tls: await network.files("two", otherAuthority, local, authority.cert),
    });
    two.transport.setPeers(new Map([[1, [one.address]]]));
    await until(() => two.transport.stats(1)?.connected === true);
  });

  test("a new CA and new certificates are used without a restart, found by polling", async (network) => {
    const [one, two] = [await network.add(1), await network.add(2)];
    // Both trust both authorities from now on, and show certificates of the new one.
    const both = authority.cert + otherAuthority.cert;
    for (const member of [one, two]) {
      await network.files(`member-${member.id}`, otherAuthority, { ...local, commonName: "renewed" }, both);
      member.clock.advanceSync(10_000);
      await until(() => member.of("tls-reloaded").length === 1);
    }
    assert.match(one.of("tls-reloaded")[0]?.subject ?? "", /renewed/);
    dialEachOther(one, two);
    await until(
      () => one.transport.stats(2)?.connected === true && two.transport.stats(1)?.connected === true,
    );
    // Who trusts only the new authority gets in as well.
    const three = await network.add(3, {
      tls: await network.files("three", otherAuthority, local, otherAuthority.cert),
    });
    three.transport.setPeers(new Map([[1, [one.address]]]));
    await until(() => three.transport.stats(1)?.connected === true);
  });

  test("a CA that was removed from the trusted set is rejected after a reload", async (network) => {
    const [one, two] = [await network.add(1), await network.add(2)];
    await network.files("member-1", authority, local, otherAuthority.cert);
    assert.equal(await one.tcp.reloadTls(), true);
    two.transport.setPeers(new Map([[1, [one.address]]]));
    await until(() => two.of("dial-failed").length > 0 && one.of("stranger-dropped").length > 0);
    assert.equal(one.of("connected").length, 0);
  });

  test("bad files are reported once, and the old ones stay in use", async (network) => {
    const [one, two] = [await network.add(1), await network.add(2)];
    const keyFile = join(network.directory, "member-1.key");
    const { key } = authority.issue(local);
    await writeFile(keyFile, key);
    const { timers } = one.clock;
    one.clock.advanceSync(10_000);
    await until(() => one.of("tls-reload-failed").length === 1);
    assert.match(one.of("tls-reload-failed")[0]?.text ?? "", /is not the key of .*the old files stay in use/);
    // Twice more the files are looked at, and found as they were.
    for (let look = 0; look < 2; look++) {
      await until(() => one.clock.timers === timers);
      one.clock.advanceSync(10_000);
    }
    await until(() => one.clock.timers === timers);
    assert.equal(one.of("tls-reload-failed").length, 1);
    dialEachOther(one, two);
    await until(() => two.transport.stats(1)?.connected === true);
    assert.equal(await one.tcp.reloadTls(), false);
  });

  test("invalid credential files fail startup with the reason", async (network) => {
    const files = await network.files("one", authority, local, authority.cert);
    const expired = { ...local, validTo: new Date("1970-01-01T00:10:00Z") };
    const old = await network.files("old", authority, expired, authority.cert);
    const empty = await network.files("empty", authority, local, "no certificate here");
    const cases: [TlsOptions, RegExp][] = [
      [{ ...files, certFile: "/nonexistent" }, /cannot be read/],
      [{ ...files, certFile: files.keyFile }, /cannot be used/],
      [{ ...files, keyFile: old.keyFile }, /is not the key of/],
      [old, /expired on/],
      [empty, /holds no certificate/],
      [{ ...files, requireClientCert: false, allowedNames: ["x"] }, /allowedNames/],
    ];
    for (const [tls, message] of cases)
      await assert.rejects(network.add(9, { tls }), { code: "config", message });
  });
});
