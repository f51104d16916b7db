/** A directory archive whose volume goes away during a write. */

import assert from "node:assert/strict";
import { existsSync, mkdirSync, renameSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { systemClock } from "@quorate/foundation/system-clock";
import { NodeDisk } from "@quorate/storage";
import { makeNodeStoreHost } from "@quorate/store-member/node";
import { scratch } from "@quorate/testkit";
import { DirectoryBucket } from "../src/buckets/directory-bucket.ts";

for (const key of ["head", "log/1", "parts/1"])
  test(`a write of ${key} does not recreate a volume that goes away after its check`, async (context) => {
    const volume = join(scratch(context), "volume");
    mkdirSync(join(volume, "archive/log"), { recursive: true });
    const disk = new NodeDisk();
    const list = disk.list.bind(disk);
    disk.list = (directory) => list(directory).finally(() => renameSync(volume, `${volume}.gone`));
    const host = { ...makeNodeStoreHost(), disk, clock: systemClock };
    const bucket = new DirectoryBucket(host, join(volume, "archive"), true);
    await assert.rejects(bucket.put(key, new Uint8Array(1), key === "head" ? null : undefined), {
      code: "unreachable",
    });
    assert.equal(existsSync(volume), false);
  });
