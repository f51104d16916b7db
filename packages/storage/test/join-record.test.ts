import assert from "node:assert/strict";
import { test } from "node:test";
import { joinRecord, LogStore, MemoryDisk } from "../src/index.ts";

const formatOne = Buffer.from("514a4f490100feff68e599fb70726f6d697365", "hex");

async function diskWith(bytes: Uint8Array): Promise<MemoryDisk> {
  const disk = new MemoryDisk();
  await disk.createDirectory("log");
  await (await disk.open("log/joining", "create")).write(bytes, 0);
  return disk;
}

test("a join record of format 1 is read, and its directory counts as empty", async () => {
  const disk = await diskWith(formatOne);
  assert.equal(Buffer.from((await joinRecord(disk, "log").read()) ?? []).toString(), "promise");
  const place = LogStore.place(disk, "log", {
    identity: { clusterId: 1n, memberId: 1 },
    segmentBytes: 65_536,
  });
  assert.equal(await place.open(), null);
  await (await place.create()).close();
  assert.notEqual(await joinRecord(disk, "log").read(), null);
});

test("a join record with any flipped bit, or truncated, is rejected", async () => {
  for (const [at, byte] of formatOne.entries())
    for (const damaged of [formatOne.with(at, byte ^ (1 << (at % 8))), formatOne.subarray(0, at)])
      await assert.rejects(joinRecord(await diskWith(damaged), "log").read(), { code: "corrupt" });
});
