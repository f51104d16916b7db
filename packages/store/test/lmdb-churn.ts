/**
 * Real churn on one LMDB file: values of 1 byte to 5 MB that are written and deleted, views that stay pinned for long,
 * defragmenting under load, closing and opening. What a round writes depends on its number alone, so whoever opens the file, also
 * after a crash, knows what must be in it.
 *
 * As a program: `lmdb-churn.ts PATH` goes on where the file is, for ever, and prints each round that is durable.
 */

import { spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { noBytes, readU32be, writeU32be } from "@quorate/bytes";
import type { Changes, PinnedView } from "../src/backend/backend.ts";
import { LmdbBackend } from "../src/backend/lmdb-backend.ts";
import { diskOf } from "./file-disk.ts";
import { pageDamage } from "./lmdb-check.ts";

const keyCount = 300;
const roundKey: Uint8Array = Uint8Array.of(0xff);
const pinsMax = 4;
const mapBytes = 4 * 1024 ** 3;

/** What a value is: its length, and the byte that it consists of. */
type Value = { readonly length: number; readonly fill: number };
type Model = ReadonlyMap<number, Value>;

/** Numbers in `[0, below)` that depend on a seed (mulberry32). */
function drawer(seed: number): (below: number) => number {
  let state = Math.imul(seed, 0x9e3779b1) >>> 0;
  return (below) => {
    state = (state + 0x6d2b79f5) >>> 0;
    let mixed = Math.imul(state ^ (state >>> 15), state | 1);
    mixed ^= mixed + Math.imul(mixed ^ (mixed >>> 7), mixed | 61);
    return ((mixed ^ (mixed >>> 14)) >>> 0) % below;
  };
}

function lengthOf(draw: (below: number) => number): number {
  const kind = draw(100);
  if (kind === 0) return 1 + draw(5_000_000);
  if (kind < 10) return 1 + draw(200_000);
  return 1 + draw(kind < 40 ? 10_000 : 600);
}

/** What a round writes; null deletes. Every few rounds most of it goes, as by a compaction. */
function changesOf(round: number): Map<number, Value | null> {
  const draw = drawer(round);
  const changes = new Map<number, Value | null>();
  const isPurge = draw(12) === 0;
  const first = draw(keyCount);
  for (let left = isPurge ? keyCount : 1 + draw(20); left > 0; left--) {
    const key = isPurge ? (first + left) % keyCount : draw(keyCount);
    const goes = draw(10) < (isPurge ? 9 : 3);
    changes.set(key, goes ? null : { length: lengthOf(draw), fill: draw(256) });
  }
  return changes;
}

function advance(model: Map<number, Value>, round: number): void {
  for (const [key, value] of changesOf(round)) {
    if (value === null) model.delete(key);
    else model.set(key, value);
  }
}

/** What must be there after a round. */
function modelAt(round: number): Map<number, Value> {
  const model = new Map<number, Value>();
  for (let at = 1; at <= round; at++) advance(model, at);
  return model;
}

function keyOf(key: number): Uint8Array {
  return Uint8Array.of(1, key >> 8, key & 255);
}

function commitRound(backend: LmdbBackend, round: number): Promise<void> {
  const writes = [...changesOf(round)].toSorted(([one], [other]) => one - other);
  const forEach: Changes["forEach"] = (change) => {
    for (const [key, value] of writes) {
      change(keyOf(key), value === null ? null : new Uint8Array(value.length).fill(value.fill));
    }
    const number = new Uint8Array(4);
    writeU32be(number, 0, round);
    change(roundKey, number);
  };
  return new Promise((resolve, reject) => {
    backend.commit({ forEach }, (error) => (error === null ? resolve() : reject(error)));
  });
}

/** The last round that is in the file; throws unless all of it is there, and nothing else. */
function verify(view: Pick<PinnedView, "get" | "cursor">, expected?: Model): number {
  const number = view.get(roundKey);
  const round = number === undefined ? 0 : readU32be(number, 0);
  const left = new Map(expected ?? modelAt(round));
  const cursor = view.cursor(noBytes, roundKey, false);
  while (cursor.next()) {
    const key = ((cursor.key[1] ?? 0) << 8) | (cursor.key[2] ?? 0);
    const value = left.get(key);
    const isRight =
      value?.length === cursor.value.length && cursor.value.every((byte) => byte === value.fill);
    if (!isRight) throw new Error(`round ${round}: key ${key} is not what was written`);
    left.delete(key);
  }
  if (left.size > 0) throw new Error(`round ${round}: ${left.size} keys are missing`);
  return round;
}

/** Opens the file at `path`, which must hold the whole of some round, and goes on for a number of rounds. Returns the last. */
export async function churn(path: string, rounds: number, told: (round: number) => void): Promise<number> {
  const open = (): LmdbBackend => new LmdbBackend({ path, disk: diskOf(), mapBytes });
  let backend = open();
  const from = verify(backend);
  const model = modelAt(from);
  let pins: { readonly view: PinnedView; readonly expected: Model }[] = [];
  let defragmenting: Promise<void> | null = null;
  const unpin = (): void => {
    for (const { view, expected } of pins) {
      verify(view, expected);
      view.close();
    }
    pins = [];
  };
  for (let round = from + 1; round <= from + rounds; round++) {
    await commitRound(backend, round);
    told(round);
    advance(model, round);
    const event = drawer(-round)(40);
    if (event < 5 && pins.length < pinsMax) pins.push({ view: backend.pin(), expected: new Map(model) });
    if (event === 5) unpin();
    if (event === 6 || event === 7) {
      // Views that are pinned on the file before the last put the next one off.
      await defragmenting;
      if (event === 6) unpin();
      defragmenting = backend.defragment().catch((error: unknown) => {
        if (!(error instanceof Error && "code" in error && error.code === "busy")) throw error;
      });
    }
    if (event === 8) {
      unpin();
      await defragmenting;
      await backend.close();
      backend = open();
      verify(backend, model);
    }
  }
  unpin();
  await defragmenting;
  verify(backend, model);
  await backend.close();
  return from + rounds;
}

/**
 * Goes on with the file in a process of its own and kills that after a number of rounds. Returns the last round that is there,
 * whole; throws if one that was durable is not.
 */
export async function churnAndKill(path: string, before: number, rounds: number): Promise<number> {
  const program = fileURLToPath(import.meta.url);
  const child = spawn(process.execPath, [program, path], { stdio: ["ignore", "pipe", "inherit"] });
  let durable = before;
  let rest = "";
  child.stdout.on("data", (chunk: Buffer) => {
    const lines = (rest + chunk.toString()).split("\n");
    rest = lines.pop() ?? "";
    durable = Number(lines.at(-1) ?? durable);
    if (durable >= before + rounds) child.kill("SIGKILL");
  });
  await once(child, "close");
  const { signalCode: signal, exitCode: code } = child;
  if (signal !== "SIGKILL")
    throw new Error(`the process ended by itself with ${code ?? signal}, after round ${durable}`);
  const damage = pageDamage(readFileSync(path), "write");
  if (damage !== null) throw new Error(`the page check rejects an intact file: ${damage}`);
  const backend = new LmdbBackend({ path, mapBytes });
  const found = verify(backend);
  await backend.close();
  if (found !== durable && found !== durable + 1)
    throw new Error(`round ${found} is there, ${durable} was durable`);
  return found;
}

if (import.meta.main) {
  const [path] = process.argv.slice(2);
  if (path === undefined) throw new Error("give a path");
  await churn(path, Number.POSITIVE_INFINITY, (round) => process.stdout.write(`${round}\n`));
}
