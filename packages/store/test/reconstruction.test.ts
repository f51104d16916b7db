/** Rebuilding a state from damaged copies: the cases that random histories do not reach. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { b } from "@quorate/testkit/fixtures/store/bytes-of";
import { allRecords } from "@quorate/testkit/fixtures/store/stored-state";
import { type Changes, changesOf, listOf } from "../src/backend/backend.ts";
import { MemoryBackend, Rebuilder, Store } from "../src/index.ts";
import { Table } from "../src/keys/key-layout.ts";
import { copyRequest, RequestKind } from "../src/reconstruction/messages.ts";
import { ownSource } from "../src/reconstruction/sources.ts";
import { exchange, fingerprint, openCopy, rebuild } from "./damaged-cluster.ts";
import { Driver } from "./driver.ts";
import { watched } from "./watched-backend.ts";

/** A member's state, without the records of a table that `isLost` selects by their position. */
function member(write: (driver: Driver) => void, table: Table, isLost: (at: number) => boolean) {
  const backend = new MemoryBackend();
  const driver = new Driver({ backend, tuning: { blockBytes: 200, blockDeltaEntries: 4 } });
  write(driver);
  driver.store.flush();
  const before = fingerprint(driver.store);
  const lost = allRecords(backend)
    .filter(({ key }) => key[1] === table)
    .filter((_, at) => isLost(at));
  assert.ok(lost.length > 0);
  backend.commitNow(changesOf(lost.map(({ key }) => ({ key, value: null }))));
  return { copy: openCopy(backend) ?? assert.fail(), before };
}

/** The reason why the first member cannot be rebuilt, or "rebuilt". */
function outcome(...members: readonly ReturnType<typeof member>[]): string {
  const backend = new MemoryBackend();
  const copies = members.map(({ copy }) => copy);
  const result = rebuild(copies, 0, backend);
  if (!result.ok) return result.reason;
  assert.equal(fingerprint(new Store({ backend })), members[0]?.before);
  return "rebuilt";
}

function putKeys(driver: Driver): void {
  for (let number = 0; number < 200; number++) driver.put(`key/${number}`, `value ${number}`);
}

test("a damaged index is rebuilt from the version log, without a peer", () => {
  const write = (driver: Driver): void => {
    putKeys(driver);
    driver.delete("key/1", "key/2");
    driver.compact(150);
    driver.compactFully();
  };
  assert.equal(outcome(member(write, Table.indexBlocks, () => true)), "rebuilt");
  assert.equal(outcome(member(write, Table.indexPages, () => true)), "rebuilt");
});

test("a value of several mebibytes is fetched in several messages", () => {
  const write = (driver: Driver): void => {
    for (const key of ["a", "b"]) driver.put(key, `${key}123456`.repeat(500_000));
  };
  const members = [0, 1].map((lost) => member(write, Table.values, (at) => at === lost));
  assert.equal(outcome(...members), "rebuilt");
});

test("one large deletion is put together from copies that each lack a part of it", () => {
  const write = (driver: Driver): void => {
    putKeys(driver);
    driver.delete("key/", "key0");
    driver.compact(driver.store.revision);
    driver.compactFully();
  };
  const members = [3, 4].map((lost) => member(write, Table.versionBlocks, (at) => at % 6 === lost));
  assert.equal(outcome(...members), "rebuilt");
});

test("rebuild reports versions that no copy has, or that only the most advanced member had", () => {
  const lacking = member(putKeys, Table.versionBlocks, (at) => at === 5);
  assert.match(outcome(lacking, lacking), /no copy has all changes from revision \d+ on/);
  const ahead = member(
    (driver) => [putKeys(driver), driver.put("last")],
    Table.header,
    () => true,
  );
  assert.match(outcome(ahead, lacking), /no copy has all changes from revision 201 on/);
  assert.equal(outcome(lacking, ahead), "rebuilt");
});

test("rebuild does not copy lost metadata from a member at a different index", () => {
  const write = (puts: number) => (driver: Driver) => {
    for (let left = puts; left > 0; left--) driver.put("key", "x".repeat(2000));
    driver.store.setSidecar("sessions", b(`after ${puts}`));
  };
  const own = member(write(2), Table.sidecars, () => true);
  const peerAt = (puts: number) => member(write(puts), Table.values, (at) => at === 0);
  assert.match(
    outcome(own, peerAt(1), peerAt(3)),
    /0 records of leases, members, users and roles instead of 1/,
  );
  assert.equal(outcome(own, peerAt(2)), "rebuilt");
});

