/**
 * What all routes have in common: paths, methods, parameters, bodies, headers and errors.
 */

import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { definiteError, indeterminateError } from "@quorate/member";
import { StoreError } from "@quorate/store";
import { ApiKit, type Extras } from "@quorate/testkit/fixtures/consul/api-kit";
import { Fields, parseBody } from "../src/http/fields.ts";
import { jsonNumber } from "../src/http/json.ts";
import type { ConsulRequest } from "../src/http/request.ts";
import { emptyResponse, jsonResponse } from "../src/http/response.ts";
import type { Route } from "../src/http/routes.ts";

const name: Route["handle"] = (request) => jsonResponse(request.name, request.isPretty);

const routes: readonly Route[] = [
  { method: "GET", path: "/v1/kv/:key", handle: name },
  { method: "PUT", path: "/v1/kv/:key", handle: name },
  { method: "GET", path: "/v1/agent/service/:id", handle: name },
  { method: "PUT", path: "/v1/agent/service/register", handle: () => emptyResponse() },
  { method: "GET", path: "/v1/agent/health/service/id/:id", handle: name },
];

async function told(kit: ApiKit, line: string, extras: Extras = {}): Promise<string> {
  const { status, text } = await kit.send(line, extras);
  return `${status} ${text}`;
}

