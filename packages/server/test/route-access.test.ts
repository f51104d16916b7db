/**
 * Who may call what, over every method of the schema and every row of the HTTP route table: web pages of other origins,
 * and callers without a user while authentication is enabled.
 */

import assert from "node:assert/strict";
import { before, describe, test } from "node:test";
import { RpcCode } from "@quorate/rpc";
import { frameOf, TestClient } from "@quorate/testkit/fixtures/rpc/grpc-client";
import { closeLater } from "@quorate/testkit/fixtures/rpc/rpc-fixture";
import {
  allMethods,
  type GuardedServer,
  handshake,
  startGuardedServer,
} from "@quorate/testkit/fixtures/server/auth-json-server";
import { ask } from "@quorate/testkit/fixtures/server/http-fixture";
import { accessRule } from "../src/auth/access-table.ts";
import { OriginGuard } from "../src/auth/origin-guard.ts";
import { shownCommandLine } from "../src/http/debug-variables.ts";
import { httpRoutes } from "../src/http/http-route-table.ts";

const timeout = 60_000;
const json = { "content-type": "application/json" };
const named = "https://admin.example";
const foreign = "https://other.example";
const isOriginError = (text: string): boolean => /--cors|--host-whitelist/.test(text);

/** What `*` lets every page call. Any other method needs an origin that is allowed by name. */
const openToPages =
  /^\/(?:etcdserverpb\.(?:KV\/(?!Compact)|Watch\/|Lease\/|Cluster\/MemberList|Maintenance\/Status|Auth\/(?:Authenticate|AuthStatus))|v3lockpb\.|v3electionpb\.|grpc\.health\.|.*Registry\/(?:List|Follow|Compare)|.*Encryption\/Status|.*Archive\/Wait)/;

/** The methods that reject a page. They must be the same by gRPC, by POST and by WebSocket. */
async function rejectedMethods(
  { url }: GuardedServer,
  page: Readonly<Record<string, string>>,
): Promise<readonly string[]> {
  const client = new TestClient(url);
  closeLater(() => client.close());
  const { host, ...headers } = page;
  const rejected = await Promise.all(
    allMethods.map(async ({ path, gatewayPaths }) => {
      const metadata = {
        ...headers,
        "grpc-timeout": "50m",
        ...(host === undefined ? {} : { ":authority": host }),
      };
      const isRejected = isOriginError(
        (await client.send(path, frameOf(new Uint8Array()), metadata)).message,
      );
      for (const gatewayPath of gatewayPaths) {
        const { text } = await ask(`${url}${gatewayPath}`, "POST", "{}", {
          ...page,
          "content-type": "text/plain",
          "grpc-timeout": "50m",
        });
        assert.equal(isOriginError(text), isRejected, `POST ${gatewayPath}`);
        assert.equal(await handshake(`${url}${gatewayPath}`, page), isRejected ? 403 : 101, gatewayPath);
      }
      return isRejected ? [path] : [];
    }),
  );
  return rejected.flat();
}

