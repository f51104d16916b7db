/**
 * Access control and linear request cost, for every route of Consul's API and for DNS. Routes come from the running
 * server; their parameters and body fields are those that they are seen to read.
 */

import assert from "node:assert/strict";
import { once } from "node:events";
import { request } from "node:http";
import { connect } from "node:net";
import { resolve } from "node:path";
import { before, describe, test } from "node:test";
import { ConsulServer, Fields, type Route } from "@quorate/consul";
import { closeLater } from "@quorate/testkit/fixtures/rpc/rpc-fixture";
import { type GuardedServer, startGuardedServer } from "@quorate/testkit/fixtures/server/auth-json-server";
import {
  charsAtOne,
  type GrowthCase,
  headerCases,
  headersReadIn,
  isThorough,
  itemsAtOne,
  longTexts,
  superLinear,
  urlCases,
  whileObserving,
} from "@quorate/testkit/fixtures/server/growth-meter";
import { ask } from "@quorate/testkit/fixtures/server/http-fixture";
import { streamEncode } from "dns-packet";

const timeout = isThorough ? 1_200_000 : 240_000;
const named = "https://admin.example";
let guarded: GuardedServer;
let consul: ConsulServer;
let url = "";

before(async () => {
  guarded = await startGuardedServer({ corsOrigins: [named] });
  consul = await ConsulServer.listen({
    urls: ["http://127.0.0.1:0"],
    dns: { addresses: [{ host: "127.0.0.1", port: 0 }] },
  });
  closeLater(() => consul.stop());
  await consul.open(guarded.server);
  url = consul.urls[0] as string;
});

const lineOf = ({ method, path }: Route): string => `${method} ${path}`;

async function routesWhere(holds: (route: Route) => Promise<boolean>): Promise<readonly string[]> {
  const verdicts = await Promise.all(consul.routes.map(holds));
  return consul.routes.filter((_route, at) => verdicts[at]).map(lineOf);
}

describe("access", () => {
  test("every route needs a user, except the three that need no token in Consul", { timeout }, async () => {
    for (const headers of [{}, { "x-consul-token": "wrong" }]) {
      const open = await routesWhere(
        async ({ method, path }) =>
          (await ask(`${url}${path}?filter=(`, method, null, headers)).status !== 403,
      );
      assert.deepEqual(open, [
        "GET /",
        "GET /v1/status/leader",
        "GET /v1/status/peers",
        "GET /v1/catalog/datacenters",
      ]);
    }
    for (const path of ["/v1/agent/self", "/v1/agent/members"])
      assert.equal((await ask(`${url}${path}`, "GET", null, { "x-consul-token": guarded.rita })).status, 200);
  });

  test("under a foreign host name, only a user is served", { timeout }, async () => {
    const host = "sidecar.example";
    for (const headers of [{ host }, { host, "x-consul-token": "wrong" }]) {
      const open = await routesWhere(
        async ({ method, path }) => (await ask(`${url}${path}`, method, null, headers)).status !== 403,
      );
      assert.deepEqual(open, []);
    }
    for (const path of ["/v1/agent/self", "/v1/status/leader"])
      assert.equal(
        (await ask(`${url}${path}`, "GET", null, { host, "x-consul-token": guarded.rita })).status,
        200,
      );
  });

  test("a caller without a user is rejected before it has sent its body", { timeout }, async () => {
    const waited = await routesWhere(async ({ method, path }) => {
      if (method !== "PUT") return false;
      const sent = request(`${url}${path}`, { method, headers: { "content-length": 1000 }, agent: false });
      sent.on("error", () => undefined).flushHeaders();
      const [{ statusCode }] = (await once(sent, "response")) as [{ statusCode: number }];
      sent.destroy();
      return statusCode !== 403;
    });
    assert.deepEqual(waited, []);
  });

  test("a web page needs a listed origin for every route", {
    timeout,
  }, async () => {
    const rejecting = (headers: Readonly<Record<string, string>>) =>
      routesWhere(async ({ method, path }) =>
        /--cors|--host-whitelist/.test((await ask(`${url}${path}`, method, null, headers)).text),
      );
    for (const page of [
      { origin: "https://other.example" },
      { origin: "null" },
      { origin: "http://rebound.example", host: "rebound.example" },
      { "sec-fetch-site": "cross-site" },
    ])
      assert.deepEqual(await rejecting(page), consul.routes.map(lineOf));
    assert.equal((await ask(`${url}/v1/kv/a`, "OPTIONS", null, { origin: "null" })).status, 403);
    assert.deepEqual(await rejecting({ origin: named }), []);
  });
});

