/** A member whose database file has a flipped bit. */

import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { open } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";
import { connect } from "@quorate/client";
import { scratch, until } from "@quorate/testkit";
import { onlyMember, quorate, startTestbed } from "@quorate/testkit/fixtures/processes";

function damageBalance(dataDir: string): void {
  const path = join(dataDir, "state/data.mdb");
  const file = readFileSync(path);
  file.write("9", file.indexOf("balance=1000000") + "balance=".length);
  writeFileSync(path, file);
}

test("a damaged value fails its reads and watches, is logged, and leaves other keys usable", async (context) => {
  const cluster = await startTestbed("quorate", { members: 1 });
  context.after(() => cluster.stop());
  const [member = assert.fail()] = cluster.machines;
  await using client = await connect({ endpoints: [member.clientUrl] });
  await client.put("account", "balance=1000000".padEnd(3000));
  await client.put("other", "intact");
  await member.stop("gracefully");

  damageBalance(member.dataDir);
  await member.serve();

  await assert.rejects(client.get("account"), /corrupt/);
  // The watch stream fails, so that the client tries other members.
  const watch = client.watch({ key: "account", startRevision: 1 });
  await until(async () => {
    const metrics = await (await fetch(`${member.clientUrl}/metrics`)).text();
    return /grpc_method="Watch",grpc_code="DataLoss"\} [1-9]/.test(metrics);
  });
  watch.close();
  await until(() => member.output.includes('"state-damaged"'));
  assert.equal((await client.get("other"))?.text(), "intact");
  await client.put("account", "balance=0");
  assert.equal((await client.get("account"))?.text(), "balance=0");
});

test("the background scan finds corruption in unread parts of the log and the database", async (context) => {
  const dir = scratch(context);
  const { flags, client: url } = await onlyMember(dir);
  const member = quorate(context, ["serve", ...flags, "--scrub-interval", "200ms"]);
  await member.line(/"event":"scrub-finished".*"damaged":0/);
  await using client = await connect({ endpoints: [url] });
  await client.put("account", "balance=1000000".padEnd(3000));
  for (const name of ["log/log-0000000000000001", "state/data.mdb"]) {
    const path = join(dir, "a", name);
    const offset = await until(() => readFileSync(path).indexOf("balance=1000000") + 1 || null);
    await using file = await open(path, "r+");
    await file.write("9", offset);
  }
  await member.line(/"event":"damage-found","reason":"corrupt-log".*log-0+1/);
  await member.line(/"event":"damage-found","reason":"corrupt-state"/);
  await until(async () => /^quorate_scrub_damaged\S* 2$/m.test(await (await fetch(`${url}/metrics`)).text()));
  await client.put("other", "still served");
});

test("a read of corrupt data is served by another member, and the process repairs itself", async (context) => {
  const cluster = await startTestbed("quorate", { members: 3 });
  context.after(() => cluster.stop());
  const [member = assert.fail()] = cluster.machines;
  await using writer = await connect({ endpoints: [member.clientUrl] });
  const value = "balance=1000000".padEnd(3000);
  await writer.put("account", value);
  await member.stop("gracefully");
  damageBalance(member.dataDir);
  await member.serve();

  await using client = await connect({ endpoints: cluster.endpoints });
  const body = JSON.stringify({ key: btoa("account") });
  const range = (): Promise<Response> => fetch(`${member.clientUrl}/v3/kv/range`, { method: "POST", body });
  await until(async () => (await fetch(`${member.clientUrl}/readyz`)).ok);
  assert.match(await (await range()).text(), /server stopped/);
  assert.equal((await client.get("account"))?.text(), value);
  await until(() => /"event":"repaired".*"from":"peer"/.test(member.output));
  await until(async () => (await (await range().catch(() => null))?.text())?.includes(btoa(value)));
});
