import assert from "node:assert/strict";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { createSecureServer } from "node:http2";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { test } from "node:test";
import { SpanStatusCode } from "@opentelemetry/api";
import { InMemorySpanExporter, SimpleSpanProcessor, TracerProvider } from "@opentelemetry/sdk-trace";
import { type CallContext, RpcCode } from "@quorate/server";
import { scratch } from "@quorate/testkit";
import { given } from "@quorate/testkit/fixtures/server/given";
import { TestAuthority } from "@quorate/testkit/fixtures/test-certificates";
import { FlagValues } from "../src/config/flag-values.ts";
import { readTracing } from "../src/settings/tracing-settings.ts";
import { openTracing, type TracingSettings, tracingWith } from "../src/tracing/tracing.ts";

function settingsOf(line: string, env: Record<string, string> = {}) {
  return readTracing(new FlagValues(given({ args: line }).assignments), env);
}

test("tracing is configured by etcd's flags, falling back to OpenTelemetry's variables", () => {
  const on = "--enable-distributed-tracing --name a";
  assert.equal(settingsOf("--name a", { OTEL_EXPORTER_OTLP_ENDPOINT: "http://127.0.0.1:1" }), null);
  assert.equal(settingsOf(on, { OTEL_SDK_DISABLED: "true" }), null);
  assert.deepEqual(settingsOf(on), {
    protocol: "grpc",
    url: "http://localhost:4317",
    serviceName: "etcd",
    instanceId: "a",
    share: 0,
    obeysCallers: true,
  });
  const variables = {
    OTEL_EXPORTER_OTLP_ENDPOINT: "http://127.0.0.1:4318",
    OTEL_SERVICE_NAME: "store",
    OTEL_TRACES_SAMPLER: "traceidratio",
    OTEL_TRACES_SAMPLER_ARG: "0.25",
  };
  assert.deepEqual(settingsOf(on, variables), {
    protocol: "http/protobuf",
    url: null,
    serviceName: "store",
    instanceId: "a",
    share: 0.25,
    obeysCallers: false,
  });
  const flags = `${on} --distributed-tracing-address c:1 --distributed-tracing-service-name s --distributed-tracing-instance-id i --distributed-tracing-sampling-rate 1000`;
  assert.deepEqual(settingsOf(flags, variables), {
    protocol: "grpc",
    url: "http://c:1",
    serviceName: "s",
    instanceId: "i",
    share: 0.001,
    obeysCallers: true,
  });
});

test("traces reach a collector", async () => {
  const received = Promise.withResolvers<string>();
  const collector = createServer((request, response) => {
    let body = "";
    request.setEncoding("utf8");
    request.on("data", (piece: string) => {
      body += piece;
    });
    request.on("end", () => {
      response.writeHead(request.url === "/v1/traces" ? 200 : 400).end("{}");
      received.resolve(`${request.url} ${body}`);
    });
  });
  await new Promise<void>((resolve) => collector.listen(0, "127.0.0.1", resolve));
  const { port } = collector.address() as AddressInfo;
  const settings = {
    protocol: "http",
    url: `http://127.0.0.1:${port}/v1/traces`,
    serviceName: "etcd",
    instanceId: "a",
    share: 1,
    obeysCallers: true,
  } as const;
  const tracing = await openTracing(settings);
  const call: Partial<CallContext> = {
    path: "/etcdserverpb.KV/Put",
    metadata: () => null,
    via: "grpc",
    peer: "",
  };
  const traced = tracing.calls.begin(call as CallContext);
  assert.ok(traced);
  assert.equal(tracing.ids(), null);
  const ids = traced.within(() => tracing.ids());
  assert.match(ids?.trace_id ?? "", /^[0-9a-f]{32}$/);
  traced.end(0, "");
  await tracing.close();
  const text = await received.promise;
  assert.match(text, /^\/v1\/traces /);
  for (const part of ["etcdserverpb.KV/Put", "service.instance.id", "rpc.status_code", ids?.trace_id ?? "?"])
    assert.ok(text.includes(part), text);
  const troubles: (string | null)[] = [];
  const lost = await openTracing({ ...settings, url: `http://127.0.0.1:${port}/elsewhere` }, (trouble) =>
    troubles.push(trouble),
  );
  lost.calls.begin(call as CallContext)?.end(0, "");
  await lost.close();
  assert.equal(troubles.length, 1);
  assert.notEqual(troubles[0], null);
  collector.close();
});

test("a call's span names its status, and is an error only if the server has failed", async () => {
  const exporter = new InMemorySpanExporter();
  const provider = new TracerProvider({ spanProcessors: [new SimpleSpanProcessor({ exporter })] });
  const { calls } = tracingWith(provider.getTracer("test"));
  const call: Partial<CallContext> = { path: "/etcdserverpb.KV/Put", metadata: () => null, via: "grpc" };
  for (const code of Object.values(RpcCode)) calls.begin(call as CallContext)?.end(code, "why");
  await provider.forceFlush();
  const spans = exporter.getFinishedSpans();
  assert.deepEqual(
    spans
      .filter(({ status }) => status.code === SpanStatusCode.ERROR)
      .map((span) => span.attributes["error.type"]),
    ["UNKNOWN", "DEADLINE_EXCEEDED", "UNIMPLEMENTED", "INTERNAL", "UNAVAILABLE", "DATA_LOSS"],
  );
  assert.deepEqual(spans[RpcCode.canceled]?.attributes, {
    "rpc.system.name": "grpc",
    "rpc.method": "etcdserverpb.KV/Put",
    "rpc.status_code": "CANCELLED",
  });
});