/** Bodies with which a route reads on. A route without one is sent an empty object. */
function samplesOf(path: string): readonly unknown[] {
  const service = {
    ID: "a",
    Tags: ["a"],
    Weights: { Passing: 1 },
    Locality: {},
    TaggedAddresses: { lan: {} },
  };
  const { host } = new URL(url);
  // The checks go to this test's own listener.
  const checks = [
    { TTL: "1h" },
    { HTTP: `${url}/`, Interval: "1h" },
    { TCP: host, Interval: "1h", TCPUseTLS: true },
  ];
  const samples: Readonly<Record<string, readonly unknown[]>> = {
    "/v1/agent/service/register": [{ ...service, Name: "a", Check: checks[0] }],
    "/v1/agent/check/register": checks.map((check) => ({ ...check, Name: "a", ServiceID: "a" })),
    "/v1/agent/check/update/:id": [{ Status: "passing" }],
    "/v1/catalog/register": [
      { Node: "b", Address: "127.0.0.1", Service: { ...service, Service: "a" }, Checks: [{ Name: "a" }] },
    ],
    "/v1/catalog/deregister": [{ Node: "c" }],
    "/v1/session/create": [{ TTL: "10s", NodeChecks: [], ServiceChecks: [{ ID: "service:a" }] }],
    "/v1/txn": [[{ KV: { Verb: "set", Key: "a" } }]],
  };
  return samples[path] ?? [{}];
}

type Grow = (scale: number, sample: unknown) => unknown;

const list =
  (item: (at: number, sample: unknown) => unknown): Grow =>
  (scale, sample) =>
    Array.from({ length: (itemsAtOne / 2) * scale }, (_, at) => item(at, sample));
const map =
  (value: unknown): Grow =>
  (scale) =>
    Object.fromEntries(Array.from({ length: (itemsAtOne / 2) * scale }, (_, at) => [`a${at}`, value]));
const texts = longTexts.map(
  ([, text]): Grow =>
    (scale) =>
      text(charsAtOne * scale),
);
const copies = list((_at, sample) => (sample as unknown[] | undefined)?.[0] ?? {});

/** How a field can grow, by the method of {@link Fields} that reads it. */
const growths: Readonly<Record<string, readonly Grow[]>> = {
  text: texts,
  durationMs: [
    (scale) => "1s".repeat((charsAtOne / 2) * scale),
    (scale) => `${"1".repeat(charsAtOne * scale)}x`,
  ],
  texts: [list(() => "serfHealth"), list((at) => `a${at}`), (scale) => ["a".repeat(charsAtOne * scale)]],
  objects: [copies],
  pairs: [map("a")],
  lists: [map(["a"]), (scale) => ({ a: list(() => "a")(scale, null) })],
  mapped: [map({})],
  value: [map({})],
};

/** A copy of a body with the value at a path replaced. */
function replaced(
  body: unknown,
  [name, ...rest]: readonly string[],
  change: (sample: unknown) => unknown,
): unknown {
  if (name === undefined) return change(body);
  const copy = structuredClone(body ?? {}) as Record<string, unknown>;
  copy[name] = replaced(copy[name], rest, change);
  return copy;
}

