/**
 * Deploys a new version of a machine to three members, one at a time. They run in this process, in a temporary directory.
 */

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { startMember } from "quorate/member/node";
import { version1, version2 } from "./shop.ts";

const [a = "7031", b = "7032", c = "7033"] = process.argv.slice(2);
const peers = { a: `127.0.0.1:${a}`, b: `127.0.0.1:${b}`, c: `127.0.0.1:${c}` };
const directory = mkdtempSync(join(tmpdir(), "quorate-shop-"));
const settings = (name: string) => ({ name, peers, dataDir: join(directory, name) });

const old = await Promise.all(
  Object.keys(peers).map((name) => startMember({ ...settings(name), machine: version1 })),
);
await old[0]?.propose("restock", { item: "lamp", count: 5 });

const upgraded = [];
for (const before of old) {
  const { name } = before.member;
  await before.stop();
  const shop = await startMember({ ...settings(name), machine: version2 });
  upgraded.push(shop);
  await shop.member.ready();
  if (upgraded.length === old.length) await shop.waitForVersion();
  await shop.propose("buy", ["lamp"]);
  const { lamps, orders } = await shop.read((state) => ({
    lamps: state.stock.get("lamp"),
    orders: state.orders.size,
  }));
  console.log(`${name} is upgraded; version ${shop.version} is active; lamps: ${lamps}, orders: ${orders}`);
}

for (const shop of upgraded) await shop.stop();
rmSync(directory, { recursive: true });
