/**
 * `--root-password-file` with real processes: a new cluster is never open, and one that exists is not changed.
 */

import assert from "node:assert/strict";
import { Resolver } from "node:dns/promises";
import { rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { connect } from "@quorate/client";
import { freePorts, type Subprocess, scratch, until } from "@quorate/testkit";
import { cheapPasswords, quorate, run } from "@quorate/testkit/fixtures/processes";

const ready = /"event":"ready"/;
const credentials = { username: "root", password: "the first password" };

/** Machines that form a cluster by name, or from a static list. All have the peer secret. */
async function machinesFor(context: TestContext, count: number, kind: "join" | "static") {
  const dir = scratch(context);
  const ports = await freePorts(3 * count);
  const urlsFrom = (first: number): string[] =>
    ports.slice(first, first + count).map((port) => `http://127.0.0.1:${port}`);
  const [endpoints, peers, consul] = [urlsFrom(0), urlsFrom(count), urlsFrom(2 * count)];
  const passwordFile = join(dir, "root-password");
  writeFileSync(passwordFile, `${credentials.password}\n`);
  writeFileSync(join(dir, "secret"), "a secret that all of these nodes share\n");
  const forming =
    kind === "static"
      ? [`--initial-cluster=${peers.map((url, at) => `m${at}=${url}`).join()}`]
      : [`--join=${peers.map((url) => new URL(url).host).join()}`, `--bootstrap-expect=${count}`];
  const start = (at: number, flags: readonly string[]): Subprocess =>
    quorate(context, [
      ...["serve", `--name=m${at}`, `--data-dir=${dir}/m${at}`, `--peer-secret-file=${dir}/secret`],
      ...[`--listen-peer-urls=${peers[at]}`, `--initial-advertise-peer-urls=${peers[at]}`],
      ...[`--listen-client-urls=${endpoints[at]}`, `--advertise-client-urls=${endpoints[at]}`],
      ...[`--listen-consul-urls=${consul[at]}`, ...cheapPasswords, ...forming, ...flags],
    ]);
  /** The anonymous requests that a member serves. */
  const served = async (at: number): Promise<string[]> => {
    const requests: [string, RequestInit][] = [
      [`${endpoints[at]}/v3/kv/range`, { method: "POST", body: '{"key":"YQ==","serializable":true}' }],
      [`${endpoints[at]}/v3/auth/user/add`, { method: "POST", body: '{"name":"other","password":"x"}' }],
      [`${consul[at]}/v1/kv/a`, { method: "PUT", body: "1" }],
      [`${consul[at]}/v1/agent/service/register`, { method: "PUT", body: '{"Name":"web"}' }],
    ];
    const responses = await Promise.all(requests.map((request) => fetch(...request).catch(() => null)));
    await Promise.all(responses.map(async (response) => response?.text().catch(() => "")));
    return responses.flatMap((response) => (response?.ok === true ? [response.url] : []));
  };
  const login = [`--root-password-file=${passwordFile}`];
  const noFile = [`--root-password-file=${dir}/missing`];
  return { dir, endpoints, start, served, login, noFile };
}

for (const kind of ["join", "static"] as const) {
  test(`a new cluster (${kind}) admits no anonymous request, also across a crash before root exists`, async (context) => {
    const { endpoints, start, served, login, noFile } = await machinesFor(context, 3, kind);
    const all = [0, 1, 2];
    const admitted: string[] = [];
    let isProbing = true;
    context.after(() => (isProbing = false));
    const probes = all.map((at) => until(async () => admitted.push(...(await served(at))) > 0 || !isProbing));
    // At this cost, no hash is ready before the crash.
    const first = all.map((at) => start(at, [...login, "--bcrypt-cost=20"]));
    for (const member of first) await member.line(/waiting for the user root/);
    for (const member of first) await member.stop("SIGKILL");

    const plain = start(0, []);
    const second = start(1, noFile);
    await plain.line(ready);
    await second.line(/waiting for the user root, which a member with --root-password-file adds/);
    assert.deepEqual(await served(0), []);
    await start(2, login).line(ready);
    await second.line(ready);
    isProbing = false;
    await Promise.all(probes);
    assert.deepEqual(admitted, []);
    await using client = await connect({ endpoints, credentials });
    assert.deepEqual(await client.auth.users(), ["root"]);
  });

  test(`founders (${kind}) of which only one has a root password found no cluster`, async (context) => {
    const { start, login } = await machinesFor(context, 2, kind);
    const [locked, open] = [start(0, login), start(1, [])];
    for (const member of [locked, open])
      await member.line(/"(?:join-waiting|bootstrap-mismatch)".*--root-password-file/);
    await open.stop("SIGKILL");
    await Promise.all([locked.line(ready), start(1, login).line(ready)]);
  });
}

test("a restart undoes neither a changed password nor disabled authentication", async (context) => {
  const { endpoints, start, served, login } = await machinesFor(context, 1, "static");
  let member = start(0, login);
  await member.line(ready);
  const restart = async (flags: readonly string[] = []): Promise<void> => {
    await member.stop("SIGKILL");
    member = start(0, [...login, ...flags]);
    await member.line(ready);
  };
  const changed = { username: "root", password: "the second password" };
  {
    await using client = await connect({ endpoints, credentials });
    await client.auth.changePassword("root", changed.password);
  }
  await restart();
  {
    await using client = await connect({ endpoints, credentials: changed });
    await assert.rejects(client.auth.disable(), {
      code: "failed-precondition",
      message: /--anonymous-clients/,
    });
  }
  await restart(["--anonymous-clients"]);
  {
    await using client = await connect({ endpoints, credentials: changed });
    await client.auth.disable();
  }
  await using anonymous = await connect({ endpoints });
  await anonymous.auth.deleteUser("root");
  await restart(["--anonymous-clients"]);
  assert.deepEqual(await anonymous.auth.users(), []);
  assert.equal((await served(0)).length, 4);
});

test("quorate init names a missing password, and with --insecure founds an open cluster", async (context) => {
  const { dir, start, served, noFile } = await machinesFor(context, 1, "join");
  const flags = [...noFile, "--bootstrap-expect=0", "--expect=1"];
  const init = () => run(context, ["init", `--endpoints=replica://${dir}/m0`, "--command-timeout=3s"]);
  const refusing = start(0, flags);
  await refusing.line(/founds no cluster without a root password/);
  const { code, stderr } = await init();
  assert.notEqual(code, 0);
  assert.match(stderr.join("\n"), /--root-password-file.*--insecure/);
  await refusing.stop("SIGTERM");
  rmSync(join(dir, "secret"));
  await start(0, [...flags, "--insecure"]).line(/If this is the first start, run/);
  assert.equal((await init()).code, 0);
  assert.equal((await served(0)).length, 4);
});

test("an open cluster stays open with --anonymous-clients beside the flag, and admits a replacement without the password", async (context) => {
  const { dir, start, served, login, noFile } = await machinesFor(context, 3, "join");
  const members = [0, 1, 2].map((at) => start(at, []));
  for (const member of members) await member.line(ready);
  for (const [at, flags] of [login, noFile, noFile].entries()) {
    await members[at]?.stop("SIGTERM");
    if (at === 2) rmSync(join(dir, "m2"), { recursive: true });
    const member = start(at, [...flags, "--anonymous-clients"]);
    if (flags === login) await member.line(/authentication is off in this cluster.*quorate auth enable/);
    await member.line(ready);
    await until(async () => (await served(at)).some((url) => url.endsWith("/v1/kv/a")));
  }
});

test("a member that gets a password in an open cluster replicates, but serves nobody until root enables authentication", async (context) => {
  const { dir, endpoints, start, served, login } = await machinesFor(context, 2, "static");
  const [first, second] = [start(0, []), start(1, [])];
  for (const member of [first, second]) await member.line(ready);
  await until(async () => (await served(0)).some((url) => url.endsWith("/service/register")));
  await first.stop("SIGTERM");
  const dns = `127.0.0.1:${(await freePorts(1))[0]}`;
  const closed = start(0, [...login, `--listen-dns=${dns}`]);
  const remedy = /reject anonymous callers.*quorate auth enable --user root.*--anonymous-clients/;
  await closed.line(remedy);
  // The write needs both members.
  await using other = await connect({ endpoints: endpoints.slice(1) });
  await other.put("kept", "1");

  assert.deepEqual(await served(0), []);
  const statusOf = async (path: string): Promise<number> => (await fetch(`${endpoints[0]}${path}`)).status;
  const paths = ["/livez", "/metrics", "/readyz", "/health", "/nodes", "/dashboard/cluster"];
  assert.deepEqual(await Promise.all(paths.map(statusOf)), [200, 200, 503, 503, 403, 403]);
  assert.match(await (await fetch(`${endpoints[0]}/readyz`)).text(), remedy);
  const resolver = new Resolver();
  resolver.setServers([dns]);
  await assert.rejects(resolver.resolve4("web.service.consul"), { code: "ESERVFAIL" });
  const command = (...args: string[]) => run(context, [...args, `--endpoints=${endpoints[0]}`]);
  for (const args of [
    ["endpoint", "health"],
    ["snapshot", "save", join(dir, "snapshot")],
    ["auth", "enable"],
  ]) {
    const { code, stdout, stderr } = await command(...args);
    assert.notEqual(code, 0);
    assert.match([...stdout, ...stderr].join("\n"), remedy);
  }
  assert.notEqual((await command("auth", "enable", "--user=root:wrong")).code, 0);

  assert.equal((await command("auth", "enable", `--user=root:${credentials.password}`)).code, 0);
  await closed.line(ready);
  assert.equal(await statusOf("/readyz"), 200);
  await using client = await connect({ endpoints: endpoints.slice(0, 1), credentials });
  assert.equal((await client.get("kept"))?.text(), "1");
  assert.deepEqual(await served(0), []);
});

test("with --anonymous-clients, a member without the password's file founds an open cluster", async (context) => {
  const { start, served, noFile } = await machinesFor(context, 1, "static");
  await start(0, [...noFile, "--anonymous-clients"]).line(ready);
  assert.equal((await served(0)).length, 4);
});

test("a member of a cluster that was founded with a password restarts without the flag, and still requires it", async (context) => {
  const { endpoints, start, served, login } = await machinesFor(context, 1, "static");
  const member = start(0, login);
  await member.line(ready);
  await member.stop("SIGKILL");
  await start(0, []).line(ready);
  assert.deepEqual(await served(0), []);
  await using client = await connect({ endpoints, credentials });
  await client.put("a", "1");
});
