import assert from "node:assert/strict";
import { cp, mkdir, readdir, readFile, rm, stat, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { after, describe, test } from "node:test";
import { makeNodeClock } from "@quorate/member/node";
import { type Instance, keyOf, type RegistryRecord, type Removal } from "@quorate/registry";
import {
  type Disk,
  type DiskOperation,
  type InjectedFault,
  MemoryDisk,
  NodeDisk,
  Volume,
} from "@quorate/storage";
import { scratch, until } from "@quorate/testkit";
import { type JournalTiming, type OpenJournal, openJournal } from "../src/journal.ts";

const directories: string[] = [];
after(() => Promise.all(directories.map((directory) => rm(directory, { recursive: true }))));

async function newDirectory(): Promise<string> {
  const directory = scratch();
  directories.push(directory);
  return directory;
}

const version = { fence: 1_767_225_600_000_000, owner: 1, changedUs: 1_767_225_600_000_000 };

function instance(id: string, seq = 1): Instance {
  return {
    kind: "instance",
    namespace: "default",
    service: "web",
    id,
    ...version,
    seq,
    address: "10.0.0.1",
    port: 8080,
    tags: ["größe"],
    meta: {},
    taggedAddresses: {},
    weights: { passing: 1, warning: 1 },
    zone: "",
    node: "",
    checks: [],
    attributes: { note: "line\nfeed" },
    registeredMs: 1_767_225_600_000,
    maintenance: null,
    isDraining: false,
    protection: null,
    flapping: null,
  };
}

function removal(id: string, seq: number): Removal {
  const { namespace, service } = instance(id);
  return { kind: "removal", namespace, service, id, ...version, seq, reason: "client", by: "a client" };
}

type Opened = OpenJournal & {
  readonly warnings: readonly string[];
  readonly failures: readonly Error[];
  /** Keeps a record as a member does. */
  keep(...records: RegistryRecord[]): void;
  /** What was read, by id. */
  readonly held: string;
};

async function open(
  directory: string,
  timing: Partial<JournalTiming> = {},
  disk: Disk = new NodeDisk(),
  volume?: Volume,
): Promise<Opened> {
  const warnings: string[] = [];
  const failures: Error[] = [];
  const opened = await openJournal({
    directory,
    disk,
    volume,
    clock: makeNodeClock(),
    wallNow: Date.now,
    onWarning: (text) => warnings.push(text),
    onFailure: (error) => failures.push(error),
    timing,
  });
  const all = new Map(opened.restored.records.map((record) => [keyOf(record), record]));
  return {
    ...opened,
    warnings,
    failures,
    keep: (...records) => {
      for (const record of records) all.set(keyOf(record), record);
      opened.journal.append(records, () => all.values());
    },
    held: opened.restored.records
      .map(({ id, seq, kind }) => `${id}:${seq}${kind === "removal" ? "-" : ""}`)
      .join(" "),
  };
}

/** A journal that was closed, with what these say. */
async function written(
  ...records: RegistryRecord[]
): Promise<{ directory: string; path: string; bytes: Buffer }> {
  const directory = await newDirectory();
  const journal = await open(directory);
  journal.keep(...records);
  await journal.close();
  const path = join(directory, "registry", "journal");
  return { directory, path, bytes: await readFile(path) };
}

describe("the registry journal", () => {
  test("returns the latest version of each record, with its time", async () => {
    const directory = await newDirectory();
    const first = await open(directory);
    assert.deepEqual(first.restored, { records: [], savedMs: 0, reservedIndex: 0 });
    first.keep(instance("a"), instance("b"));
    first.keep(instance("a", 2));
    await first.close();
    const second = await open(directory);
    assert.deepEqual(second.restored.records, [instance("a", 2), instance("b")]);
    assert.ok(Math.abs(Date.now() - second.restored.savedMs) < 600_000);
    second.keep(removal("b", 2));
    await second.close();
    const third = await open(directory);
    assert.deepEqual(third.restored.records, [instance("a", 2), removal("b", 2)]);
    await third.close();
    assert.deepEqual([...first.warnings, ...second.warnings, ...third.warnings], []);
  });

  test("is written before it is closed, and is readable only by its owner", async () => {
    const directory = await newDirectory();
    const journal = await open(directory, { gatherMs: 0 });
    const path = join(directory, "registry", "journal");
    journal.keep(instance("a"));
    let text = "";
    while (!text.includes('"id":"a"')) text = await readFile(path, "utf8");
    assert.equal((await stat(path)).mode & 0o777, 0o600);
    await journal.close();
  });

  test("reads format 1", async () => {
    const directory = await newDirectory();
    await mkdir(join(directory, "registry"));
    const fixture = join(import.meta.dirname, "registry-journal-format-1.txt");
    await cp(fixture, join(directory, "registry", "journal"));
    const journal = await open(directory);
    await journal.close();
    assert.deepEqual(journal.warnings, []);
    assert.equal(journal.restored.savedMs, 1_767_225_660_000);
    assert.deepEqual(journal.restored.records, [instance("web-1", 2), removal("web-2", 3)]);
  });

  test("is rewritten when most of it is out of date", async () => {
    const directory = await newDirectory();
    const large = { attributes: { note: "x".repeat(4000) } };
    const records = (seq: number): Instance[] =>
      Array.from({ length: 300 }, (_, at) => ({ ...instance(`web-${at}`, seq), ...large }));
    const sizes: number[] = [];
    for (let seq = 1; seq <= 6; seq++) {
      const journal = await open(directory);
      journal.keep(...records(seq));
      await journal.close();
      sizes.push((await stat(join(directory, "registry", "journal"))).size);
    }
    const [single = 0] = sizes;
    assert.ok(single > 1024 * 1024);
    assert.ok(Math.max(...sizes) < 3.1 * single, sizes.join(" "));
    const journal = await open(directory);
    assert.deepEqual(journal.restored.records, records(6));
    await journal.close();
  });
});

describe("after a crash", () => {
  test("an incomplete last line is ignored, wherever it was truncated", async () => {
    const { directory, path, bytes } = await written(instance("a"), instance("b"));
    const start = bytes.lastIndexOf("\n", bytes.length - 2) + 1;
    for (let length = start; length < bytes.length; length += 13) {
      await writeFile(path, bytes.subarray(0, length));
      const journal = await open(directory);
      assert.equal(journal.held, "a:1");
      journal.keep(instance("c"));
      await journal.close();
      const next = await open(directory);
      assert.equal(next.held, "a:1 c:1");
      await next.close();
      assert.deepEqual([...journal.warnings, ...next.warnings], []);
    }
  });

  test("a file without a complete first line is recreated", async () => {
    const { directory, path, bytes } = await written(instance("a"));
    for (const length of [0, 7]) {
      await writeFile(path, bytes.subarray(0, length));
      const journal = await open(directory);
      journal.keep(instance("b"));
      await journal.close();
      const next = await open(directory);
      assert.deepEqual([next.held, next.warnings], ["b:1", []]);
      await next.close();
    }
  });
});

describe("journal corruption", () => {
  test("is reported with file, line and remedy; the file is set aside, and the rest is used", async () => {
    const { directory, path, bytes } = await written(instance("a"), instance("b"), instance("c"));
    const damaged = Buffer.from(bytes);
    damaged[bytes.indexOf('"id":"b"') + 6] = "x".charCodeAt(0);
    await writeFile(path, damaged);
    const journal = await open(directory);
    assert.equal(journal.held, "a:1 c:1");
    const [aside = "", ...others] = (await readdir(join(directory, "registry"))).filter(
      (name) => name !== "journal",
    );
    assert.match(aside, /^journal\.damaged-\d+$/);
    assert.deepEqual(others, []);
    assert.deepEqual(await readFile(join(directory, "registry", aside)), damaged);
    assert.equal(journal.warnings.length, 1);
    const [warning = ""] = journal.warnings;
    assert.ok(warning.startsWith(`${path} is damaged in line 5 (wrong checksum): it is kept as `), warning);
    assert.match(warning, new RegExp(`${aside}\\. 2 records of it are used.*Check the disk`));
    await journal.close();
    const next = await open(directory);
    assert.deepEqual([next.held, next.warnings], ["a:1 c:1", []]);
    await next.close();
  });

  test("of any byte is detected, and loses only the affected lines", async () => {
    const records = ["a", "b", "c"].map((id) => instance(id));
    const { path, directory, bytes } = await written(...records);
    for (let at = 0; at < bytes.length - 1; at += 17) {
      const damaged = Buffer.from(bytes);
      damaged[at] = (damaged[at] ?? 0) ^ 0x11;
      await writeFile(path, damaged);
      const journal = await open(directory);
      await journal.close();
      assert.equal(journal.warnings.length, 1, `byte ${at}`);
      const missing = records.filter(({ id }) => !journal.held.includes(`${id}:1`));
      assert.ok(missing.length <= (damaged[at] === 10 || bytes[at] === 10 ? 2 : 1), `byte ${at}`);
    }
  });

  test("a file of a later release is set aside", async () => {
    const { directory, path, bytes } = await written(instance("a"));
    await writeFile(path, bytes.toString().replace("journal 1", "journal 2"));
    const journal = await open(directory);
    assert.equal(journal.held, "");
    assert.match(
      journal.warnings.join(),
      /has format 2, which this release does not support: it is kept as /,
    );
    await journal.close();
  });
});

describe("a disk that rejects writes", () => {
  test("is reported once, and the member keeps running", async () => {
    const directory = await newDirectory();
    // A file where the folder should be.
    await writeFile(join(directory, "registry"), "");
    const journal = await open(directory);
    journal.keep(instance("a"));
    await journal.close();
    assert.equal(journal.warnings.length, 1);
    assert.match(journal.warnings[0] ?? "", /registry\/journal cannot be written \(ENOTDIR.*Free disk space/);
  });

  test("is written to again once it recovers", async () => {
    const directory = await newDirectory();
    await writeFile(join(directory, "registry"), "");
    const journal = await open(directory, { gatherMs: 0, retryMs: 1 });
    journal.keep(instance("a"), instance("b"));
    await rm(join(directory, "registry"));
    await until(async () =>
      (await readdir(join(directory, "registry")).catch((): string[] => [])).includes("journal"),
    );
    await journal.close();
    const next = await open(directory);
    assert.deepEqual([next.held, next.warnings], ["a:1 b:1", []]);
    await next.close();
  });
});

describe("sync", () => {
  async function memoryDisk(
    onOperation: (operation: DiskOperation) => InjectedFault | null,
  ): Promise<MemoryDisk> {
    const disk = new MemoryDisk({ onOperation });
    await disk.createDirectory("data");
    return disk;
  }

  test("resolves only for records that survive a power loss at any operation, rewrites included", async () => {
    const large = { attributes: { note: "x".repeat(4000) } };
    let acknowledged = 0;
    const crashes: { disk: MemoryDisk; seq: number }[] = [];
    let isRewritten = false;
    const disk: MemoryDisk = await memoryDisk(({ kind }) => {
      if (acknowledged > 0 && kind === "rename") isRewritten = true;
      if (acknowledged > 0 && kind !== "write") crashes.push({ disk: disk.fork(), seq: acknowledged });
      return null;
    });
    const journal = await open("data", {}, disk);
    for (let seq = 1; seq <= 9; seq++) {
      journal.keep(...Array.from({ length: 40 }, (_, at) => ({ ...instance(`web-${at}`, seq), ...large })));
      await journal.journal.sync();
      acknowledged = seq;
    }
    await journal.close();
    assert.ok(isRewritten);
    for (const { disk: copy, seq } of crashes) {
      copy.crash();
      const next = await open("data", {}, copy);
      await next.close();
      assert.equal(next.restored.records.filter((record) => record.seq >= seq).length, 40);
      assert.deepEqual(next.warnings, []);
    }
  });

  test("is shared by callers that wait at the same time", async () => {
    let syncs = 0;
    const disk = await memoryDisk(({ kind }) => {
      if (kind === "datasync") syncs++;
      return null;
    });
    const journal = await open("data", {}, disk);
    syncs = 0;
    await Promise.all(
      Array.from({ length: 100 }, (_, at) => {
        journal.keep(instance(`web-${at}`));
        return journal.journal.sync();
      }),
    );
    assert.equal(syncs, 2);
    const copy = disk.fork();
    await journal.close();
    copy.crash();
    const next = await open("data", {}, copy);
    await next.close();
    assert.equal(next.restored.records.length, 100);
  });

  test("appends to a long file while the volume has no room for a copy", async () => {
    const disk = await memoryDisk(() => null);
    const journal = await open("data", {}, disk, Volume.of(disk.attach(), "data"));
    const keepAll = (seq: number): Promise<void> => {
      journal.keep(...Array.from({ length: 3000 }, (_, at) => instance(`web-${at}`, seq)));
      return journal.journal.sync();
    };
    for (const seq of [1, 2]) await keepAll(seq);
    const longBytes = disk.usedBytes;
    disk.quotaBytes = longBytes + 10_000;
    journal.keep(instance("web-0", 3));
    await journal.journal.sync();
    assert.ok(disk.usedBytes > longBytes);
    disk.quotaBytes = Number.POSITIVE_INFINITY;
    await journal.close();
    assert.ok(disk.usedBytes < 0.6 * longBytes);
  });

  test("rejects while the disk is full, and resolves again when there is room", async () => {
    let isFull = false;
    const disk = await memoryDisk(({ kind }) =>
      isFull && kind === "write" ? { kind: "error", code: "full" } : null,
    );
    const journal = await open("data", { retryMs: 1 }, disk);
    isFull = true;
    for (const id of ["a", "b"]) {
      journal.keep(instance(id));
      await assert.rejects(journal.journal.sync(), /data\/registry\/journal cannot be written/);
    }
    isFull = false;
    await until(() =>
      journal.journal.sync().then(
        () => true,
        () => false,
      ),
    );
    const copy = disk.fork();
    await journal.close();
    copy.crash();
    const next = await open("data", {}, copy);
    await next.close();
    assert.deepEqual([next.held, journal.warnings.length, journal.failures], ["a:1 b:1", 1, []]);
  });

  test("that fails is reported once, and nothing is acknowledged after it", async () => {
    let isBroken = false;
    const disk = await memoryDisk(({ kind }) =>
      isBroken && kind === "datasync" ? { kind: "error", code: "io" } : null,
    );
    const journal = await open("data", { retryMs: 1 }, disk);
    isBroken = true;
    journal.keep(instance("a"));
    await assert.rejects(journal.journal.sync());
    isBroken = false;
    journal.keep(instance("b"));
    await assert.rejects(journal.journal.sync());
    await journal.close();
    assert.equal(journal.failures.length, 1);
  });
});