describe("paths", () => {
  const kit = new ApiKit(routes);

  it("may end with a name that contains slashes or is empty", async () => {
    assert.equal(await told(kit, "GET /v1/kv/a"), '200 "a"');
    assert.equal(await told(kit, "GET /v1/kv/a/b//c/d/e/f/g/h/"), '200 "a/b//c/d/e/f/g/h/"');
    assert.equal(await told(kit, "GET /v1/kv/a%2Fb%20c+%C3%A4%25?x"), '200 "a/b c+ä%"');
    assert.equal(await told(kit, "GET /v1/kv/"), '200 ""');
    assert.equal(await told(kit, "GET /v1/kv?recurse"), '200 ""');
    assert.equal(await told(kit, "GET /v1/agent/service/web"), '200 "web"');
    assert.equal(await told(kit, "GET /v1/agent/health/service/id/web-1"), '200 "web-1"');
  });

  it("that are unknown or malformed are rejected with an explanation", async () => {
    assert.equal(await told(kit, "GET /v1/kvs"), "404 Invalid URL path: there is nothing at /v1/kvs");
    assert.match(await told(kit, "PUT /v1/acl/bootstrap"), /^404 Quorate does not implement Consul's API at/);
    assert.match(await told(kit, "GET /v1/kv/%ff"), /^400 Invalid URL path: /);
  });

  it("accept only their own HTTP methods", async () => {
    const wrong = await kit.send("POST /v1/kv/a");
    assert.deepEqual([wrong.status, wrong.text], [405, "method POST not allowed"]);
    assert.equal(wrong.headers["Allow"], "OPTIONS,GET,PUT");
    const options = await kit.send("OPTIONS /v1/kv/a");
    assert.deepEqual([options.status, options.headers["Allow"]], [200, "OPTIONS,GET,PUT"]);
    assert.equal((await kit.send("GET /v1/agent/service/register")).status, 405);
  });
});

describe("parameters of every route", () => {
  const kit = new ApiKit(routes);

  it("dc, ns and partition accept only the local or default value", async () => {
    assert.equal(await told(kit, "GET /v1/kv/a?dc=dc1&ns=default&partition=&peer="), '200 "a"');
    assert.equal(await told(kit, "GET /v1/kv/a?dc=dc2"), "500 No path to datacenter");
    assert.match(await told(kit, "GET /v1/kv/a?ns=team"), /^400 .*"ns"/);
    assert.match(await told(kit, "GET /v1/kv/a?partition=p"), /^400 .*"partition"/);
  });

  it("pretty indents the response", async () => {
    const listed = new ApiKit([
      { method: "GET", path: "/v1/a", handle: ({ isPretty }) => jsonResponse({ a: [1] }, isPretty) },
    ]);
    assert.equal(await told(listed, "GET /v1/a"), '200 {"a":[1]}');
    assert.equal(await told(listed, "GET /v1/a?pretty"), '200 {\n    "a": [\n        1\n    ]\n}\n');
  });
});

describe("credentials", () => {
  const shown = async (query: string, headers: Readonly<Record<string, string>>): Promise<string> => {
    const kit = new ApiKit([
      { method: "GET", path: "/v1/a", handle: ({ credentials }) => jsonResponse(credentials, false) },
    ]);
    return (await kit.send(`GET /v1/a${query}`, { headers })).text;
  };
  const basic = `Basic ${Buffer.from("ann:a b:c").toString("base64")}`;

  it("come from the query parameter, then the token header, then Authorization", async () => {
    assert.equal(
      await shown("?token=one", { "x-consul-token": "two", authorization: "Bearer three" }),
      '"one"',
    );
    assert.equal(await shown("?token=", { "x-consul-token": "two", authorization: "Bearer three" }), '"two"');
    assert.equal(await shown("", { authorization: "Bearer three" }), '"three"');
    assert.equal(await shown("", { authorization: basic }), '"ann:a b:c"');
    assert.equal(await shown("", {}), "null");
  });
});

describe("errors", () => {
  const failing = (error: Error): ApiKit =>
    new ApiKit([
      {
        method: "GET",
        path: "/v1/a",
        handle: () => {
          throw error;
        },
      },
    ]);

  it("of a leaderless cluster use the message on which clients retry", async () => {
    assert.equal(await told(failing(definiteError("no-quorum", "x")), "GET /v1/a"), "500 No cluster leader");
    assert.match(
      await told(failing(indeterminateError("timeout", "x")), "GET /v1/a"),
      /^500 No cluster leader .*may or may not have/,
    );
  });

  it("of a store that is damaged, closed or without a key name that cause, and are not logged as bugs", async () => {
    for (const [code, text, reports] of [
      ["corrupt", /^500 corrupt cluster$/, 0],
      ["closed", /^500 server stopped$/, 0],
      ["encryption-key", /^500 details$/, 0],
      ["invariant", /^500 .*internal server error/, 1],
    ] as const) {
      const kit = failing(new StoreError(code, "details"));
      assert.match(await told(kit, "GET /v1/a"), text);
      assert.equal(kit.reports.length, reports, code);
    }
  });

  it("that are unexpected are logged and hidden from the client", async () => {
    const kit = failing(new Error("secret"));
    const answer = await told(kit, "GET /v1/a");
    assert.match(answer, /^500 /);
    assert.doesNotMatch(answer, /secret/);
    assert.equal(kit.reports.length, 1);
  });
});

describe("bodies", () => {
  const read = (text: string): Fields => new Fields(parseBody(Buffer.from(text)));

  it("have case-insensitive field names, and null counts as absent", () => {
    const fields = read(
      '{"name":"web","Enable_Tag_Override":true,"Check":null,"CHECKS":[{"TTL":"10s"}],"x":1}',
    );
    assert.equal(fields.text("Name"), "web");
    assert.equal(fields.flag("EnableTagOverride"), true);
    assert.equal(fields.has("Check"), false);
    assert.equal(fields.object("Check"), null);
    assert.equal(fields.objects("Checks")?.[0]?.durationMs("ttl"), 10_000);
    assert.equal(read("").text("Name"), null);
  });

  it("keep 64-bit integers exact, as do responses", () => {
    const fields = read('{"Flags":3304740253564472344,"LockDelay":15000000000}');
    assert.equal(fields.whole("Flags"), 0x2ddc_cbc0_58a5_0c18n);
    assert.equal(fields.durationMs("LockDelay"), 15_000);
    const { body } = jsonResponse(
      { Flags: jsonNumber(0x2ddc_cbc0_58a5_0c18n), small: jsonNumber(42n) },
      false,
    );
    assert.equal(Buffer.from(body).toString(), '{"Flags":3304740253564472344,"small":42}');
  });

  it("with an invalid field are rejected with its name", async () => {
    const reading = (use: (fields: Fields) => unknown): Route => ({
      method: "PUT",
      path: "/v1/a",
      handle: (request: ConsulRequest) => {
        use(new Fields(parseBody(request.body)));
        return emptyResponse();
      },
    });
    const refusal = (use: (fields: Fields) => unknown, body: string): Promise<string> =>
      told(new ApiKit([reading(use)]), "PUT /v1/a", { body });
    assert.match(await refusal(() => null, "{"), /^400 Request decode failed: /);
    assert.equal(await refusal(() => null, "[]"), "400 Request decode failed: the body must be an object");
    assert.equal(
      await refusal((fields) => fields.objects("Checks")?.[1]?.text("Name"), '{"Checks":[{},{"Name":5}]}'),
      "400 Request decode failed: Checks[1].Name must be a string",
    );
    assert.match(
      await refusal((fields) => fields.durationMs("TTL"), '{"TTL":"soon"}'),
      /TTL: invalid duration "soon"/,
    );
    assert.match(
      await refusal((fields) => fields.whole("Flags"), '{"Flags":-1}'),
      /Flags must be a whole number/,
    );
  });
});
