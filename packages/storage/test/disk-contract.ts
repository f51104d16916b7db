/**
 * What every Disk must do. An implementation runs it in ten lines: give it a name and a factory of empty directories.
 */

import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { DiskError, type DiskFault, type HostDisk, joinPath } from "../src/index.ts";

/** A disk and an existing, empty directory on it. */
export type DiskFixture = {
  readonly disk: HostDisk;
  readonly directory: string;
  readonly dispose: () => Promise<void>;
};

/** Declares the suite. */
export function describeDiskContract(name: string, make: () => Promise<DiskFixture>): void {
  const run = (title: string, body: (disk: HostDisk, directory: string) => Promise<void>): void => {
    test(title, async () => {
      const { disk, directory, dispose } = await make();
      try {
        await body(disk, directory);
      } finally {
        await dispose();
      }
    });
  };
  describe(`disk contract: ${name}`, () => {
    declareContent(run);
    declareSizes(run);
    declareNames(run);
    declareTrees(run);
    declareLocks(run);
  });
}

type Run = (title: string, body: (disk: HostDisk, directory: string) => Promise<void>) => void;

function declareContent(run: Run): void {
  run("reads back what was written, at any offset", async (disk, directory) => {
    const file = await disk.open(joinPath(directory, "a"), "create");
    await file.write(bytes(1, 2, 3, 4), 0);
    await file.write(bytes(9, 8), 1);
    await file.write(bytes(7), 6);
    assert.equal(await file.size(), 7);
    const buffer = new Uint8Array(7);
    assert.equal(await file.read(buffer, 0), 7);
    assert.deepEqual(buffer, bytes(1, 9, 8, 4, 0, 0, 7));
    const part = new Uint8Array(2);
    assert.equal(file.readSync(part, 1), 2);
    assert.deepEqual(part, bytes(9, 8));
    await file.close();
  });

  run("a durable write, if supported, is read back", async (disk, directory) => {
    const file = await disk.open(joinPath(directory, "a"), "create");
    await file.write(bytes(1, 2), 0);
    await (file.writeDurably === undefined ? file.write(bytes(8, 9), 1) : file.writeDurably(bytes(8, 9), 1));
    const buffer = new Uint8Array(3);
    await file.read(buffer, 0);
    assert.deepEqual(buffer, bytes(1, 8, 9));
    await file.close();
  });

  run("a read across the end of a file is short, and one past it is empty", async (disk, directory) => {
    const file = await disk.open(joinPath(directory, "a"), "create");
    await file.write(bytes(1, 2, 3), 0);
    const buffer = new Uint8Array(8);
    assert.equal(await file.read(buffer, 1), 2);
    assert.equal(await file.read(buffer, 3), 0);
    assert.equal(await file.read(buffer, 30), 0);
    assert.equal(file.readSync(buffer, 2), 1);
    await file.close();
  });

  run("create rejects an existing file, and read and write reject a missing one", async (disk, directory) => {
    const path = joinPath(directory, "a");
    await rejects(disk.open(path, "read"), "not-found");
    await rejects(disk.open(path, "write"), "not-found");
    await (await disk.open(path, "create")).close();
    await rejects(disk.open(path, "create"), "exists");
    const file = await disk.open(path, "read");
    await rejects(file.write(bytes(1), 0), "io");
    await file.close();
  });

  run("a closed file rejects every operation", async (disk, directory) => {
    const file = await disk.open(joinPath(directory, "a"), "create");
    await file.close();
    await rejects(file.write(bytes(1), 0), "closed");
    await rejects(file.datasync(), "closed");
    await rejects(file.size(), "closed");
    assert.throws(() => file.readSync(new Uint8Array(1), 0), isFault("closed"));
  });
}

function declareSizes(run: Run): void {
  run("preallocation extends with zeros and never touches content", async (disk, directory) => {
    const file = await disk.open(joinPath(directory, "a"), "create");
    await file.write(bytes(5, 5), 0);
    await file.preallocate(3_000_000);
    await file.datasync();
    assert.equal(await file.size(), 3_000_000);
    const buffer = new Uint8Array(3_000_000).fill(1);
    assert.equal(await file.read(buffer, 0), buffer.length);
    assert.deepEqual(buffer.subarray(0, 3), bytes(5, 5, 0));
    assert.ok(buffer.subarray(2).every((byte) => byte === 0));
    await file.preallocate(10);
    assert.equal(await file.size(), 3_000_000);
    await file.close();
  });

  run("truncation discards data, and extending the file again gives zeros", async (disk, directory) => {
    const file = await disk.open(joinPath(directory, "a"), "create");
    await file.write(new Uint8Array(10_000).fill(7), 0);
    await file.truncate(5000);
    assert.equal(await file.size(), 5000);
    await file.preallocate(6000);
    const buffer = new Uint8Array(2);
    await file.read(buffer, 4999);
    assert.deepEqual(buffer, bytes(7, 0));
    await file.close();
  });
}

