import assert from "node:assert/strict";
import { Resolver } from "node:dns/promises";
import { join } from "node:path";
import { test } from "node:test";
import { scratch } from "@quorate/testkit";
import { onlyMember, quorate, run } from "@quorate/testkit/fixtures/processes";
import { refusal, settings } from "@quorate/testkit/fixtures/server/given";

test("DNS is disabled by default, and its flags have Consul's defaults", () => {
  assert.equal(settings({}).consul, null);
  const { consul } = settings({ args: "--listen-dns 127.0.0.1:8600,[::1]:0" });
  assert.deepEqual([consul?.urls, consul?.datacenter], [[], "dc1"]);
  assert.deepEqual(consul?.dns, {
    addresses: [
      { host: "127.0.0.1", port: 8600 },
      { host: "::1", port: 0 },
    ],
    domains: ["consul"],
    zone: "",
    ttls: new Map(),
    nodeTtl: 0,
    onlyPassing: false,
  });
  const args =
    "--listen-dns localhost:8600 --dns-domain .consul.,corp.example --datacenter eu-1 --zone a --dns-ttl web=10s,api-*=1m,*=0 --dns-node-ttl 5s --dns-only-passing";
  assert.equal(settings({ args }).consul?.datacenter, "eu-1");
  assert.deepEqual(settings({ args }).consul?.dns, {
    addresses: [{ host: "localhost", port: 8600 }],
    domains: ["consul", "corp.example"],
    zone: "a",
    ttls: new Map([
      ["web", 10],
      ["api-*", 60],
      ["*", 0],
    ]),
    nodeTtl: 5,
    onlyPassing: true,
  });
});

test("Consul's HTTP API uses the client listener's certificates", () => {
  const http = settings({ args: "--listen-consul-urls http://127.0.0.1:8500" }).consul;
  assert.deepEqual([http?.urls, http?.tls, http?.dns], [["http://127.0.0.1:8500"], null, null]);
  const https = settings({ args: "--listen-consul-urls https://a:8501 --cert-file c --key-file k" });
  assert.equal(https.consul?.tls?.certFile, "c");
  assert.deepEqual(https.notices, []);
  assert.match(
    refusal({ args: "--listen-consul-urls https://a:8501" }),
    /^--listen-consul-urls https:\/\/a:8501 requires TLS/,
  );
});

test("invalid DNS flags are rejected, even if DNS is disabled", () => {
  const table: readonly (readonly [string, RegExp])[] = [
    ["--listen-dns 8600", /"8600" must be HOST:PORT, as in 127\.0\.0\.1:8600$/],
    ["--listen-dns ::1:8600", /must be HOST:PORT/],
    ["--listen-dns http://a:8600", /must be HOST:PORT/],
    ["--listen-dns a:70000", /must be HOST:PORT/],
    ["--dns-domain a..b", /^--dns-domain a\.\.b: the value must be a domain/],
    [`--dns-domain ${"abc.".repeat(54)}d`, /at most 215 characters/],
    ["--dns-domain=", /must be a domain/],
    ["--dns-ttl web", /"web" must be SERVICE=TIME in whole seconds/],
    ["--dns-ttl web=1500ms", /"web=1500ms" must be SERVICE=TIME/],
    ["--dns-ttl we*b=1s", /must be SERVICE=TIME/],
    ["--dns-node-ttl 10ms", /must be a duration of whole seconds/],
    ["--datacenter dc.1", /^--datacenter dc\.1: the value must be letters, digits and hyphens$/],
  ];
  for (const [args, expected] of table) assert.match(refusal({ args }), expected, args);
});

test("a member serves Consul's clients by HTTP and DNS, and names the flag of a port that is in use", async (context) => {
  const dir = scratch(context);
  const { flags } = await onlyMember(dir);
  const fronts = ["--listen-consul-urls", "http://127.0.0.1:0", "--listen-dns", "127.0.0.1:0"];
  const member = quorate(context, ["serve", ...flags, ...fronts]);
  const url = /http:[\d.:/]+/.exec(await member.line(/listening for Consul clients/))?.[0] ?? "";
  const address = /127[\d.:]+/.exec(await member.line(/"url":"dns:/))?.[0] ?? "";
  await member.line(/ready to serve/);
  const resolver = new Resolver();
  resolver.setServers([address]);
  assert.deepEqual(await resolver.resolve4("a.node.consul"), ["127.0.0.1"]);
  const body = JSON.stringify({ Name: "web", Port: 8080 });
  const registered = await fetch(`${url}/v1/agent/service/register`, { method: "PUT", body });
  assert.equal(registered.status, 200);
  const [service] = await resolver.resolveSrv("web.service.consul");
  assert.deepEqual([service?.name, service?.port], ["a.node.dc1.consul", 8080]);
  await assert.rejects(resolver.resolve6("web.service.consul"), { code: "ENODATA" });
  await assert.rejects(resolver.resolve4("no.service.consul"), { code: "ENOTFOUND" });

  const other = await onlyMember(join(dir, "other"));
  const taken: readonly (readonly [string, string])[] = [
    ["--listen-dns", address],
    ["--listen-consul-urls", url],
  ];
  for (const [flag, place] of taken) {
    const { code, stderr } = await run(context, [
      "serve",
      ...other.flags,
      "--log-level",
      "error",
      flag,
      place,
    ]);
    assert.equal(code, 1);
    assert.match(
      stderr.join("\n"),
      new RegExp(
        `the port is in use.*choose another port with ${flag} \\(event=start-failed reason=address-in-use\\)$`,
      ),
    );
  }
  assert.deepEqual(await member.stop("SIGTERM"), { code: 0, signal: null });
});
