/**
 * Consul's keys and transactions, and what clients of etcd see of them.
 */

import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { ConsulCluster } from "@quorate/testkit/fixtures/consul/consul-cluster";

const one = { names: ["a"] };

/** Flags of the locks that Go's client makes. */
const lockFlags = 0x2ddc_cbc0_58a5_0c18n;

describe("keys", () => {
  it("are put, read, listed and deleted", async () => {
    const cluster = await ConsulCluster.started(one);
    const missing = await cluster.send("GET /v1/kv/a");
    assert.deepEqual([missing.status, missing.text], [404, ""]);
    assert.ok(missing.index >= 1);
    assert.equal(await cluster.told("PUT /v1/kv/a/b?flags=42", "hello"), "200 true");
    assert.equal(await cluster.told("PUT /v1/kv/a/c"), "200 true");
    const entry = await cluster.entry("a/b");
    const index = entry?.ModifyIndex ?? 0;
    assert.deepEqual(entry, {
      LockIndex: 0,
      Key: "a/b",
      Flags: 42,
      Value: "aGVsbG8=",
      CreateIndex: index,
      ModifyIndex: index,
    });
    assert.equal((await cluster.entry("a/c"))?.Value, null);
    assert.equal(await cluster.told("GET /v1/kv/a/b?raw"), "200 hello");
    assert.match(await cluster.told("GET /v1/kv/a?recurse"), /^200 .*"a\/b".*"a\/c"/);
    assert.equal(await cluster.told("DELETE /v1/kv/a/b"), "200 true");
    assert.equal(await cluster.told("DELETE /v1/kv/a/b"), "200 true");
    assert.equal(await cluster.entry("a/b"), null);
    assert.equal(await cluster.told("DELETE /v1/kv/?recurse"), "200 true");
    assert.equal(await cluster.told("GET /v1/kv/?recurse"), "404");
  });

  it("are listed by name, up to a separator", async () => {
    const cluster = await ConsulCluster.started(one);
    assert.equal(await cluster.told("GET /v1/kv/?keys"), "200 []");
    for (const key of ["app/a/1", "app/a/2", "app/b", "apple", "z"]) await cluster.told(`PUT /v1/kv/${key}`);
    assert.equal(await cluster.told("GET /v1/kv/app?keys"), '200 ["app/a/1","app/a/2","app/b","apple"]');
    assert.equal(await cluster.told("GET /v1/kv/app/?keys&separator=/"), '200 ["app/a/","app/b"]');
    assert.equal(await cluster.told("GET /v1/kv/?keys&seperator=/"), '200 ["app/","apple","z"]');
    assert.equal(await cluster.told("GET /v1/kv/none?keys"), "404");
  });

  it("are written with check-and-set only if the index matches", async () => {
    const cluster = await ConsulCluster.started(one);
    assert.equal(await cluster.told("PUT /v1/kv/a?cas=1", "x"), "200 false");
    assert.equal(await cluster.told("PUT /v1/kv/a?cas=0", "1"), "200 true");
    assert.equal(await cluster.told("PUT /v1/kv/a?cas=0", "2"), "200 false");
    const index = (await cluster.entry("a"))?.ModifyIndex;
    assert.equal(await cluster.told(`PUT /v1/kv/a?cas=${index}`, "2"), "200 true");
    assert.equal(await cluster.told(`PUT /v1/kv/a?cas=${index}`, "3"), "200 false");
    assert.equal(await cluster.told(`DELETE /v1/kv/a?cas=${index}`), "200 false");
    assert.equal(await cluster.told("GET /v1/kv/a?raw"), "200 2");
    assert.equal(
      await cluster.told(`DELETE /v1/kv/a?cas=${(await cluster.entry("a"))?.ModifyIndex}`),
      "200 true",
    );
    assert.equal(await cluster.entry("a"), null);
  });

  it("have 64-bit flags, which a put without flags clears", async () => {
    const cluster = await ConsulCluster.started(one);
    await cluster.told(`PUT /v1/kv/a?flags=${lockFlags}`, "x");
    assert.match((await cluster.send("GET /v1/kv/a")).text, /"Flags":3304740253564472344,/);
    await cluster.told("PUT /v1/kv/a", "x");
    assert.equal((await cluster.entry("a"))?.Flags, 0);
  });

  it("keep their index after a put that changes nothing", async () => {
    const cluster = await ConsulCluster.started(one);
    await cluster.told("PUT /v1/kv/a?flags=1", "x");
    const before = await cluster.entry("a");
    assert.equal(await cluster.told("PUT /v1/kv/a?flags=1", "x"), "200 true");
    assert.deepEqual(await cluster.entry("a"), before);
    await cluster.told("PUT /v1/kv/a?flags=2", "x");
    assert.ok(((await cluster.entry("a"))?.ModifyIndex ?? 0) > (before?.ModifyIndex ?? 0));
  });

  it("invalid requests are rejected with an explanation", async () => {
    const cluster = await ConsulCluster.started(one);
    assert.equal(await cluster.told("GET /v1/kv/"), "400 Missing key name");
    assert.equal(await cluster.told("PUT /v1/kv/"), "400 Missing key name");
    assert.equal(await cluster.told("DELETE /v1/kv/"), "400 Missing key name");
    assert.equal(await cluster.told("PUT /v1/kv/a?cas=0&acquire=x"), "400 Conflicting flags: cas, acquire");
    assert.match(await cluster.told("PUT /v1/kv/a?flags=many"), /^400 Invalid flags: "many" must be/);
  });
});