async function bodyCases(
  route: Route,
  send: (body: string) => Promise<unknown>,
): Promise<readonly GrowthCase[]> {
  const cases: GrowthCase[] = [];
  const seen = new Set<string>();
  for (const sample of samplesOf(route.path)) {
    const fields: [string, readonly string[], readonly Grow[]][] = [["the body", [], [copies, map(0)]]];
    const observe = (method: string, name: string, self: object): void => {
      const { place } = self as { readonly place: string };
      const path = [...place.replace("operation ", "").split(/[.[\]]+/), name].filter((part) => part !== "");
      if (!seen.has(path.join("."))) fields.push([path.join("."), path, growths[method] ?? []]);
      seen.add(path.join("."));
    };
    await whileObserving(Fields.prototype, Object.keys(growths), observe, () => send(JSON.stringify(sample)));
    for (const [name, path, grows] of fields) {
      for (const grow of grows) {
        const prepare = (scale: number) => {
          const body = JSON.stringify(replaced(sample, path, (value) => grow(scale, value)));
          return () => send(body);
        };
        cases.push({ name: `${lineOf(route)} ${name}`, prepare });
      }
    }
  }
  return cases;
}

describe("work is at most linear in the request size", () => {
  const send = (route: Route, path: string, body: string | null = null, headers = {}) =>
    ask(`${url}${path}`, route.method, body, { "x-consul-token": guarded.root, ...headers });
  const plain = ({ path }: Route): string => path.replace(/:\w+/, "a");

  test("in each field of a body", { timeout }, async () => {
    const names: string[] = [];
    for (const route of consul.routes.filter(({ method }) => method === "PUT")) {
      const cases = await bodyCases(route, (body) => send(route, plain(route), body));
      names.push(...cases.map(({ name }) => name));
      assert.deepEqual(await superLinear(cases), []);
    }
    for (const name of [
      "agent/service/register Tags",
      "agent/check/register Header",
      "catalog/register Service.Meta",
      "txn 0.KV.Key",
    ])
      assert.ok(names.includes(`PUT /v1/${name}`), name);
  });

  test("in the path and each parameter", { timeout }, async () => {
    const names: string[] = [];
    for (const route of consul.routes) {
      await ask(`${url}/v1/agent/service/register`, "PUT", '{"Name":"a","Tags":["a"]}', {
        "x-consul-token": guarded.root,
      });
      const query = route.path.includes("maintenance") ? "enable=true" : "";
      const cases = await urlCases({
        name: lineOf(route),
        path: route.path,
        query,
        send: (path) => send(route, path),
      });
      names.push(...cases.map(({ name }) => name));
      assert.deepEqual(await superLinear(cases), []);
    }
    assert.ok(names.includes("GET /v1/health/service/:name, ?tag, repeated"));
  });

  test("in the conditions of a filter", { timeout }, async () => {
    const prepare = (scale: number) => () =>
      ask(
        `${url}/v1/catalog/services?filter=${"ServiceID==b+or+".repeat(300 * scale)}ServiceID==a`,
        "GET",
        null,
        { "x-consul-token": guarded.root },
      );
    assert.deepEqual(await superLinear([{ name: "filter", prepare }]), []);
  });

  test("in each header", { timeout }, async () => {
    const routes = consul.routes.toSorted(
      (one, other) => Number(other.admit !== undefined) - Number(one.admit !== undefined),
    );
    const targets = routes.map((route) => ({
      name: lineOf(route),
      send: (headers: object) => send(route, plain(route), null, headers),
    }));
    const names = [...headersReadIn(resolve(import.meta.dirname, "../src")), "origin"];
    assert.deepEqual(await superLinear(headerCases(targets, names)), []);
  });

  test("in the labels and the number of DNS questions", { timeout }, async () => {
    const port = Number(consul.dnsAddresses[0]?.split(":")[1]);
    const caseOf = (name: string, questions: (scale: number) => readonly string[]): GrowthCase => ({
      name,
      prepare: (scale) => {
        const bytes = Buffer.concat(
          questions(scale).map((asked) =>
            streamEncode({ type: "query", questions: [{ type: "SRV", name: asked }] }),
          ),
        );
        return () => connect(port, "127.0.0.1").end(bytes).toArray();
      },
    });
    const cases = [
      caseOf("labels", (scale) => [`${"a.".repeat(12 * scale)}service.consul`]),
      caseOf("questions", (scale) => Array.from({ length: 200 * scale }, () => "a.service.consul")),
    ];
    assert.deepEqual(await superLinear(cases), []);
  });
});
