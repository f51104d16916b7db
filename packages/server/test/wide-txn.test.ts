/**
 * Transactions with more operations than the store allows in one list: `--max-txn-ops` above 128.
 */

import assert from "node:assert/strict";
import { describe, it } from "node:test";
import {
  Compare,
  CompareResult,
  kvService,
  PutRequest,
  RangeRequest,
  type RequestOp,
} from "@quorate/etcd-api";
import { ServerKit } from "@quorate/testkit/fixtures/server/server-kit";
import { bytesOf, textOf } from "@quorate/testkit/text";

const { range, txn } = kvService.methods;

const putsOf = (count: number): readonly RequestOp[] =>
  Array.from({ length: count }, (_, at) => ({
    request: {
      case: "requestPut",
      value: PutRequest.create({ key: bytesOf(`k${at}`), value: bytesOf(String(at)), prevKv: true }),
    },
  }));
const rangesOf = (count: number): readonly RequestOp[] =>
  Array.from({ length: count }, (_, at) => ({
    request: { case: "requestRange", value: RangeRequest.create({ key: bytesOf(`k${at}`) }) },
  }));

describe("a transaction of many operations", () => {
  it("runs up to the configured limit at one revision, with responses in order", async () => {
    const kit = await ServerKit.started({ settings: { txnOpsMax: 10_000 } });
    const server = kit.server();
    for (const count of [129, 4096, 10_000]) {
      const { header, responses } = await server.call(txn, { success: [...putsOf(count)] });
      assert.deepEqual(new Set(responses.map(({ response }) => response?.case)), new Set(["responsePut"]));
      assert.equal(responses.length, count);
      const read = await server.call(txn, { success: [...rangesOf(count)] });
      const entries = read.responses.map(({ response }) =>
        response?.case === "responseRange" ? response.value.kvs[0] : undefined,
      );
      assert.deepEqual(
        entries.map((entry) => [textOf(entry?.value ?? new Uint8Array(0)), entry?.modRevision]),
        Array.from({ length: count }, (_, at) => [String(at), header?.revision]),
      );
    }
  });

  it("runs the branch that its comparisons select", async () => {
    const kit = await ServerKit.started({ settings: { txnOpsMax: 1000 } });
    const server = kit.server();
    const isThere = Compare.create({ key: bytesOf("k0"), result: CompareResult.GREATER });
    const request = { compare: Array.from({ length: 100 }, () => isThere), success: [...rangesOf(2)] };
    const first = await server.call(txn, { ...request, failure: [...putsOf(200)] });
    assert.deepEqual([first.succeeded, first.responses.length], [false, 200]);
    const second = await server.call(txn, { ...request, failure: [...putsOf(200)] });
    assert.deepEqual([second.succeeded, second.responses.length], [true, 2]);
  });

  it("has the same result on all members, whatever their own limits", async () => {
    const kit = await ServerKit.started({
      names: ["wide", "usual", "narrow"],
      settingsOf: (name) => ({ txnOpsMax: { wide: 1000, usual: 128 }[name] ?? 1 }),
    });
    const { header } = await kit.server("wide").call(txn, { success: [...putsOf(500)] });
    const revision = header?.revision;
    await kit.until(() =>
      [...kit.servers.values()].every(({ storeMember }) => storeMember.store.revision === revision),
    );
    for (const server of kit.servers.values()) {
      const { kvs } = await server.call(range, {
        key: bytesOf("k"),
        rangeEnd: bytesOf("l"),
        serializable: true,
      });
      assert.deepEqual([kvs.length, new Set(kvs.map((kv) => kv.modRevision))], [500, new Set([revision])]);
    }
    for (const name of ["usual", "narrow"])
      await assert.rejects(kit.server(name).call(txn, { success: [...putsOf(129)] }), /too many operations/);
  });

  it("is rejected above the limit, or if it changes a key twice", async () => {
    const kit = await ServerKit.started({ settings: { txnOpsMax: 200 } });
    const server = kit.server();
    await assert.rejects(
      server.call(txn, { success: [...putsOf(201)] }),
      /too many operations in txn request/,
    );
    const twice = [...putsOf(150), ...putsOf(1)];
    await assert.rejects(server.call(txn, { success: twice }), /duplicate key given in txn request/);
  });
});