test("OTEL_RESOURCE_ATTRIBUTES names service and instance unless a flag or OTEL_SERVICE_NAME does", () => {
  const on = "--enable-distributed-tracing --name a";
  const env = { OTEL_RESOURCE_ATTRIBUTES: "team=x, service.name=my%20store,service.instance.id=pod-0" };
  const namesOf = (line: string, more = {}): string => {
    const settings = settingsOf(line, { ...env, ...more });
    return `${settings?.serviceName}/${settings?.instanceId}`;
  };
  assert.equal(namesOf(on), "my store/pod-0");
  assert.equal(namesOf(on, { OTEL_SERVICE_NAME: "other" }), "other/pod-0");
  assert.equal(
    namesOf(`${on} --distributed-tracing-service-name s --distributed-tracing-instance-id i`),
    "s/i",
  );
  assert.equal(namesOf(on, { OTEL_RESOURCE_ATTRIBUTES: "service.name=%" }), "etcd/a");
});

for (const [protocol, contentType] of [
  ["http/protobuf", "application/x-protobuf"],
  ["http/json", "application/json"],
] as const) {
  test(`OTEL_EXPORTER_OTLP_PROTOCOL=${protocol} sends ${contentType}`, async (context) => {
    const received = Promise.withResolvers<string | undefined>();
    const collector = createServer((request, response) => {
      received.resolve(request.headers["content-type"]);
      request.resume().on("end", () => response.end());
    });
    context.after(() => collector.close());
    await new Promise<void>((resolve) => collector.listen(0, "127.0.0.1", resolve));
    const url = `http://127.0.0.1:${(collector.address() as AddressInfo).port}`;
    const env = { OTEL_EXPORTER_OTLP_ENDPOINT: url, OTEL_EXPORTER_OTLP_PROTOCOL: protocol };
    const settings = settingsOf("--enable-distributed-tracing", env);
    assert.ok(settings);
    const tracing = await openTracing({ ...settings, url, share: 1 });
    const call: Partial<CallContext> = {
      path: "/etcdserverpb.KV/Put",
      metadata: () => null,
      via: "grpc",
      peer: "",
    };
    tracing.calls.begin(call as CallContext)?.end(0, "");
    await tracing.close();
    assert.equal(await received.promise, contentType);
  });
}

/** Sends one span, and resolves to the troubles that were reported. */
async function exportSpan(
  target: Pick<TracingSettings, "protocol" | "url">,
): Promise<readonly (string | null)[]> {
  const troubles: (string | null)[] = [];
  const settings = { ...target, serviceName: "etcd", instanceId: "a", share: 1, obeysCallers: true };
  const tracing = await openTracing(settings, (trouble) => troubles.push(trouble));
  const call: Partial<CallContext> = {
    path: "/etcdserverpb.KV/Put",
    metadata: () => null,
    via: "grpc",
    peer: "",
  };
  tracing.calls.begin(call as CallContext)?.end(0, "");
  await tracing.close();
  return troubles;
}

test("traces reach an IP address over gRPC with TLS, only if the certificate names it", async (context) => {
  const [authority, folder] = [new TestAuthority("ca"), scratch(context)];
  const { cert, key } = authority.issue({ commonName: "member" });
  for (const [name, text] of Object.entries({
    CERTIFICATE: authority.cert,
    CLIENT_CERTIFICATE: cert,
    CLIENT_KEY: key,
  })) {
    writeFileSync(join(folder, name), text);
    process.env[`OTEL_EXPORTER_OTLP_${name}`] = join(folder, name);
    context.after(() => delete process.env[`OTEL_EXPORTER_OTLP_${name}`]);
  }
  const collectorFor = async (address: string): Promise<string> => {
    const identity = authority.issue({ commonName: "collector", addresses: [address] });
    const collector = createSecureServer(
      { ...identity, ca: authority.cert, requestCert: true },
      (request, response) => {
        response.setHeader("content-type", "application/grpc");
        response.addTrailers({ "grpc-status": "0" });
        request.resume().on("end", () => response.end(Buffer.alloc(5)));
      },
    );
    context.after(() => collector.close());
    await once(collector.listen(0, "127.0.0.1"), "listening");
    return `https://127.0.0.1:${(collector.address() as AddressInfo).port}`;
  };
  assert.deepEqual(await exportSpan({ protocol: "grpc", url: await collectorFor("127.0.0.1") }), []);
  process.env["OTEL_EXPORTER_OTLP_ENDPOINT"] = await collectorFor("127.0.0.1");
  context.after(() => delete process.env["OTEL_EXPORTER_OTLP_ENDPOINT"]);
  assert.deepEqual(await exportSpan({ protocol: "grpc", url: null }), []);
  const [trouble] = await exportSpan({ protocol: "grpc", url: await collectorFor("127.0.0.2") });
  assert.match(trouble ?? "", /127\.0\.0\.1 is not in the cert's list/);
});

test("an export that the collector never finishes is reported", { timeout: 5000 }, async (context) => {
  const collector = createServer();
  context.after(() => collector.close().closeAllConnections());
  await once(collector.listen(0, "127.0.0.1"), "listening");
  context.mock.timers.enable({ apis: ["setTimeout"] });
  const troubles = exportSpan({
    protocol: "http",
    url: `http://127.0.0.1:${(collector.address() as AddressInfo).port}`,
  });
  await once(collector, "request");
  context.mock.timers.tick(30_000);
  collector.closeAllConnections();
  context.mock.timers.reset();
  assert.deepEqual(await troubles, ["no complete response within 30 s"]);
});
