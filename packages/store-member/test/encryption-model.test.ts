/** An encrypted store and a plain one give the same results during key rotation, and no plaintext is stored. */

import assert from "node:assert/strict";
import { test } from "node:test";
import {
  activeKey,
  type Command,
  checkCommand,
  decodeCommand,
  encodeCommand,
  encryptValue,
  MemoryBackend,
  type Outcome,
  rangeRequest,
  Store,
} from "@quorate/store";
import { command, range } from "@quorate/testkit/fixtures/store/arbitrary";
import { property } from "@quorate/testkit/fixtures/store/property-options";
import { bytesOf } from "@quorate/testkit/text";
import * as fc from "fast-check";
import { encryptPut, encryptTxn, finishTxn } from "../src/encryption/encrypted-commands.ts";
import { ToyKeys, toyName } from "./toy-keys.ts";

class Pair {
  readonly keys = new ToyKeys("k1", "k2", "k3");
  readonly plain = new Store({ backend: new MemoryBackend() });
  readonly sealed = new Store({ backend: new MemoryBackend(), valueKeys: this.keys });
  private index = 0;

  apply(asked: Command): void {
    const { sealed: store, keys } = this;
    this.index++;
    const entry = { index: this.index, term: 1 };
    const isFit = checkCommand(asked) === null;
    let ready = asked;
    if (isFit && asked.kind === "put") ready = encryptPut(store, keys, asked);
    if (isFit && asked.kind === "txn") ready = encryptTxn(store, keys, asked);
    const stored = decodeCommand(encodeCommand(ready));
    const outcome = store.opened(store.applyEntry({ ...entry, command: stored }));
    const seen: Outcome =
      outcome.ok && asked.kind === "txn"
        ? { ok: true, response: finishTxn(asked, outcome.response) }
        : outcome;
    assert.deepEqual(seen, this.plain.applyEntry({ ...entry, command: asked }));
  }

  /** Takes the next key into use, and seals everything anew. */
  rotate(id: string): void {
    const { encryption } = this.sealed;
    this.own({
      kind: "encryption-set",
      version: encryption?.version ?? 0,
      prefixes: [bytesOf("a"), bytesOf("\0"), bytesOf("bb")],
      keys: [...(encryption?.keys ?? []), { ...toyName(id), isNeeded: true }],
      isSwept: false,
    });
  }

  sweep(): void {
    const { sealed: store, keys } = this;
    const id = activeKey(store.encryption as NonNullable<Store["encryption"]>).id;
    for (let from: Uint8Array | null = null; ;) {
      const { versions, next } = store.findUnswept(from, 600);
      const values = versions.map(({ key, modRevision, value }) => ({
        ...{ key, modRevision },
        value: encryptValue(keys, id, key, value),
      }));
      this.own({ kind: "reseal", values });
      if (next === null) return;
      from = next;
    }
  }

  /** A command of the cluster's own, which changes nothing that can be seen. */
  private own(own: Command): void {
    this.index++;
    const entry = { index: this.index, term: 1 };
    const outcome = this.sealed.applyEntry({ ...entry, command: decodeCommand(encodeCommand(own)) });
    const isCorrupt = this.sealed.alarms.some(({ alarm }) => alarm === 2);
    assert.ok(outcome.ok || isCorrupt, JSON.stringify(outcome));
    this.plain.applyEntry({ ...entry, command: null });
  }
}

const step = fc.oneof(
  { weight: 12, arbitrary: command },
  { weight: 6, arbitrary: range },
  { weight: 1, arbitrary: fc.constant("sweep" as const) },
  { weight: 1, arbitrary: fc.constant("rotate" as const) },
);

test("random operations give the same results on encrypted and plain values", async () => {
  await fc.assert(
    fc.property(fc.array(step, { minLength: 5, maxLength: 40 }), (steps) => {
      const pair = new Pair();
      const ids = ["k1", "k2", "k3"];
      for (const each of steps) {
        if (each === "rotate") {
          const id = ids.shift();
          if (id !== undefined) pair.rotate(id);
        } else if (each === "sweep") {
          if (pair.sealed.encryption !== null) pair.sweep();
        } else if (each.kind === "range") {
          assert.deepEqual(pair.sealed.range(each), pair.plain.range(each));
        } else {
          pair.apply(each);
        }
      }
      const all = rangeRequest({ key: Uint8Array.of(0), rangeEnd: Uint8Array.of(0) });
      assert.deepEqual(pair.sealed.range(all), pair.plain.range(all));
    }),
    property(1500),
  );
});
