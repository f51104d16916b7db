import assert from "node:assert/strict";
import { test } from "node:test";
import { fileURLToPath } from "node:url";
import { Subprocess, scratch } from "@quorate/testkit";
import { LogStore, NodeDisk } from "../src/index.ts";
import { identity, isError, logOf } from "./fixture.ts";

const victim = fileURLToPath(new URL("./kill-child.ts", import.meta.url));

const rounds = process.env["QUORATE_LONG_TESTS"] === undefined ? 5 : 12;

type Promised = { readonly last: number; readonly term: number };

/** Kills the victim after it has acknowledged a number of appends, and returns the last acknowledgement. */
async function runVictim(path: string, appends: number, before: Promised): Promise<Promised> {
  const child: Subprocess = new Subprocess([process.execPath, victim, path], {
    onLine: () => child.stdout.length >= appends && child.signal("SIGKILL"),
  });
  assert.equal((await child.ended).signal, "SIGKILL", child.output);
  const lines = child.stdout.map((line) => line.split(" "));
  const [found] = lines;
  assert.equal(found?.[0], "found", child.output);
  assert.ok(Number(found[1]) >= before.last, `found ${found[1]}, and ${before.last} had been acknowledged`);
  assert.ok(Number(found[2]) >= before.term, `found term ${found[2]}, and it had been ${before.term}`);
  const last = lines.at(-1);
  return { last: Number(last?.[1]), term: Number(last?.[2]) };
}

test("the log keeps every acknowledged entry across repeated kills", async (context) => {
  const path = scratch(context);
  const disk = new NodeDisk();
  await LogStore.initialize(disk, path, { identity, segmentBytes: 64 * 1024 });
  let promised: Promised = { last: 0, term: 0 };
  for (let round = 0; round < rounds; round++) promised = await runVictim(path, 3 + round * 41, promised);
  const store = await LogStore.open(disk, path, { identity });
  await assert.rejects(LogStore.open(disk, path, { identity }), isError("locked"));
  assert.ok(store.storage.lastIndex() >= promised.last);
  for (const line of logOf(store)) assert.match(line, /^(\d+)\/(\d+) entry \1 of term \2$/);
  await store.close();
});
