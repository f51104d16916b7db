/**
 * No request costs more than in proportion to its size. The cases are generated from the schema, the table of HTTP routes
 * and the headers that the sources read, so a new method, field or route is covered without a change here.
 */

import assert from "node:assert/strict";
import { resolve } from "node:path";
import { before, describe, test } from "node:test";
import { dashboardRoutes } from "@quorate/dashboard/plug-in";
import {
  encode,
  type Field,
  fromJson,
  type JsonObject,
  type JsonValue,
  type MessageType,
  type Method,
} from "@quorate/etcd-api";
import { frameOf, TestClient } from "@quorate/testkit/fixtures/rpc/grpc-client";
import { closeLater } from "@quorate/testkit/fixtures/rpc/rpc-fixture";
import {
  allMethods,
  type GuardedServer,
  handshake,
  startGuardedServer,
} from "@quorate/testkit/fixtures/server/auth-json-server";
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
} from "@quorate/testkit/fixtures/server/growth-meter";
import { ask, serveHttp } from "@quorate/testkit/fixtures/server/http-fixture";
import { httpRoutes as ownRoutes } from "../src/http/http-route-table.ts";

const httpRoutes = [...ownRoutes, ...dashboardRoutes];

const timeout = isThorough ? 1_200_000 : 240_000;

/** Values with which a request gets past validation. The check's target is no URL, so nothing is probed. */
const samples: Readonly<Record<string, string>> = {
  kind: "http",
  status: "passing",
  mode: "ap",
  namespace: "",
  role: "",
  address: "127.0.0.1",
  range_end: "",
};

function textValue({ kind }: Field, text: string): string {
  return kind === "bytes" ? Buffer.from(text).toString("base64") : text;
}

/** One value of a field, with `text` in its strings; `depth` limits nested messages. */
function itemOf(field: Field, text: string, depth: number): JsonValue {
  if (field.message !== null) return messageOf(field.message(), text, depth - 1);
  if (field.kind === "string" || field.kind === "bytes") return textValue(field, samples[field.name] ?? text);
  return field.kind === "bool" ? false : 0;
}

/** A small message with every string set, and the first choice of a oneof. */
function messageOf({ fields }: MessageType<object>, text: string, depth: number): JsonObject {
  const wanted = fields.filter(
    (field) =>
      (field.message === null ? field.kind === "string" || field.kind === "bytes" : depth > 0) &&
      !field.repeated &&
      (field.oneof === null || field === fields.find(({ oneof }) => oneof === field.oneof)),
  );
  return Object.fromEntries(wanted.map((field) => [field.name, itemOf(field, text, depth)]));
}

type Growth = { readonly name: string; readonly message: (scale: number, text: string) => JsonObject };

/** Each way to grow one field of a message, at any depth. A message that contains itself is entered once. */
function* growthsOf(type: MessageType<object>, outer: readonly string[] = []): Iterable<Growth> {
  for (const field of type.fields) {
    const rivals = new Set(
      type.fields.filter(({ oneof }) => oneof !== null && oneof === field.oneof).map(({ name }) => name),
    );
    const growth = (name: string, value: (scale: number, text: string) => JsonValue): Growth => ({
      name: `${field.name}${name}`,
      message: (scale, text) => ({
        ...Object.fromEntries(
          Object.entries(messageOf(type, text, 2)).filter(([other]) => !rivals.has(other)),
        ),
        [field.name]: value(scale, text),
      }),
    });
    const single = (value: JsonValue): JsonValue => (field.repeated ? [value] : value);
    if (field.repeated) {
      const list = (scale: number, textAt: (at: number) => string) =>
        Array.from({ length: itemsAtOne * scale }, (_, at) => itemOf(field, textAt(at), 2));
      yield growth(", equal items", (scale) => list(scale, () => "a"));
      yield growth(", distinct items", (scale) => list(scale, (at) => `a${at}`));
    }
    if (field.kind === "string" || field.kind === "bytes") {
      for (const [kind, long] of field.kind === "bytes" && !isThorough ? longTexts.slice(0, 1) : longTexts)
        yield growth(`, ${kind}`, (scale, text) => single(textValue(field, text + long(charsAtOne * scale))));
    }
    const inner = field.message?.();
    if (inner === undefined || [...outer, type.name].includes(inner.name)) continue;
    for (const { name, message } of growthsOf(inner, [...outer, type.name]))
      yield growth(`.${name}`, (scale, text) => single(message(scale, text)));
  }
}

