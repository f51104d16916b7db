/**
 * Who may call what, over every method of the schema and every row of the HTTP route table: web pages of other origins,
 * and callers without a user while authentication is enabled.
 */

import assert from "node:assert/strict";
import { before, describe, test } from "node:test";
import { dashboardRoutes } from "@quorate/dashboard/plug-in";
import { RpcCode } from "@quorate/rpc";
import { frameOf, TestClient } from "@quorate/testkit/fixtures/rpc/grpc-client";
import { closeLater } from "@quorate/testkit/fixtures/rpc/rpc-fixture";
import {
  allMethods,
  type GuardedServer,
  handshake,
  startGuardedServer,
} from "@quorate/testkit/fixtures/server/auth-json-server";
import { passwordOf } from "@quorate/testkit/fixtures/server/auth-kit";
import { ask } from "@quorate/testkit/fixtures/server/http-fixture";
import { singleSettings, startTestServer } from "@quorate/testkit/fixtures/server/server-fixture";
import { AccessTable } from "../src/auth/access-table.ts";
import { shownCommandLine } from "../src/http/debug-variables.ts";
import { httpRoutes as ownRoutes } from "../src/http/http-route-table.ts";

const httpRoutes = [...ownRoutes, ...dashboardRoutes];

const timeout = 60_000;
const json = { "content-type": "application/json" };
const named = "https://admin.example";
const foreign = "https://other.example";
const isOriginError = (text: string): boolean => /--cors|--host-whitelist/.test(text);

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

const all = allMethods.map(({ path }) => path);
const isMonitoring = (path: string): boolean => /^\/(?:metrics|health|livez|readyz)/.test(path);

describe("with one listed origin", () => {
  let guarded: GuardedServer;

  before(async () => {
    guarded = await startGuardedServer({ corsOrigins: [named] });
  });

  /** The paths of the HTTP routes that reject these headers. */
  async function rejectedRoutes(headers: Readonly<Record<string, string>>): Promise<readonly string[]> {
    const rejected = new Set<string>();
    for (const { path, methods } of httpRoutes) {
      const verdicts = new Set<boolean>();
      for (const method of methods)
        verdicts.add(
          isOriginError(
            (
              await ask(`${guarded.url}${path.replace(":check", "serializable_read")}`, method, null, {
                ...json,
                ...headers,
              })
            ).text,
          ),
        );
      assert.equal(verdicts.size, 1, path);
      if (verdicts.has(true)) rejected.add(path);
    }
    return [...rejected];
  }
  const paths = httpRoutes.map(({ path }) => path).filter((path) => !isMonitoring(path));

  test("a page of another origin may call nothing, even with a token", { timeout }, async () => {
    for (const origin of [foreign, "null"]) {
      const page = { origin, authorization: guarded.root };
      assert.deepEqual(await rejectedMethods(guarded, page), all);
      assert.deepEqual(await rejectedRoutes(page), paths);
      const { status, headers } = await ask(`${guarded.url}/v3/kv/range`, "OPTIONS", null, { origin });
      assert.deepEqual([status, headers["access-control-allow-origin"]], [403, undefined]);
    }
  });

  test("a DNS-rebound host name does not count as the member's own origin", { timeout }, async () => {
    const page = { origin: "http://rebound.example", host: "rebound.example" };
    assert.deepEqual(await rejectedMethods(guarded, page), all);
  });

  test("a listed origin and the member's own may call everything", { timeout }, async () => {
    for (const origin of [named, guarded.url]) {
      assert.deepEqual(await rejectedMethods(guarded, { origin }), []);
      assert.deepEqual(await rejectedRoutes({ origin }), []);
    }
  });

  test("another site may link to the static pages, and load nothing else", { timeout }, async () => {
    const pages = new Set(["/", "/dashboard", "/dashboard/", "/dashboard/playground"]);
    assert.deepEqual(
      await rejectedRoutes({ "sec-fetch-site": "cross-site" }),
      paths.filter((path) => !pages.has(path)),
    );
  });

  test("under a foreign host name only a user is served, besides health and metrics", {
    timeout,
  }, async () => {
    const host = "sidecar.example";
    for (const { path, methods } of httpRoutes.filter(({ path }) => !path.includes(":"))) {
      for (const headers of [{ host }, { host, authorization: "junk" }]) {
        const { status } = await ask(`${guarded.url}${path}`, methods[0], null, { ...json, ...headers });
        assert.equal(status === 200, isMonitoring(path), path);
      }
    }
    const post = (path: string, body: object, headers = {}) =>
      ask(`${guarded.url}/v3/${path}`, "POST", JSON.stringify(body), { host, ...headers });
    const login = await post("auth/authenticate", { name: "rita", password: passwordOf("rita") });
    const { token: authorization } = JSON.parse(login.text) as { token: string };
    assert.equal((await post("kv/range", { key: btoa("a") }, { authorization })).status, 200);
    assert.match(
      (await post("kv/range", { key: btoa("a") }, { authorization: "junk" })).text,
      /invalid auth token/,
    );
    assert.equal((await post("auth/status", {}, { authorization: "junk" })).status, 421);
    assert.equal((await ask(`${guarded.url}/version`, "GET", null, { host, authorization })).status, 200);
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
        const authorization = path === "/dashboard/logout" ? guarded.spare : guarded.rita;
        const served = [await isServed({}), await isServed({ authorization })];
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
    const table = new AccessTable([]);
    for (const { path } of allMethods) {
      // A watch reports a missing user on its stream, for each request.
      if (["public", "watch"].includes(table.rule(path).need)) continue;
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

test("with --cors *, a page of any origin may call everything, as in etcd", { timeout }, async () => {
  assert.deepEqual(
    await rejectedMethods(await startGuardedServer({ corsOrigins: ["*"] }), { origin: foreign }),
    [],
  );
});

test("without authentication, no credentials lift the host check, from which gRPC is exempt", async () => {
  const [url = ""] = (await startTestServer(await singleSettings())).urls;
  const host = "rebound.example";
  for (const headers of [
    { host },
    { host, authorization: "junk" },
    { host, authorization: `Basic ${btoa("root:x")}` },
  ]) {
    assert.equal((await ask(`${url}/v3/kv/range`, "POST", '{"key":"YQ=="}', headers)).status, 421);
    assert.equal((await ask(`${url}/dashboard/cluster`, "GET", null, headers)).status, 421);
    assert.equal(await handshake(`${url}/v3/watch`, headers), 403);
  }
  const client = new TestClient(url);
  closeLater(() => client.close());
  const status = await client.send("/etcdserverpb.Maintenance/Status", frameOf(new Uint8Array()), {
    ":authority": host,
  });
  assert.equal(status.code, RpcCode.ok);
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
