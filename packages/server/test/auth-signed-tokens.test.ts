/**
 * Issuing and verifying signed tokens, alone and in a real server. These tests use real time, because signatures are
 * verified on threads outside the simulated clock.
 */

import assert from "node:assert/strict";
import { generateKeyPairSync, hash, randomBytes } from "node:crypto";
import { describe, it } from "node:test";
import { type JsonAnswer, JsonServer } from "@quorate/testkit/fixtures/server/auth-json-server";
import { passwordOf } from "@quorate/testkit/fixtures/server/auth-kit";
import { singleSettings } from "@quorate/testkit/fixtures/server/server-fixture";
import {
  authSettingsDefault,
  type JwtKeyFiles,
  readJwtKeys,
  type SignMethod,
} from "../src/auth/auth-settings.ts";
import { SignedTokens } from "../src/auth/signed-tokens.ts";

const claims = { user: "rita", revision: 7, passwordMark: "mark" };
const verified = (token: string, issuedAtMs = 0) => ({
  ...claims,
  tokenName: hash("sha256", token.split(".", 2).join("."), "base64"),
  expiresAtMs: issuedAtMs + 65_000,
});
const rsa = generateKeyPairSync("rsa", { modulusLength: 2048 });
const ed = generateKeyPairSync("ed25519");
const curve = (namedCurve: string) => generateKeyPairSync("ec", { namedCurve });

type Pair = Pick<typeof rsa, "publicKey" | "privateKey">;

function filesOf({ publicKey, privateKey }: Pair): {
  readonly publicKey: Buffer;
  readonly privateKey: Buffer;
} {
  return {
    publicKey: Buffer.from(publicKey.export({ format: "pem", type: "spki" })),
    privateKey: Buffer.from(privateKey.export({ format: "pem", type: "pkcs8" })),
  };
}

/** Tokens by these keys; time is what the test says. */
function tokensOf(method: SignMethod, files: Partial<JwtKeyFiles>, clock = { nowMs: 0 }): SignedTokens {
  const keys = readJwtKeys(method, { publicKey: null, privateKey: null, ...files });
  return new SignedTokens({ method, ttlMs: 60_000, leewayMs: 5000, ...keys }, () => clock.nowMs);
}

describe("a signed token", () => {
  const secret = { privateKey: randomBytes(64) };
  const cases: readonly (readonly [SignMethod, Partial<JwtKeyFiles>])[] = [
    ["RS256", filesOf(rsa)],
    ["RS384", filesOf(rsa)],
    ["RS512", filesOf(rsa)],
    ["PS256", filesOf(rsa)],
    ["PS384", filesOf(rsa)],
    ["PS512", filesOf(rsa)],
    ["ES256", filesOf(curve("P-256"))],
    ["ES384", filesOf(curve("P-384"))],
    ["ES512", filesOf(curve("P-521"))],
    ["HS256", secret],
    ["HS384", secret],
    ["HS512", secret],
    ["EdDSA", filesOf(ed)],
  ];
  for (const [method, files] of cases) {
    it(`with ${method} yields its claims at another member`, async () => {
      const token = await tokensOf(method, files).make(claims, "id");
      assert.deepEqual(await tokensOf(method, files).check(token), verified(token));
    });
  }

  it("can be verified, but not issued, with only the public key", async () => {
    const { publicKey, privateKey } = filesOf(ed);
    const token = await tokensOf("EdDSA", { privateKey }).make(claims, "id");
    const verifier = tokensOf("EdDSA", { publicKey });
    assert.deepEqual(await verifier.check(token), verified(token));
    await assert.rejects(verifier.make(claims, "id"), { code: 2, message: /verify-only key/ });
  });

  it("expires after its TTL plus a clock skew allowance, even if cached", async () => {
    const clock = { nowMs: 1_800_000_000_000 };
    const tokens = tokensOf("EdDSA", filesOf(ed), clock);
    const token = await tokens.make(claims, "id");
    clock.nowMs += 64_000;
    assert.deepEqual(await tokens.check(token), verified(token, 1_800_000_000_000));
    assert.deepEqual(tokens.recall(token), verified(token, 1_800_000_000_000));
    clock.nowMs += 2000;
    assert.equal(tokens.recall(token), undefined);
    assert.equal(await tokens.check(token), null);
  });

  it("is rejected with a wrong key, a wrong or missing algorithm, or missing claims", async () => {
    const tokens = tokensOf("EdDSA", filesOf(ed));
    const token = await tokens.make(claims, "id");
    const [head, body, signature] = token.split(".");
    const none = Buffer.from('{"alg":"none"}').toString("base64url");
    const other = await tokensOf("EdDSA", filesOf(generateKeyPairSync("ed25519"))).make(claims, "id");
    const rs = await tokensOf("RS256", filesOf(rsa)).make(claims, "id");
    const nobody = await tokens.make({ ...claims, user: "" }, "id");
    const forged = [`${none}.${body}.`, `${head}.${body}.AAAA`, `${head}.x${body}.${signature}`];
    for (const wrong of [...forged, other, rs, nobody, "a.b.c", "", "x".repeat(10_000)])
      assert.equal(await tokens.check(wrong), null, wrong.slice(0, 40));
  });

  it("is verified when many arrive concurrently", async () => {
    const tokens = tokensOf("EdDSA", filesOf(ed));
    const many = await Promise.all(
      Array.from({ length: 20 }, (_unused, revision) => tokens.make({ ...claims, revision }, "id")),
    );
    const told = await Promise.all(many.map((token) => tokens.check(token)));
    assert.deepEqual(
      told.map((each) => each?.revision),
      Array.from({ length: 20 }, (_unused, revision) => revision),
    );
  });
});

