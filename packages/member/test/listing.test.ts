/** What a node concludes from the responses of the name server, and what it keeps of its waits across a restart. */

import assert from "node:assert/strict";
import fs, { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { syncBuiltinESMExports } from "node:module";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { DataDirectory, NodeDisk } from "@quorate/storage";
import { scratch } from "@quorate/testkit";
import { Discovery } from "../src/peer-discovery/discovery.ts";
import { encodeMessage } from "../src/peer-discovery/messages.ts";

const addressOf = (number: number): string => `10.0.0.${number}:2380`;
const first = (count: number): string[] => Array.from({ length: count }, (_, at) => addressOf(at + 1));

/** Node 1 polls once for each response. Every address has a member, whose number ends its host. */
async function afterResponses(
  name: string,
  ...responses: readonly (readonly string[])[]
): Promise<Discovery> {
  let round = 0;
  const discovery = new Discovery({
    ...{ names: [name], port: 2380, process: 1, self: { id: 1, addresses: [addressOf(1)] } },
    ...{
      openTunnel: async () => null,
      close() {},
      resolve: async () => responses[round] ?? responses.at(-1) ?? [],
    },
    clock: { now: () => 2000 * round, setTimer: () => () => undefined, defer: queueMicrotask },
    async inquire(address) {
      const id = Number(/(\d+):/.exec(address)?.[1]);
      const node = { id, addresses: [addressOf(id)] };
      return {
        ok: true,
        bytes: encodeMessage({
          stage: "member",
          node,
          process: address.startsWith("twin") ? 99 : id,
          founding: null,
          isRemoved: false,
          contacts: [],
        }),
      };
    },
  });
  for (; round < responses.length; round++) await discovery.poll();
  return discovery;
}

test("a name for replicas binds a node, and an IP address or one seed does not", async () => {
  assert.deepEqual((await afterResponses("app", first(3))).marks, { isListed: true, isBound: true });
  assert.deepEqual((await afterResponses("app", first(3).slice(1))).marks, { isBound: true });
  assert.deepEqual((await afterResponses("10.0.0.1", first(1))).marks, { isListed: true });
  assert.deepEqual((await afterResponses("seed", [addressOf(2)])).marks, {});
});

test("the hosts of SRV records stand for the addresses that their nodes advertise", async () => {
  const hosts = ["app-1:2380", "app-2:2380"];
  const { marks, listing } = await afterResponses("_peers._tcp.app", hosts, hosts);
  assert.deepEqual([marks, listing.addresses], [{ isListed: true, isBound: true }, first(2)]);
});

test("a poll reports another process with the node's ID, and not the node itself", async () => {
  const addresses = ["alias-1:2380", "twin-1:2380"];
  const { statuses } = await (await afterResponses("app", addresses)).poll();
  assert.deepEqual([...statuses.keys()], ["twin-1:2380"]);
});

test("a poll passes on each status as it arrives", async () => {
  const ids: number[] = [];
  await (await afterResponses("app", first(3))).poll({ onStatus: ({ node }) => void ids.push(node.id) });
  assert.deepEqual(ids, [2, 3]);
});

test("eight records are complete only if the name server has returned more", async () => {
  assert.equal((await afterResponses("app", first(7), first(8))).listing.isComplete, false);
  assert.equal((await afterResponses("app", first(9), first(8))).listing.isComplete, true);
});

test("eight records of a Kubernetes service are complete", async () => {
  assert.equal((await afterResponses("app.shop.svc", first(8))).listing.isComplete, true);
});

test("waits of format 1 are read, and any others begin again", async (context) => {
  const dataDir = mkdtempSync(join(tmpdir(), "quorate-waits-"));
  context.after(() => rmSync(dataDir, { recursive: true }));
  const read = async (text: string) => {
    writeFileSync(join(dataDir, "waits"), text);
    return (await new DataDirectory(new NodeDisk(), { dataDir, walDir: dataDir }).read()).waits;
  };
  const stored = '{"format":1,"census":[["10.0.0.2:2380",1500]],"tenure":[]}';
  assert.deepEqual(await read(stored), { census: [[addressOf(2), 1500]], tenure: [] });
  assert.equal((await read(stored.replace("[]}", '[],"renewedAtMs":5000}')))?.renewedAtMs, 5000);
  for (const text of ["", stored.slice(0, -5), stored.replace(":1,", ":2,"), stored.replace("1500", "null")])
    assert.equal(await read(text), null);
});

test("waits that cannot be written for lack of space or descriptors are dropped, but a failing disk is reported", async (context) => {
  const dataDir = scratch(context);
  const directory = new DataDirectory(new NodeDisk(), { dataDir, walDir: dataDir });
  const write = async (code: string): Promise<void> => {
    await directory.writeWaits({ census: [[addressOf(2), 1500]], tenure: [] });
    const { mock } = context.mock.method(fs, "open", (...args: readonly unknown[]) =>
      (args.at(-1) as (error: Error) => void)(Object.assign(new Error(code), { code })),
    );
    syncBuiltinESMExports();
    await directory.writeWaits({ census: [], tenure: [] }).finally(() => {
      mock.restore();
      syncBuiltinESMExports();
    });
  };
  for (const code of ["ENOSPC", "EMFILE"]) {
    await write(code);
    assert.equal((await directory.read()).waits, null);
  }
  await assert.rejects(write("EIO"), { code: "io" });
});
