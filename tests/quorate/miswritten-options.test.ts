/** Paths and addresses that arrive from an env file with their quotes or line endings. */

import assert from "node:assert/strict";
import { readdirSync } from "node:fs";
import { type TestContext, test } from "node:test";
import { openRegistry } from "@quorate/discovery";
import { rescueMember, restoreMember } from "@quorate/machine-member/node";
import { inspectArchive, rescueCluster, restoreSnapshot } from "@quorate/operations";
import { connect, defineMachine, join, startMember, startServer, startStoreMember } from "@quorate/quorate";
import { scratch } from "@quorate/testkit";

const address = "127.0.0.1:1";
const url = `http://${address}`;
const machine = defineMachine({ initial: {}, commands: {} });
const member = { name: "a", dataDir: "data", peers: { a: address } };
const rescue = { name: "a", newToken: "new", newDataDir: "new", address, machine: machine as never };
const tls = { certFile: "cert", keyFile: "key", caFile: "ca" };

/** For each option, a call that gives it a miswritten value. */
function callsWith(spoil: (text: string) => string): readonly (readonly [string, () => unknown])[] {
  const path = spoil("/volume");
  return [
    ["dataDir", () => join({ dataDir: path })],
    ["peers", () => join({ peers: spoil(`${address},${address}`) })],
    ["peers", () => join({ peers: spoil(`${address},${address}`).split(",") })],
    ["host", () => join({ host: spoil("127.0.0.1") })],
    ["clientHost", () => join({ clientHost: spoil("127.0.0.1") })],
    ["archive", () => join({ archive: path })],
    ["archive.url", () => join({ archive: { url: path } })],
    ["server.walDir", () => join({ server: { walDir: path } })],
    ["server.backups.dir", () => join({ server: { backups: { dir: path } as never } })],
    ["server.peerTls.caFile", () => join({ server: { peerTls: { ...tls, caFile: path } as never } })],
    ["endpoints", () => connect({ endpoints: [spoil(url)] })],
    ["cacheDir", () => openRegistry({ endpoints: [url], cacheDir: path })],
    ["dataDir", () => startServer({ dataDir: path })],
    ["listenClientUrls", () => startServer({ listenClientUrls: [spoil(url)] })],
    ["join", () => startServer({ join: spoil(address) })],
    [
      "encryption.source.path",
      () => startServer({ encryption: { source: { kind: "file", path }, prefixes: [] } }),
    ],
    [
      "initialCluster[].peerUrls",
      () => startServer({ initialCluster: [{ name: "a", peerUrls: [spoil(url)] }] }),
    ],
    ["dataDir", () => startMember({ ...member, machine, dataDir: path })],
    ["listen", () => startMember({ ...member, machine, listen: spoil(address) })],
    ["peers.a", () => startMember({ ...member, machine, peers: { a: spoil(address) } })],
    ["tls.keyFile", () => startMember({ ...member, machine, tls: { ...tls, keyFile: path } })],
    ["walDir", () => startStoreMember({ ...member, walDir: path })],
    ["newDataDir", () => rescueMember({ ...rescue, dataDir: "data", newDataDir: path })],
    ["address", () => rescueMember({ ...rescue, dataDir: "data", address: spoil(address) })],
    ["backup", () => restoreMember({ ...rescue, backup: path })],
    ["archive", () => inspectArchive(path)],
    ["newDataDir", () => rescueCluster([], { newDataDir: path })],
    ["dataDir", () => restoreSnapshot("backup.db", { dataDir: path, name: "a", members: [], token: "new" })],
  ];
}

function enterEmptyFolder(context: TestContext): void {
  const former = process.cwd();
  context.after(() => process.chdir(former));
  process.chdir(scratch(context));
}

for (const [what, spoil, problem] of [
  ["double quotes", (text: string) => `"${text}"`, "the quotes are part of the value"],
  ["single quotes", (text: string) => `'${text}'`, "the quotes are part of the value"],
  ["a carriage return", (text: string) => `${text.replace(/^\//, "")}\r`, "the value contains a line break"],
] as const)
  test(`a path or an address with ${what} is rejected before anything is written`, async (context) => {
    enterEmptyFolder(context);
    for (const [option, call] of callsWith(spoil))
      await assert.rejects(
        async () => call(),
        (error: Error) => error.message.includes(`${option}: ${problem}`),
        String(call),
      );
    assert.deepEqual(readdirSync("."), []);
  });

test("a quote inside a path, and line breaks in a secret, are accepted", async (context) => {
  enterEmptyFolder(context);
  const secret = `${"01".repeat(32)}\n${"23".repeat(32)}\n`;
  await (await join({ dataDir: "ada's data", expect: 1, secret })).close();
  assert.deepEqual(readdirSync("."), ["ada's data"]);
});