describe("with --cors *", () => {
  const administrative = allMethods.map(({ path }) => path).filter((path) => !openToPages.test(path));
  let guarded: GuardedServer;

  before(async () => {
    guarded = await startGuardedServer({ corsOrigins: ["*", named] });
  });

  test("a page of any origin may use keys, but not administer or register", { timeout }, async () => {
    assert.deepEqual(await rejectedMethods(guarded, { origin: foreign }), administrative);
  });

  test("a DNS-rebound host name does not count as the member's own origin", { timeout }, async () => {
    const page = { origin: "http://rebound.example", host: "rebound.example" };
    assert.deepEqual(await rejectedMethods(guarded, page), administrative);
  });

  test("a listed origin and the member's own may call everything", { timeout }, async () => {
    for (const origin of [named, guarded.url])
      assert.deepEqual(await rejectedMethods(guarded, { origin }), []);
  });

  test("HTTP routes that need a user, and /debug, need a listed origin", { timeout }, async () => {
    for (const { path, methods, access } of httpRoutes) {
      for (const method of methods) {
        const send = (origin: string) => ask(`${guarded.url}${path}`, method, null, { ...json, origin });
        const isClosed = access !== "public" || path.startsWith("/debug/");
        const { status, text } = await send(foreign);
        assert.equal(status === 403 && isOriginError(text), isClosed, `${method} ${path}`);
        if (isClosed) assert.ok(!isOriginError((await send(named)).text), `${method} ${path}`);
      }
    }
  });

  test("each HTTP route requires the user that the route table specifies", { timeout }, async () => {
    const bodies: Readonly<Record<string, string>> = {
      "/nodes/:id/status": '{"status":"active"}',
      "/nodes/:id/replace": '{"by":"b"}',
    };
    for (const { path, methods, access } of httpRoutes) {
      for (const method of methods) {
        const url = `${guarded.url}${path.replace(":check", "serializable_read")}?revision=1`;
        const isServed = async (headers: object): Promise<boolean> => {
          const { status, text } = await ask(url, method, method === "POST" ? (bodies[path] ?? "{}") : null, {
            ...json,
            ...headers,
          });
          if (status !== 200)
            assert.match(text, /authentication is enabled|permission denied|user name is empty/, path);
          return status === 200;
        };
        const served = [await isServed({}), await isServed({ authorization: guarded.rita })];
        assert.deepEqual(served, [access === "public", access !== "root"], `${method} ${path}`);
      }
    }
  });

  test("public routes show no arguments, addresses of members, users or keys", {
    timeout,
  }, async (context) => {
    const { argv } = process;
    context.after(() => {
      process.argv = argv;
    });
    process.argv = [...argv, "--encryption-keys-command", "vault read --token s3cret"];
    const put = await ask(`${guarded.url}/v3/kv/put`, "POST", `{"key":"${btoa("a-private-key")}"}`, {
      authorization: guarded.rita,
    });
    assert.equal(put.status, 200);
    const { text: members } = await ask(`${guarded.url}/v3/cluster/member/list`, "POST", "{}", {
      authorization: guarded.rita,
    });
    const peerAddress = /"peerURLs":\["http:..([^"]+)/.exec(members)?.[1] ?? "";
    for (const { path } of httpRoutes.filter(({ access }) => access === "public")) {
      const { text } = await ask(`${guarded.url}${path}?verbose`);
      for (const secret of ["s3cret", peerAddress, "a-private-key", '"rita"', guarded.rita])
        assert.ok(!text.includes(secret), `${path} shows ${secret}`);
    }
  });

  test("a large request without a user is rejected before it is decoded", { timeout }, async () => {
    const client = new TestClient(guarded.url);
    closeLater(() => client.close());
    const malformed = frameOf(Buffer.alloc(20_000, 0xff));
    for (const { path } of allMethods) {
      // A watch reports a missing user on its stream, for each request.
      if (["public", "watch"].includes(accessRule(path).need)) continue;
      assert.match((await client.send(path, malformed)).message, /user name is empty/, path);
      assert.equal(
        (await client.send(path, malformed, { token: "wrong" })).code,
        RpcCode.unauthenticated,
        path,
      );
      assert.equal(
        (await client.send(path, malformed, { token: guarded.root })).code,
        RpcCode.internal,
        path,
      );
    }
  });
});

test("without * in --cors, pages of unlisted origins may call nothing", { timeout }, async () => {
  const guarded = await startGuardedServer({ corsOrigins: [named] });
  const all = allMethods.map(({ path }) => path);
  assert.deepEqual(await rejectedMethods(guarded, { origin: foreign }), all);
  assert.deepEqual(await rejectedMethods(guarded, { origin: "null" }), all);
});

test("/debug/vars hides the values of secret flags while authentication is disabled, too", () => {
  const argv = [
    "node",
    "quorate",
    "--name",
    "a",
    "--encryption-keys-command",
    "vault x",
    "--auth-token=jwt",
    "--cors",
    "*",
  ];
  assert.deepEqual(shownCommandLine(argv, true).slice(2), [
    "--name",
    "a",
    "--encryption-keys-command",
    "<redacted>",
    "--auth-token=<redacted>",
    "--cors",
    "*",
  ]);
});

test("an allowed origin may be written as copied from an address bar", () => {
  const named = ["https://Admin.example/", "https://b.example:443", "https://c.example/app", "file:///"];
  const guard = new OriginGuard(named, []);
  const sent = [
    "https://admin.example",
    "https://b.example",
    "https://c.example",
    "http://b.example",
    "null",
  ];
  const allowed = sent.filter((origin) => guard.refusalOfAct({ headers: { origin } }) === null);
  assert.deepEqual(allowed, ["https://admin.example", "https://b.example"]);
});
