/**
 * Scheduled backups, on a real disk with a clock that the test controls.
 */

import assert from "node:assert/strict";
import { existsSync, readdirSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { Volume } from "@quorate/member/node";
import { MemoryBackend, putRequest, Store } from "@quorate/store";
import { SnapshotFile } from "@quorate/store-member/node";
import { scratch } from "@quorate/testkit";
import { nodeBackupFiles } from "../src/backups/backup-files.ts";
import { type BackupEvent, type BackupSettings, Backups } from "../src/backups/backups.ts";

const hourMs = 3_600_000;

/** A store with backups. Time passes when the test says so. */
class Kit {
  readonly dir: string;
  readonly store = new Store({ backend: new MemoryBackend() });
  wallMs = Date.parse("2026-12-20T04:30:00Z");
  /** Called for each chunk that is read of the state. */
  onRead: () => void = () => undefined;
  /** The size of the volume, which holds nothing but the backups. */
  volumeBytes = 2 ** 40;
  readonly volume = Volume.of(
    {
      measure: () => ({
        device: "",
        totalBytes: this.volumeBytes,
        freeBytes: this.volumeBytes - this.usedBytes(),
      }),
    },
    "backups",
  );
  private due: { readonly delayMs: number; readonly run: () => void } | null = null;
  private events: BackupEvent[] = [];
  private wake: () => void = () => undefined;

  constructor(context: TestContext) {
    const root = scratch(context);
    this.dir = join(root, "backups");
  }

  begin(settings: Partial<BackupSettings> = {}): Backups {
    return new Backups(
      { dir: this.dir, intervalMs: hourMs, keptCount: 2, keptMs: 0, ...settings },
      {
        name: "a",
        files: nodeBackupFiles,
        clock: {
          now: () => this.wallMs,
          setTimer: (run, delayMs) => {
            this.due = { run, delayMs };
            this.wake();
            return () => {
              this.due = null;
            };
          },
          defer: (run) => void setImmediate(run),
        },
        wallNow: () => this.wallMs,
        usedBytes: () => 1000,
        volume: () => this.volume,
        read: (signal) => this.read(signal),
        onEvent: (event) => this.events.push(event),
      },
    );
  }

  usedBytes(): number {
    const names = existsSync(this.dir) && statSync(this.dir).isDirectory() ? readdirSync(this.dir) : [];
    return names.reduce((sum, name) => sum + statSync(join(this.dir, name)).size, 0);
  }

  put(key: string): void {
    const command = putRequest({ key: Buffer.from(key), value: Buffer.from("v") });
    this.store.apply([{ index: this.store.appliedIndex + 1, term: 1, command }]);
  }

  /** Resolves with the time until the next backup. */
  async planned(): Promise<number> {
    while (this.due === null) {
      await new Promise<void>((resolve) => {
        this.wake = resolve;
      });
    }
    return this.due.delayMs;
  }

  /** Lets the next backup be made; resolves with what became of it. */
  async next(): Promise<BackupEvent> {
    this.wallMs += await this.planned();
    const { due } = this;
    this.due = null;
    due?.run();
    await this.planned();
    const event = this.events.pop();
    assert.ok(event !== undefined);
    return event;
  }

  private async *read(signal: AbortSignal): AsyncGenerator<Uint8Array, void, void> {
    const reader = this.store.snapshot();
    for (let chunk = reader.next(); chunk !== null; chunk = reader.next()) {
      this.onRead();
      if (signal.aborted) return;
      yield chunk;
    }
  }
}

test("backups are complete files named by time and revision, and only the oldest are pruned", async (context) => {
  const kit = new Kit(context);
  const backups = kit.begin();
  assert.equal(await kit.planned(), 0);
  for (const key of ["x", "y", "z"]) {
    kit.put(key);
    const made = await kit.next();
    assert.ok(made.kind === "backup-made", JSON.stringify(made));
    assert.equal(made.revision, kit.store.revision);
    assert.equal(made.keys, kit.store.revision - 1);
    const file = await SnapshotFile.open(made.path);
    assert.equal((await file.summarize()).revision, made.revision);
    await file.close();
    if (key === "x") writeFileSync(join(kit.dir, "quorate-a-notes.db"), "precious");
    if (key === "x")
      writeFileSync(join(kit.dir, "quorate-b-2020-01-01T00-00-00Z-revision-1.db"), "another's");
  }
  assert.deepEqual(readdirSync(kit.dir), [
    "quorate-a-2026-12-20T05-30-00Z-revision-3.db",
    "quorate-a-2026-12-20T06-30-00Z-revision-4.db",
    "quorate-a-notes.db",
    "quorate-b-2020-01-01T00-00-00Z-revision-1.db",
  ]);
  await backups.stop();
});

test("after a restart the next backup is due when the interval has passed since the last", async (context) => {
  const kit = new Kit(context);
  const first = kit.begin();
  await kit.next();
  await first.stop();
  kit.wallMs += hourMs / 4;
  const second = kit.begin({ keptCount: 0, keptMs: hourMs / 2 });
  assert.equal(await kit.planned(), (hourMs * 3) / 4);
  const made = await kit.next();
  assert.ok(made.kind === "backup-made" && made.removed === 1, JSON.stringify(made));
  await second.stop();
});

test("a new backup is kept although the clock was set back behind the older ones", async (context) => {
  const kit = new Kit(context);
  const backups = kit.begin({ keptCount: 1 });
  await kit.next();
  kit.wallMs -= 24 * hourMs;
  kit.put("x");
  await kit.next();
  assert.deepEqual(readdirSync(kit.dir), ["quorate-a-2026-12-19T05-30-00Z-revision-2.db"]);
  await backups.stop();
});

test("a failed backup is reported and retried soon, and existing backups are kept", async (context) => {
  const kit = new Kit(context);
  const backups = kit.begin({ keptCount: 1 });
  await kit.next();
  const before = readdirSync(kit.dir);
  kit.onRead = () => {
    throw new Error("the state cannot be read");
  };
  const failed = await kit.next();
  assert.ok(failed.kind === "backup-failed");
  assert.match(failed.message, /the state cannot be read/);
  assert.equal(await kit.planned(), 300_000);
  assert.deepEqual(readdirSync(kit.dir), before);
  kit.onRead = () => undefined;
  assert.equal((await kit.next()).kind, "backup-made");
  await backups.stop();
});

test("an unusable backup directory is reported like any other failure", async (context) => {
  const kit = new Kit(context);
  writeFileSync(kit.dir, "a file");
  const backups = kit.begin();
  const failed = await kit.next();
  assert.ok(failed.kind === "backup-failed");
  assert.match(failed.message, /EEXIST|ENOTDIR/);
  rmSync(kit.dir);
  assert.equal((await kit.next()).kind, "backup-made");
  await backups.stop();
});

test("a stopping member aborts its backup, and leaves no partial file", async (context) => {
  const kit = new Kit(context);
  const backups = kit.begin();
  const stopped = new Promise<void>((resolve) => {
    kit.onRead = () => void backups.stop().then(resolve);
  });
  kit.next().catch(() => undefined);
  await stopped;
  assert.deepEqual(readdirSync(kit.dir), []);
});

/** Makes two backups, and shrinks the volume so that a third fits only in the place of one. */
async function fillVolume(kit: Kit): Promise<readonly string[]> {
  for (let count = 0; count < 50; count++) kit.put(`key ${count}`);
  await kit.next();
  await kit.next();
  kit.volumeBytes = kit.usedBytes() + kit.volume.reserveBytes(0) + 500;
  return readdirSync(kit.dir).sort();
}

test("a backup without room first deletes the one that it would replace, and the account counts all", async (context) => {
  const kit = new Kit(context);
  const backups = kit.begin();
  const before = await fillVolume(kit);
  const made = await kit.next();
  assert.ok(made.kind === "backup-made" && made.removed === 1);
  assert.equal(readdirSync(kit.dir).sort()[0], before[1]);
  assert.equal(kit.volume.usage().get("backups"), kit.usedBytes());
  await backups.stop();
});

for (const [which, keptCount] of [
  ["that the retention keeps", 3],
  ["that is the last intact one", 2],
] as const)
  test(`a backup without room is rejected with the sizes, and deletes no backup ${which}`, async (context) => {
    const kit = new Kit(context);
    const backups = kit.begin({ keptCount });
    const before = await fillVolume(kit);
    const latest = join(kit.dir, before[1] ?? "");
    if (keptCount === 2) writeFileSync(latest, Buffer.alloc(statSync(latest).size));
    const failed = await kit.next();
    assert.ok(failed.kind === "backup-failed");
    assert.match(failed.message, /a backup needs 1 MiB, and the volume has 0 MiB .* keep fewer backups/);
    assert.deepEqual(readdirSync(kit.dir).sort(), before);
    await backups.stop();
  });
