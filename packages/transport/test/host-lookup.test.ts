import assert from "node:assert/strict";
import { execFile, spawnSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { TestClock } from "@quorate/testkit/clock";
import { lookUpHost } from "../src/connections/host-lookup.ts";
import { nodeSockets } from "../src/sockets.ts";
import { TcpNetwork } from "./tcp-network.ts";

function nameServer() {
  const clock = new TestClock(1000);
  const queries: PromiseWithResolvers<readonly string[]>[] = [];
  const sockets = {
    ...nodeSockets,
    lookUp() {
      const query = Promise.withResolvers<readonly string[]>();
      queries.push(query);
      return query.promise;
    },
  };
  const lookUp = async () => (await lookUpHost(sockets, clock, { host: "peer.test", port: 1 })).ips;
  return { clock, queries, lookUp };
}

test("host look-up: concurrent dials share one query, however long it takes", async () => {
  const { clock, queries, lookUp } = nameServer();
  const results = Promise.all([lookUp(), lookUp()]);
  clock.advanceSync(5000);
  assert.equal(queries.length, 1);
  queries[0]?.resolve(["10.0.0.1"]);
  assert.deepEqual(await results, [["10.0.0.1"], ["10.0.0.1"]]);
});

test("host look-up: keeps the last addresses while the name server is slow or down, but not for a deleted name", async () => {
  const { clock, queries, lookUp } = nameServer();
  const first = lookUp();
  queries[0]?.resolve(["10.0.0.1"]);
  await first;
  const slow = lookUp();
  clock.advanceSync(100);
  assert.deepEqual(await slow, ["10.0.0.1"]);
  const failed = lookUp();
  queries[1]?.reject({ code: "EAI_AGAIN" });
  assert.deepEqual(await failed, ["10.0.0.1"]);
  const deleted = lookUp();
  queries[2]?.reject({ code: "ENOTFOUND" });
  await assert.rejects(deleted, { code: "ENOTFOUND" });
});

test("host look-up: a peer whose name does not resolve is dialed where it has connected from", async (context) => {
  const network = new TcpNetwork();
  context.after(() => network.close());
  const lookUp = () => Promise.reject(Object.assign(new Error("no such name"), { code: "ENOTFOUND" }));
  const one = await network.add(1, { sockets: { ...nodeSockets, lookUp } });
  const two = await network.add(2);
  one.transport.setPeers(new Map([[2, [`peer.test:${two.tcp.port}`]]]));
  await network.settle(() => one.of("dial-failed").length === 2);
  assert.equal(one.of("dial-failed")[0]?.text, "no such name");
  two.transport.setPeers(new Map([[1, [one.address]]]));
  await network.settle(() => one.transport.stats(2)?.connected === true);
});

for (const ending of ["resolves", "is no longer a peer's"])
  test(`host look-up: the missing name of a connected peer is reported every 30 s, until it ${ending}`, async (context) => {
    const network = new TcpNetwork();
    context.after(() => network.close());
    let isListed = false;
    let queries = 0;
    const lookUp = () => {
      queries++;
      return isListed
        ? Promise.resolve(["127.0.0.1"])
        : Promise.reject(Object.assign(new Error("no such name"), { code: "ENOTFOUND" }));
    };
    const one = await network.add(1, { sockets: { ...nodeSockets, lookUp }, limits: { silenceMs: 600_000 } });
    const two = await network.add(2);
    const address = `peer.test:${two.tcp.port}`;
    one.transport.setPeers(new Map([[2, [address]]]));
    await network.settle(() => one.of("dial-failed").length === 2);
    two.transport.setPeers(new Map([[1, [one.address]]]));
    await network.settle(() => one.of("connected").length === 4);
    const reportsAfter = async (ms: number) => {
      one.clock.advanceSync(ms);
      await network.exhaust();
      return one.of("name-unresolved");
    };
    const report = { kind: "name-unresolved", peer: 2, address, text: "no such name" };
    assert.deepEqual(await reportsAfter(29_000), []);
    assert.deepEqual(await reportsAfter(1000), [report]);
    assert.deepEqual(await reportsAfter(30_000), [report, report]);

    queries = 0;
    if (ending === "resolves") isListed = true;
    else one.transport.setPeers(new Map());
    await reportsAfter(30_000);
    assert.deepEqual(await reportsAfter(30_000), [report, report]);
    assert.equal(queries, isListed ? 1 : 0);
  });

test("host look-up: succeeds with a name server that is too slow for the system's resolver", {
  timeout: 60_000,
  skip:
    spawnSync("unshare", ["-mn", "ip", "link"]).status !== 0 &&
    "needs ip, and the right to create namespaces",
}, async (context) => {
  const folder = mkdtempSync(join(tmpdir(), "quorate-dns-"));
  context.after(() => rmSync(folder, { recursive: true }));
  const program = fileURLToPath(new URL("./slow-name-server.ts", import.meta.url));
  const { stdout } = await promisify(execFile)("unshare", [
    "-mn",
    process.execPath,
    program,
    join(folder, "resolv.conf"),
  ]);
  assert.equal(stdout, "127.0.0.7");
});