describe("work is at most linear in the request size", () => {
  const headerNames = [
    ...new Set(
      ["../src", "../../rpc/src"].flatMap((folder) => headersReadIn(resolve(import.meta.dirname, folder))),
    ),
  ];
  let guarded: GuardedServer;
  let client: TestClient;
  let serial = 0;

  before(async () => {
    guarded = await startGuardedServer();
    client = new TestClient(guarded.url);
    closeLater(() => client.close());
  });

  /** Streams stay open until their deadline. */
  const metadataOf = ({ serverStreams }: Method, token: string) => ({
    "grpc-timeout": serverStreams ? "30m" : "5S",
    ...(token === "" ? {} : { authorization: token }),
  });

  function* fieldCases(via: "gRPC" | "the gateway", token: string): Iterable<GrowthCase> {
    for (const method of allMethods) {
      const [path] = method.gatewayPaths;
      if (via === "the gateway" && path === undefined) continue;
      for (const { name, message } of growthsOf(method.request)) {
        const prepare = (scale: number): (() => Promise<unknown>) => {
          // New names each time: a second lock of one name would wait.
          const json = message(scale, `a${serial++}`);
          const metadata = metadataOf(method, token);
          if (via === "gRPC") {
            const frame = frameOf(encode(method.request, fromJson(method.request, json)));
            return () => client.send(method.path, frame, metadata);
          }
          const body = JSON.stringify(json);
          return () => ask(`${guarded.url}${path}`, "POST", body, metadata);
        };
        yield { name: `${method.path} ${name}`, prepare };
      }
    }
  }

  test("the meter detects a list that is copied per item, and a pattern that backtracks", {
    timeout,
  }, async () => {
    const copy = (length: number) =>
      Array.from({ length }).reduce<unknown[]>((list, item) => list.concat([item]), []);
    const quadratic: readonly GrowthCase[] = [
      { name: "copy", prepare: (scale) => async () => copy(300 * scale) },
      { name: "pattern", prepare: (scale) => async () => /\s+$/.test(`${" ".repeat(charsAtOne * scale)}b`) },
    ];
    // The pattern takes seconds.
    const tried = quadratic.slice(0, isThorough ? 2 : 1);
    assert.equal((await superLinear(tried)).length, tried.length);
    for (const name of [
      "sec-websocket-protocol",
      "cookie",
      "authorization",
      "origin",
      "grpc-timeout",
      "hasleader",
    ])
      assert.ok(headerNames.includes(name), name);
  });

  // Root gets to the handlers, and the other user through the checks of permissions and into the audit log.
  test("in each field, by gRPC", { timeout }, async () => {
    for (const token of isThorough ? [guarded.root, guarded.rita, ""] : [guarded.root])
      assert.deepEqual(await superLinear(fieldCases("gRPC", token)), []);
  });

  test("in each field, by the gateway", { timeout }, async () => {
    for (const token of isThorough ? [guarded.root, guarded.rita, ""] : [guarded.rita])
      assert.deepEqual(await superLinear(fieldCases("the gateway", token)), []);
  });

  test("in the number of messages of a stream, which yield to other work", { timeout }, async () => {
    const streams = allMethods.filter(({ clientStreams }) => clientStreams);
    const metadata = { authorization: guarded.rita, "grpc-timeout": "300m" };
    const cases = streams.flatMap(({ path, gatewayPaths }): GrowthCase[] => [
      { name: path, prepare: (scale) => () => client.send(path, Buffer.alloc(5 * 300 * scale), metadata) },
      ...gatewayPaths.slice(0, 1).map((name) => ({
        name,
        prepare: (scale: number) => () =>
          ask(`${guarded.url}${name}`, "POST", "{}".repeat(300 * scale), metadata),
      })),
    ]);
    assert.deepEqual(await superLinear(cases), []);

    let [handled, most] = [0, 0];
    const { url } = await serveHttp({
      watch: async (requests) => {
        for await (const request of requests) {
          assert.ok(request);
          if (handled++ === 0) setImmediate(() => (handled = 0));
          most = Math.max(most, handled);
        }
      },
    });
    await ask(`${url}/v3/watch`, "POST", "{}".repeat(20_000));
    assert.ok(most > 0 && most < 1000, `${most} requests in one event-loop iteration`);
  });

  test("in the structure of JSON, which is limited before it is parsed", { timeout }, async () => {
    const send = async (body: string): Promise<string> =>
      (await ask(`${guarded.url}/v3/auth/authenticate`, "POST", body)).text;
    assert.match(await send(`{"x":${"[".repeat(2000)}${"]".repeat(2000)}}`), /nested too deep/);
    assert.match(await send(`{${'"x":0,'.repeat(2000)}"x":0}`), /more than 1000 members/);
    assert.match(await send(`{"x":[${"0,".repeat(131_072)}0]}`), /more than 131072 elements/);
    assert.match(await send(`{"x":[${"0,".repeat(131_071)}0]}`), /authentication failed/);
  });

  test("in each header, by gRPC, the gateway, WebSocket and plain HTTP", { timeout }, async () => {
    const { url, rita } = guarded;
    const offered = allMethods.filter(({ gatewayPaths }) => gatewayPaths.length > 0);
    type Headers = Readonly<Record<string, string>>;
    const fronts = [
      allMethods.map((method) => ({
        name: `gRPC ${method.path}`,
        send: (headers: Headers) =>
          client.send(method.path, frameOf(new Uint8Array()), { ...metadataOf(method, rita), ...headers }),
      })),
      offered.map((method) => ({
        name: `POST ${method.gatewayPaths[0]}`,
        send: (headers: Headers) =>
          ask(`${url}${method.gatewayPaths[0]}`, "POST", "{}", { ...metadataOf(method, rita), ...headers }),
      })),
      offered.map(({ gatewayPaths: [path] }) => ({
        name: `WebSocket ${path}`,
        send: (headers: Headers) => handshake(`${url}${path}`, headers),
      })),
      httpRoutes.toReversed().flatMap(({ path, methods }) =>
        methods.toReversed().map((method) => ({
          name: `${method} ${path}`,
          send: (headers: Headers) =>
            ask(`${url}${path}`, method, null, {
              authorization: path === "/dashboard/logout" ? guarded.spare : rita,
              "content-type": "application/json",
              ...headers,
            }),
        })),
      ),
    ];
    for (const targets of fronts) assert.deepEqual(await superLinear(headerCases(targets, headerNames)), []);
  });

  test("in the path and each parameter of the HTTP routes", { timeout }, async () => {
    const send = (url: string) => ask(`${guarded.url}${url}`, "GET", null, { authorization: guarded.root });
    const paths = httpRoutes.filter(({ methods }) => methods.includes("GET")).map(({ path }) => path);
    for (const path of [...paths, "/:unknown", "/v3/:unknown"]) {
      // A profile takes as long as it is asked to.
      const query = path.startsWith("/debug/pprof") ? "seconds=0" : "";
      assert.deepEqual(await superLinear(await urlCases({ name: path, path, query, send })), []);
    }
  });
});