describe("keys of signed tokens", () => {
  const { publicKey, privateKey } = filesOf(rsa);
  const refused: readonly (readonly [SignMethod, Partial<JwtKeyFiles>, RegExp])[] = [
    ["RS256", {}, /needs priv-key, or pub-key/],
    ["HS256", {}, /needs priv-key: a file with the secret/],
    ["HS512", { privateKey: randomBytes(63) }, /at least 64 bytes, not of 63/],
    ["ES256", { privateKey }, /priv-key is of type rsa; ES256 needs ec prime256v1/],
    ["ES384", filesOf(curve("P-256")), /of type ec prime256v1; ES384 needs ec secp384r1/],
    ["RS256", { privateKey: Buffer.from("secret") }, /^priv-key is not a key in PEM format; save it/],
    ["RS256", { publicKey: privateKey.subarray(0, 40) }, /^pub-key is not a key in PEM format; save it/],
    ["RS256", { publicKey, privateKey: filesOf(generateRsa()).privateKey }, /is not the public key/],
    ["RS256", filesOf(generateKeyPairSync("rsa", { modulusLength: 1024 })), /has 1024 bits/],
  ];
  for (const [method, files, text] of refused) {
    it(`are rejected if invalid: ${text.source}`, () => {
      const all = { publicKey: null, privateKey: null, ...files };
      assert.throws(
        () => readJwtKeys(method, all),
        (error: unknown) => error instanceof Error && text.test(error.message),
      );
    });
  }
});

function generateRsa(): Pair {
  return generateKeyPairSync("rsa", { modulusLength: 2048 });
}

describe("a server with signed tokens", () => {
  const old = "3 etcdserver: revision of auth store is old";
  const invalid = "16 etcdserver: invalid auth token";

  async function started(): Promise<JsonServer> {
    const keys = readJwtKeys("EdDSA", filesOf(ed));
    const token = { kind: "jwt", method: "EdDSA", ttlMs: 300_000, leewayMs: 5000, ...keys } as const;
    const auth = { ...authSettingsDefault, bcryptCost: 4, token };
    const server = await JsonServer.start(await singleSettings({ auth }));
    await server.addUsers();
    return server;
  }

  it("ends a token and its watch at a logout, in every spelling of its signature, and no other login", async () => {
    const server = await started();
    const url = server.server.urls[0];
    const [gone, kept] = await Promise.all([server.login("rita"), server.login("rita")]);
    // The last character has unused bits.
    const respelled = gone.slice(0, -1) + String.fromCharCode(gone.charCodeAt(gone.length - 1) + 1);
    const read = async (token: string) => (await server.call("kv/range", { key: "YQ==" }, token)).status;
    assert.deepEqual([await read(gone), await read(respelled)], ["ok", "ok"]);
    const asGone = { method: "POST", headers: { authorization: gone } };
    const watch = await fetch(`${url}/v3/watch`, { ...asGone, body: '{"create_request":{"key":"YQ=="}}' });
    const lines = (watch.body ?? assert.fail()).pipeThrough(new TextDecoderStream()).getReader();
    assert.match((await lines.read()).value ?? "", /"created":true/);
    assert.deepEqual(await (await fetch(`${url}/dashboard/logout`, asGone)).json(), {});
    assert.match((await lines.read()).value ?? "", /"canceled":true.*invalid auth token/);
    await lines.cancel();
    const invalid = "16 etcdserver: invalid auth token";
    assert.deepEqual([await read(gone), await read(respelled), await read(kept)], [invalid, invalid, "ok"]);
  });

  it("rejects a logged-out token after a restart, and no other login", async () => {
    const first = await started();
    const [gone, kept] = await Promise.all([first.login("rita"), first.login("rita")]);
    await fetch(`${first.server.urls[0]}/dashboard/logout`, {
      method: "POST",
      headers: { authorization: gone },
    });
    await first.server.stop();
    const second = await JsonServer.start(first.settings);
    const read = async (token: string) => (await second.call("kv/range", { key: "YQ==" }, token)).status;
    assert.deepEqual([await read(gone), await read(kept)], [invalid, "ok"]);
  });

  it("rejects outdated tokens for key requests, but lets root keep administering", async () => {
    const server = await started();
    const [root, rita] = [await server.login("root"), await server.login("rita")];
    assert.match(rita, /^[\w-]+\.[\w-]+\.[\w-]+$/);
    await server.call("auth/user/add", { name: "u1", password: "x" }, root);
    await server.call("auth/user/add", { name: "u2", password: "x" }, root);
    const get = { key: Buffer.from("a1").toString("base64") };
    const told: JsonAnswer[] = [];
    for (const token of [rita, root]) told.push(await server.call("kv/range", get, token));
    assert.deepEqual(
      told.map(({ status }) => status),
      [old, old],
    );
    const again = await server.call("kv/range", get, await server.login("rita"));
    assert.equal(again.status, "ok");
  });

  it("logs a caller of another API in again when its cached token is outdated", async () => {
    const server = await started();
    const request = { what: "a request", credentials: `rita:${passwordOf("rita")}`, peer: "127.0.0.1:1" };
    await server.server.callers.admit(request);
    await server.call("auth/role/add", { name: "another" }, await server.login("root"));
    assert.equal((await server.server.callers.admit(request)).user, "rita");
  });

  it("rejects a token for any request after its user's password has changed", async () => {
    const server = await started();
    const root = await server.login("root");
    await server.call("auth/user/changepw", { name: "root", password: "another" }, root);
    const { status } = await server.call("auth/user/delete", { name: "rita" }, root);
    assert.equal(status, invalid);
    assert.equal((await server.call("auth/user/list", {}, "a.b.c")).status, invalid);
  });
});