describe("etcd clients", () => {
  it("read and write Consul's values without an encoding", async () => {
    const cluster = await ConsulCluster.started(one);
    await cluster.told("PUT /v1/kv/app/a?flags=7", "from Consul's client");
    assert.equal(await cluster.getRaw("consul/kv/app/a"), "from Consul's client");
    await cluster.putRaw("consul/kv/app/a", "from etcd's");
    const entry = await cluster.entry("app/a");
    assert.deepEqual([entry?.Value, entry?.Flags], [Buffer.from("from etcd's").toString("base64"), 7]);
    await cluster.putRaw("consul/kv/new", "x");
    assert.equal(await cluster.told("GET /v1/kv/new?raw"), "200 x");
  });

  it("may leave orphaned or malformed metadata, which is ignored", async () => {
    const cluster = await ConsulCluster.started(one);
    await cluster.told("PUT /v1/kv/a?flags=7", "x");
    await cluster.deleteRaw("consul/kv/a");
    assert.equal(await cluster.entry("a"), null);
    await cluster.putRaw("consul/kv/a", "y");
    assert.equal((await cluster.entry("a"))?.Flags, 0);
    await cluster.putRaw("consul/kv-meta/b", "no JSON");
    await cluster.putRaw("consul/kv/b", "y");
    assert.equal((await cluster.entry("b"))?.Flags, 0);
    assert.equal(await cluster.told("PUT /v1/kv/b?flags=3", "z"), "200 true");
    assert.equal((await cluster.entry("b"))?.Flags, 3);
  });
});

