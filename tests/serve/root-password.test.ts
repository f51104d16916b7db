/**
 * `--root-password-file` with real processes: a new cluster is never open, and one that exists is not changed.
 */

import assert from "node:assert/strict";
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
  const restart = async (): Promise<void> => {
    await member.stop("SIGKILL");
    member = start(0, login);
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
    await client.auth.disable();
  }
  await using anonymous = await connect({ endpoints });
  await anonymous.auth.deleteUser("root");
  await restart();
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

test("an open cluster stays open when its members get the flag, and admits a replacement without the password", async (context) => {
  const { dir, start, served, login, noFile } = await machinesFor(context, 3, "join");
  const members = [0, 1, 2].map((at) => start(at, []));
  for (const member of members) await member.line(ready);
  for (const [at, flags] of [login, noFile, noFile].entries()) {
    await members[at]?.stop("SIGTERM");
    if (at === 2) rmSync(join(dir, "m2"), { recursive: true });
    const member = start(at, flags);
    if (flags === login) await member.line(/authentication is off in this cluster.*quorate auth enable/);
    await member.line(ready);
    await until(async () => (await served(at)).some((url) => url.endsWith("/v1/kv/a")));
  }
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