test("rebuild does not combine copies that differ at the same index", () => {
  const members = ["a", "b"].map((value, lost) =>
    member(
      (driver) => [putKeys(driver), driver.put("last", value)],
      Table.versionBlocks,
      (at) => at === lost,
    ),
  );
  assert.equal(outcome(...members), "the copies differ at entry 201");
});

test("a failed rebuild is retried in full only if a reply was lost or the peers changed", () => {
  const lacking = (lost: number) => member(putKeys, Table.versionBlocks, (at) => at === lost).copy;
  const rebuilder = new Rebuilder(lacking(5));
  let messages = 0;
  const attempt = (peers: ReturnType<typeof lacking>[], repliesMax = Number.POSITIVE_INFINITY): boolean => {
    messages = 0;
    return exchange(rebuilder, peers, new MemoryBackend(), () => ++messages <= repliesMax).ok;
  };
  assert.deepEqual([attempt([lacking(5)]), attempt([lacking(5)]), messages], [false, false, 1]);
  assert.equal(attempt([lacking(5), lacking(9)], 2), false);
  assert.equal(attempt([lacking(5), lacking(9)]), true);
});

test("the lost list of a lease's keys is rebuilt in commits of bounded size", () => {
  const damaged = new MemoryBackend();
  const driver = new Driver({ backend: damaged });
  driver.grant(1n);
  for (let number = 0; number < 45; number++) driver.put(`${number}`.padEnd(100_000, "k"), "", 1n);
  driver.store.flush();
  const lost = allRecords(damaged).filter(({ key }) => key[1] === Table.leaseKeys);
  damaged.commitNow(changesOf(lost.map(({ key }) => ({ key, value: null }))));
  let largest = 0;
  const { backend } = watched(new MemoryBackend());
  const measured = {
    ...backend,
    commitNow(changes: Changes): void {
      const list = listOf(changes);
      const bytes = list.reduce((sum, { key }) => sum + (key[1] === Table.leaseKeys ? key.length : 0), 0);
      largest = Math.max(largest, bytes);
      backend.commitNow(changesOf(list));
    },
  };
  assert.ok(rebuild([openCopy(damaged)], 0, measured).ok);
  assert.ok(largest > 0 && largest < 4_400_000, `${largest} bytes`);
});

/** How often the rebuild of a state yields, after the lists of its leases' keys are lost. */
function yieldsToRebuild(leases: number, keys: number, lease = 0n): number {
  const backend = new MemoryBackend();
  const driver = new Driver({ backend });
  for (let id = 1n; id <= leases; id++) driver.grant(id);
  for (let number = 0; number < keys; number++) driver.put(`key/${number}`, "", lease);
  driver.store.flush();
  const lost = allRecords(backend).filter(({ key }) => key[1] === Table.leaseKeys);
  backend.commitNow(changesOf(lost.map(({ key }) => ({ key, value: null }))));
  const steps = new Rebuilder(openCopy(backend) ?? assert.fail()).rebuild(new MemoryBackend(), 0);
  for (let yields = 0; ; yields++) {
    const step = steps.next(null);
    if (step.done === true) return step.value.ok ? yields : assert.fail(step.value.reason);
  }
}

test("a rebuild yields while it copies many leases", () => {
  assert.ok(yieldsToRebuild(600, 1) > yieldsToRebuild(1, 1));
});

test("a rebuild yields while it attaches many keys to their lease", () => {
  assert.ok(yieldsToRebuild(1, 600, 1n) > yieldsToRebuild(1, 600));
});

test("a rebuild yields before it scans its own copy, but not before it reads one version", () => {
  const source = ownSource(
    member(
      (driver) => driver.grant(1n),
      Table.leases,
      () => true,
    ).copy,
  );
  const yields = [RequestKind.oldKeys, RequestKind.version].map(
    (kind) => source.request(copyRequest(kind)).next(null).done === false,
  );
  assert.deepEqual(yields, [true, false]);
});
