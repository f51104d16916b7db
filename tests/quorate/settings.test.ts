/** How the root entry's functions handle `peers` and unknown options. */

import assert from "node:assert/strict";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { openRegistry } from "@quorate/discovery";
import { connect, startMember, startServer, startStoreMember } from "@quorate/quorate";
import { freePort } from "@quorate/testkit";
import { Tally } from "@quorate/testkit/fixtures/member/tally";
import { optionWarnings } from "@quorate/testkit/fixtures/warnings";

const address = async (): Promise<string> => `127.0.0.1:${await freePort()}`;
const listenClientUrls = ["http://127.0.0.1:0"];

/** A directory, and a list of what is closed before it is removed. */
function scratch(context: TestContext): { dir: string; closers: (() => Promise<unknown>)[] } {
  const dir = mkdtempSync(join(tmpdir(), "quorate-settings-"));
  const closers: (() => Promise<unknown>)[] = [];
  context.after(async () => {
    for (const close of closers.toReversed()) await close();
    rmSync(dir, { recursive: true, force: true });
  });
  return { dir, closers };
}

test("three servers that are given peers form one cluster, in which one client holds a lock", async (context) => {
  const { dir, closers } = scratch(context);
  const peers = { a: await address(), b: await address(), c: await address() };
  const warnings = await optionWarnings(async () => {
    const [first, , last] = await Promise.all(
      Object.keys(peers).map(async (name) => {
        const server = await startServer(
          { name, peers, dataDir: join(dir, name), listenClientUrls },
          { exitOnFailure: false },
        );
        const client = await connect({ endpoints: server.urls });
        closers.push(
          () => server.stop(),
          () => client.close(),
        );
        return client;
      }),
    );
    assert.ok(first && last);
    await first.lock("job");
    await assert.rejects(last.lock("job", { waitMs: 0 }), { code: "lock-timeout" });
  });
  assert.deepEqual(warnings, []);
});

test("peers that lack this member, or contradict initialCluster, are rejected", async () => {
  const peers = { a: "127.0.0.1:1", b: "127.0.0.1:2" };
  await assert.rejects(startServer({ peers }), /peers lists "a", "b", but not this member, "default"/);
  await assert.rejects(startServer({ name: "a", peers, initialCluster: [] }), /give one of them/);
});

test("peers that cannot form the cluster that they describe are rejected", async (context) => {
  const own = await address();
  const base = { name: "a", dataDir: scratch(context).dir, listenClientUrls };
  const cases: readonly (readonly [unknown, RegExp])[] = [
    [{ a: `https://${own}` }, /peer "a" has the address https:.*peerTls/],
    [{ a: own, b: own }, /peers "a" and "b" have the same address/],
    [[own], /peers must give each member's address by its name/],
    [`a=${own}`, /peers must give each member's address by its name/],
    [null, /peers must give each member's address by its name/],
  ];
  for (const [peers, reason] of cases) {
    const start = startServer({ ...base, ...({ peers } as object) }, { exitOnFailure: false });
    await assert.rejects(
      start.then((server) => server.stop()),
      reason,
    );
  }
});

test("a server with single-member data warns that it does not join its peers", async (context) => {
  const base = { name: "a", dataDir: scratch(context).dir, listenClientUrls };
  const a = await address();
  await (await startServer({ ...base, peers: { a } }, { exitOnFailure: false })).stop();
  const warned = once(process, "warning");
  await (await startServer({ ...base, peers: { a, b: await address() } }, { exitOnFailure: false })).stop();
  assert.match(String(await warned), /peers lists 2 members, but .* a cluster of one/);
});

test("a start that fails because its log throws leaves no port open", async (context) => {
  const settings = {
    name: "a",
    dataDir: scratch(context).dir,
    peers: { a: await address() },
    listenClientUrls: [`http://${await address()}`],
  };
  const log = { write: () => assert.fail("a broken log") };
  await assert.rejects(startServer(settings, { log }), /a broken log/);
  await (await startServer(settings, { exitOnFailure: false })).stop();
});

test("each function warns once of an unknown option, suggests the nearest one, and continues", async (context) => {
  const { dir, closers } = scratch(context);
  const member = async (name: string) => ({
    name,
    dataDir: join(dir, name),
    peers: { [name]: await address() },
  });
  const warnings = await optionWarnings(async () => {
    const settings = {
      ...(await member("a")),
      listenClientUrls,
      token: "t",
      registry: { checkNetworks: [], checkNetwork: [] },
    };
    const server = await startServer(settings, { exitOnFailure: false, onevent: () => undefined } as object);
    closers.push(() => server.stop());
    const misspelled = { timing: { heartbeatMs: 50, electionMs: 200 }, exitOnFailure: false };
    await (await startMember({ ...(await member("b")), stateMachine: new Tally(), ...misspelled })).stop();
    await (
      await startStoreMember({ ...(await member("c")), ...{ quotaByte: 1, exitOnFailure: false } })
    ).stop();
    const endpoints = server.urls;
    await (await connect({ endpoints, ...({ credential: {} } as object) })).close();
    const registry = openRegistry({ endpoints, cacheDir: null, ...({ namespaces: "x" } as object) });
    await registry.register({ service: "web", address: "127.0.0.1", port: 0, ...({ check: [] } as object) });
    await registry.close();
  });
  assert.deepEqual(warnings, [
    'startServer ignores the unknown option "token". Did you mean "clusterToken"?',
    'startServer ignores the unknown option "registry.checkNetwork". Did you mean "registry.checkNetworks"?',
    'startServer ignores the unknown option "onevent". Did you mean "onEvent"?',
    'startMember ignores the unknown option "timing.electionMs". Did you mean "timing.electionMinMs"?',
    'startStoreMember ignores the unknown option "quotaByte". Did you mean "quotaBytes"?',
    'the client ignores the unknown option "credential". Did you mean "credentials"?',
    'openRegistry ignores the unknown option "namespaces". Did you mean "namespace"?',
    'register ignores the unknown option "check". Did you mean "checks"?',
  ]);
});

test("from JavaScript, nested settings may be partial, and a string in place of a list is reported", async (context) => {
  const { dir, closers } = scratch(context);
  const settings = { name: "a", peers: { a: await address() }, dataDir: dir, listenClientUrls };
  const asString: object = { listenClientUrls: listenClientUrls[0] };
  await assert.rejects(startServer({ ...settings, ...asString }), /listenClientUrls must be a list/);
  const partial: object = { auth: { bcryptCost: 4 }, registry: {} };
  const server = await startServer({ ...settings, ...partial }, { exitOnFailure: false });
  closers.push(() => server.stop());
  assert.equal((await fetch(`${server.urls[0]}/health`)).status, 200);
});

test("startServer and connect reject an option of place that is named but undefined", async () => {
  for (const name of ["peers", "join", "dataDir", "archive", "name", "clusterToken"])
    await assert.rejects(startServer({ [name]: undefined }), {
      message: new RegExp(`^the setting ${name} is named but undefined`),
    });
  await assert.rejects(
    connect({ endpoints: ["127.0.0.1:1"], coordination: { prefix: undefined as never } }),
    {
      code: "invalid",
      message: /coordination.prefix is named but undefined/,
    },
  );
});