describe("a blocking KV query", () => {
  const wait = "wait=60s";

  it("wakes with a higher index when a key is created, changed or deleted", async () => {
    const cluster = await ConsulCluster.started(one);
    let { index } = await cluster.send("GET /v1/kv/a");
    const next = async (line: string): Promise<string> => {
      const answer = cluster.begin(`GET /v1/kv/a?index=${index}&${wait}`);
      await cluster.all.cluster.advance(1000);
      await cluster.told("PUT /v1/kv/other", String(cluster.nowMs));
      await cluster.all.cluster.advance(1000);
      const beforeMs = cluster.nowMs;
      await cluster.told(line, "x");
      const seen = await cluster.all.run(answer);
      assert.ok(cluster.nowMs - beforeMs < 100, "it was told at once");
      assert.ok(seen.index > index, `${seen.index} after ${index}`);
      index = seen.index;
      return String(seen.status);
    };
    assert.equal(await next("PUT /v1/kv/a"), "200");
    assert.equal(await next("PUT /v1/kv/a?flags=1"), "200");
    assert.equal(await next("DELETE /v1/kv/a"), "404");
    assert.equal(await next("PUT /v1/kv/a"), "200");
  });

  it("wakes when the last key under a prefix is deleted", async () => {
    const cluster = await ConsulCluster.started(one);
    await cluster.told("PUT /v1/kv/app/a");
    await cluster.told("PUT /v1/kv/app/b");
    const { index } = await cluster.send("GET /v1/kv/app?recurse");
    // The one that goes is older than the one that stays.
    const first = cluster.begin(`GET /v1/kv/app?recurse&index=${index}&${wait}`);
    await cluster.all.cluster.advance(1000);
    await cluster.told("DELETE /v1/kv/app/a");
    const less = await cluster.all.run(first);
    assert.deepEqual([less.status, less.index > index], [200, true]);
    const second = cluster.begin(`GET /v1/kv/app?recurse&index=${less.index}&${wait}`);
    await cluster.all.cluster.advance(1000);
    await cluster.told("DELETE /v1/kv/app?recurse");
    const nothing = await cluster.all.run(second);
    assert.deepEqual([nothing.status, nothing.index > less.index], [404, true]);
    assert.equal((await cluster.send("GET /v1/kv/app?recurse")).index, nothing.index);
  });

  it("keeps waiting, with the same index, while other keys change", async () => {
    const cluster = await ConsulCluster.started(one);
    await cluster.told("PUT /v1/kv/app/a");
    for (const line of [
      "GET /v1/kv/app/a?",
      "GET /v1/kv/app/?recurse&",
      "GET /v1/kv/app/?keys&",
      "GET /v1/kv/none?",
    ]) {
      const { index } = await cluster.send(line);
      const beganAtMs = cluster.nowMs;
      const answer = cluster.begin(`${line}index=${index}&wait=16s`);
      for (let round = 0; round < 10; round++) await cluster.told("PUT /v1/kv/apple", `${line} ${round}`);
      const seen = await cluster.all.run(answer);
      assert.deepEqual([seen.index, cluster.nowMs - beganAtMs >= 16_000], [index, true], line);
    }
  });

  it("does not block on an index that the cluster has not reached", async () => {
    const cluster = await ConsulCluster.started(one);
    await cluster.told("PUT /v1/kv/a");
    const beganAtMs = cluster.nowMs;
    const { status, index } = await cluster.send(`GET /v1/kv/a?index=99999&${wait}`);
    assert.deepEqual([status, index < 99_999, cluster.nowMs - beganAtMs < 100], [200, true, true]);
  });
});