function declareNames(run: Run): void {
  run("lists names in order", async (disk, directory) => {
    for (const name of ["b", "a", "c"]) await (await disk.open(joinPath(directory, name), "create")).close();
    assert.deepEqual(await disk.list(directory), ["a", "b", "c"]);
    await rejects(disk.list(joinPath(directory, "none")), "not-found");
  });

  run("a rename replaces its target", async (disk, directory) => {
    const one = await disk.open(joinPath(directory, "one"), "create");
    await one.write(bytes(1), 0);
    const two = await disk.open(joinPath(directory, "two"), "create");
    await two.write(bytes(2, 2), 0);
    await disk.rename(joinPath(directory, "one"), joinPath(directory, "two"));
    await disk.syncDirectory(directory);
    assert.deepEqual(await disk.list(directory), ["two"]);
    const moved = await disk.open(joinPath(directory, "two"), "read");
    assert.equal(await moved.size(), 1);
    assert.equal(await two.size(), 2, "a handle keeps the file that it was opened for");
    for (const file of [one, two, moved]) await file.close();
    await rejects(disk.rename(joinPath(directory, "one"), joinPath(directory, "three")), "not-found");
  });

  run("a removed file is gone, open handles stay usable", async (disk, directory) => {
    const path = joinPath(directory, "a");
    const file = await disk.open(path, "create");
    await file.write(bytes(1), 0);
    await disk.remove(path);
    await disk.syncDirectory(directory);
    assert.deepEqual(await disk.list(directory), []);
    const buffer = new Uint8Array(1);
    assert.equal(file.readSync(buffer, 0), 1);
    await file.close();
    await rejects(disk.remove(path), "not-found");
  });

  run("creating a directory creates its parents and is idempotent", async (disk, directory) => {
    const deep = joinPath(joinPath(directory, "x"), "y");
    await disk.createDirectory(deep);
    await disk.createDirectory(deep);
    assert.deepEqual(await disk.list(deep), []);
  });
}

function declareTrees(run: Run): void {
  const put = async (disk: HostDisk, path: string, content: Uint8Array): Promise<void> => {
    const file = await disk.open(path, "create");
    await file.write(content, 0);
    await file.close();
  };

  run("directories are listed, moved and removed with their contents", async (disk, root) => {
    await disk.createDirectory(`${root}/draft/state/deep`, 0o700);
    await put(disk, `${root}/draft/state/a`, bytes(1));
    await put(disk, `${root}/drafts`, bytes(2));
    assert.deepEqual(await disk.list(root), ["draft", "drafts"]);
    await disk.rename(`${root}/draft/state`, `${root}/state`);
    assert.deepEqual(await disk.list(`${root}/state`), ["a", "deep"]);
    assert.deepEqual(await disk.list(`${root}/draft`), []);
    await rejects(disk.rename(`${root}/draft`, `${root}/state`), "io");
    await rejects(disk.rename(`${root}/draft`, `${root}/missing/draft`), "not-found");
    for (const name of ["state", "draft", "missing/a"]) await disk.removeTree(`${root}/${name}`);
    assert.deepEqual(await disk.list(root), ["drafts"]);
    await rejects(disk.list(`${root}/state/deep`), "not-found");
    await disk.removeTree(`${root}/drafts`);
    assert.deepEqual(await disk.list(root), []);
  });

  run("a tree is synced with its nested directories, and keeps its contents", async (disk, root) => {
    await disk.createDirectory(`${root}/x/y`);
    await put(disk, `${root}/x/y/a`, bytes(1, 2));
    await disk.syncTree(`${root}/x`);
    assert.deepEqual(await disk.list(`${root}/x/y`), ["a"]);
    await rejects(disk.syncTree(`${root}/missing`), "not-found");
  });

  run("a copy is independent of its source, and replaces nothing", async (disk, root) => {
    await disk.createDirectory(`${root}/x`);
    await put(disk, `${root}/a`, bytes(1, 2));
    await disk.copyFile(`${root}/a`, `${root}/x/b`);
    const [source, copy] = [await disk.open(`${root}/a`, "write"), await disk.open(`${root}/x/b`, "read")];
    await source.write(bytes(9), 0);
    const buffer = new Uint8Array(2);
    await copy.read(buffer, 0);
    assert.deepEqual(buffer, bytes(1, 2));
    for (const file of [source, copy]) await file.close();
    await rejects(disk.copyFile(`${root}/a`, `${root}/x/b`), "exists");
    await rejects(disk.copyFile(`${root}/missing`, `${root}/c`), "not-found");
    assert.ok(disk.freeBytes(root) > 0);
  });
}

function declareLocks(run: Run): void {
  run("a lock is exclusive until it is released", async (disk, directory) => {
    const lock = await disk.lock(directory);
    await rejects(disk.lock(directory), "locked");
    assert.deepEqual(await disk.list(directory), [], "the lock is no content");
    await lock.release();
    const again = await disk.lock(directory);
    await lock.release();
    await rejects(disk.lock(directory), "locked");
    await again.release();
  });
}

function bytes(...values: number[]): Uint8Array {
  return Uint8Array.from(values);
}

function isFault(code: DiskFault): (error: unknown) => boolean {
  return (error) => error instanceof DiskError && error.code === code;
}

function rejects(promise: Promise<unknown>, code: DiskFault): Promise<void> {
  return assert.rejects(promise, isFault(code));
}