describe("a transaction", () => {
  const kv = (fields: object): object => ({ KV: fields });
  const transact = async (cluster: ConsulCluster, ...operations: readonly object[]): Promise<string> =>
    (await cluster.told("PUT /v1/txn", JSON.stringify(operations))).replaceAll(
      /"(Create|Modify)Index":\d+/g,
      '"$1Index":N',
    );

  it("applies its operations in order and atomically", async () => {
    const cluster = await ConsulCluster.started(one);
    const done = await transact(
      cluster,
      kv({ Verb: "set", Key: "a", Value: "eA==", Flags: 7 }),
      kv({ Verb: "get", Key: "a" }),
      kv({ Verb: "set", Key: "a", Value: "eQ==" }),
      kv({ Verb: "get-or-empty", Key: "b" }),
      kv({ Verb: "check-not-exists", Key: "b" }),
    );
    const entry = (value: string, flags: number): string =>
      `{"KV":{"LockIndex":0,"Key":"a","Flags":${flags},"Value":${value},"CreateIndex":N,"ModifyIndex":N}}`;
    const nothing = '{"KV":{"LockIndex":0,"Key":"b","Flags":0,"Value":null,"CreateIndex":N,"ModifyIndex":N}}';
    assert.equal(
      done,
      `200 {"Results":[${entry("null", 7)},${entry('"eA=="', 7)},${entry("null", 0)},${nothing}],"Errors":null}`,
    );
    const refused = await transact(
      cluster,
      kv({ Verb: "set", Key: "c", Value: "eA==" }),
      kv({ Verb: "cas", Key: "a", Index: 1, Value: "eA==" }),
      kv({ Verb: "check-session", Key: "a", Session: "s" }),
      kv({ Verb: "get", Key: "none" }),
      kv({ Verb: "jump", Key: "a" }),
    );
    assert.equal(
      refused,
      `409 ${JSON.stringify({
        Results: null,
        Errors: [
          { OpIndex: 1, What: 'failed to set key "a", index is stale' },
          { OpIndex: 2, What: 'failed session check for key "a", current session "" != "s"' },
          { OpIndex: 3, What: 'key "none" doesn\'t exist' },
          { OpIndex: 4, What: 'unknown KV verb "jump"' },
        ],
      })}`,
    );
    assert.equal(await cluster.entry("c"), null);
  });

  it("may delete a tree and then put a key under it", async () => {
    const cluster = await ConsulCluster.started(one);
    for (const key of ["app/a", "app/b", "app/c", "apple"])
      await cluster.told(`PUT /v1/kv/${key}?flags=1`, key);
    const done = await transact(
      cluster,
      kv({ Verb: "delete-tree", Key: "app/" }),
      kv({ Verb: "set", Key: "app/b", Value: "eA==" }),
      kv({ Verb: "get-tree", Key: "app/" }),
    );
    assert.match(done, /^200 .*"Key":"app\/b","Flags":0,"Value":"eA=="/);
    assert.equal(await cluster.told("GET /v1/kv/?keys"), '200 ["app/b","apple"]');
    assert.equal((await cluster.entry("app/b"))?.Flags, 0);
  });

  it("may not list a tree so often that the member stalls", async () => {
    const cluster = await ConsulCluster.started(one);
    for (const part of ["a", "b", "c"]) {
      const sets = Array.from({ length: 100 }, (_, at) => kv({ Verb: "set", Key: `many/${part}${at}` }));
      assert.match(await transact(cluster, ...sets), /^200 /);
    }
    for (const key of ["a", "b", "c"]) await cluster.told(`PUT /v1/kv/large/${key}`, "x".repeat(400_000));
    for (const Key of ["many/", "large/"]) {
      const lists = Array.from({ length: 128 }, () => kv({ Verb: "get-tree", Key }));
      assert.equal((await transact(cluster, ...lists.slice(0, 2))).slice(0, 3), "200");
      assert.match((await transact(cluster, ...lists)).slice(0, 200), /^413 Transaction lists more than/);
    }
  });

  it("may have 128 operations", async () => {
    const cluster = await ConsulCluster.started(one);
    const sets = (count: number, more: object = {}): readonly object[] =>
      Array.from({ length: count }, (_, at) => kv({ Verb: "set", Key: `k${at}`, Value: "eA==", ...more }));
    assert.match(await transact(cluster, ...sets(128)), /^200 /);
    assert.match(await transact(cluster, ...sets(64, { Flags: 5 })), /^200 /);
    assert.equal((await cluster.entry("k63"))?.Flags, 5);
    assert.match(
      await transact(cluster, ...sets(129)),
      /^413 Transaction contains too many operations \(129 > 128\)/,
    );
  });

  it("that only reads adds no log entry", async () => {
    const cluster = await ConsulCluster.started(one);
    await cluster.told("PUT /v1/kv/a", "x");
    const [host] = cluster.hosts;
    const before = host?.running.appliedIndex;
    assert.match(await transact(cluster, kv({ Verb: "get", Key: "a" })), /"Value":"eA=="/);
    assert.match(await transact(cluster, kv({ Verb: "check-index", Key: "a", Index: 1 })), /^409 /);
    assert.equal(host?.running.appliedIndex, before);
  });
});

it("concurrent increments of a counter lose no update", async () => {
  const cluster = await ConsulCluster.started();
  await cluster.told("PUT /v1/kv/count", "0");
  const increments = 10;
  const count = async (host: (typeof cluster.hosts)[0]): Promise<void> => {
    for (let done = 0; done < increments;) {
      const { text } = await cluster.begin("GET /v1/kv/count", {}, host);
      const [entry] = JSON.parse(text) as [{ Value: string; ModifyIndex: number }];
      const next = String(Number(Buffer.from(entry.Value, "base64").toString()) + 1);
      const put = await cluster.begin(`PUT /v1/kv/count?cas=${entry.ModifyIndex}`, { body: next }, host);
      if (put.text === "true") done++;
    }
  };
  await cluster.all.run(Promise.all(cluster.hosts.map(count)), 1_000_000);
  assert.equal(await cluster.told("GET /v1/kv/count?raw"), "200 30");
});
