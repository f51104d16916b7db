/**
 * Users of encrypted values. They use the requests that treat such values specially: puts that keep the value, comparisons of
 * values, sorting by value, reads of the history and watches.
 */

import { type Client, ClientError, compare, type KeyValue, op } from "@quorate/client";
import { LeaseGrantRequest, leaseService } from "@quorate/etcd-api";
import type { Outcome, Round } from "../../run/round.ts";
import type { KeyFiles } from "./key-files.ts";

/** Occurs in exactly those values that must never be stored unencrypted. */
export const protectedMark = "protected-plaintext";

/** How a member reports that it cannot decrypt a value. */
export const missingKeyText = /values are encrypted with the key|differs from the cluster's/;

/** A value that a key had from a revision on. */
type Version = { readonly key: string; readonly revision: number; readonly value: string };

const versionsMax = 300;
/** How many versions are read back one by one. */
const sampledVersions = 4;

export class Secrets {
  private readonly round: Round;
  private readonly files: KeyFiles;
  private readonly changingKeys: readonly string[];
  /** Only ever written again with `keepValue`. */
  private readonly keptKey: string;
  /** Every value that was sent, with its key. */
  private readonly sent = new Map<string, string>();
  /** By revision; each of these requests changes one key. */
  private readonly versions = new Map<number, Version>();
  private firstRevision = 0;

  constructor(round: Round, files: KeyFiles) {
    this.round = round;
    this.files = files;
    this.changingKeys = ["a", "b"].map((name) => `${round.prefix}changing/${name}`);
    this.keptKey = `${round.prefix}kept`;
  }

  /** Writes each key once. */
  async seed(client: Client): Promise<void> {
    for (const key of [this.keptKey, ...this.changingKeys]) await this.put(client, key);
  }

  /** Makes random requests until the active phase ends. */
  async use(name: string): Promise<void> {
    const { round } = this;
    const application = round.startApplication(name);
    const client = round.client(application);
    const requests = [
      (key: string) => this.put(client, key),
      (key: string) => this.keepUnderLease(client, key),
      (key: string) => this.compareOne(client, key),
      (key: string) => this.compareOne(client, key),
      (key: string) => this.compareAll(client, key),
    ];
    // All users act at the same moments, so that compared values change under their transactions.
    const periodMs = round.activeMs / 10;
    while (round.isActive) {
      await round.random.pick(requests)(round.random.pick(this.changingKeys));
      await round.think(periodMs - (round.nowMs % periodMs), application);
    }
  }

  /** Copies the kept value again and again, which races with its re-encryption. */
  async keepUntil(client: Client, isDone: () => boolean, putsMax: number): Promise<void> {
    for (let puts = 0; puts < putsMax && !isDone(); puts++) {
      if (!(await this.keep(client, this.keptKey))) await this.round.sleep(200);
    }
  }

  /** Checks the events of all keys until the active phase ends. */
  async watch(client: Client): Promise<void> {
    const { prefix, signal } = this.round;
    try {
      const watch = client.watch({ prefix, signal, withPrevious: true, onCompacted: "restart" });
      for await (const { events } of watch) {
        for (const { type, keyValue, previous } of events) {
          if (type === "put") this.see(keyValue);
          this.see(previous);
        }
      }
    } catch (error) {
      if (!(error instanceof ClientError)) throw error;
      this.round.note(`the watch has ended: ${error.message}`);
    }
  }

  /** Reads the current values and the history through a client that has one endpoint. Returns false if the member did not respond. */
  async readBack(client: Client, member: string): Promise<boolean> {
    const { round } = this;
    const judge = (error: ClientError): boolean => {
      if (missingKeyText.test(error.message))
        round.fail("XE2", `${member} has every key that was reported as needed, but: ${error.message}`);
      return error.code === "compacted" || error.code === "future-revision";
    };
    const all = await round.attempt(client.getAll("", { once: true }));
    if (all.kind !== "ok") return judge(all.error);
    for (const one of all.value) if (one.keyText().startsWith(round.prefix)) this.see(one);
    const versions = [...this.versions.values()];
    for (const { key, revision, value } of round.random.sample(
      versions,
      Math.min(sampledVersions, versions.length),
    )) {
      const read = await round.attempt(client.get(key, { revision, once: true }));
      if (read.kind !== "ok" && !judge(read.error)) return false;
      if (read.kind === "ok" && read.value?.text() !== value)
        round.failUnlessRolledBack("XE3", `${member} returns ${read.value?.text()} for ${key}@${revision}`);
    }
    if (versions.length > 0) await this.replay(client, judge);
    return true;
  }

  /** A watch from the oldest revision decrypts every stored version. */
  private async replay(client: Client, judge: (error: ClientError) => void): Promise<void> {
    const { prefix, testbed } = this.round;
    const last = Math.max(...this.versions.keys());
    const watch = client.watch({ prefix, startRevision: this.firstRevision, onCompacted: "restart" });
    const cancel = testbed.clock.setTimer(() => watch.close(), 1000);
    try {
      for await (const { events, revision } of watch) {
        for (const { type, keyValue } of events) if (type === "put") this.see(keyValue);
        if (revision >= last) break;
      }
    } catch (error) {
      if (!(error instanceof ClientError)) throw error;
      judge(error);
    } finally {
      cancel();
    }
  }

  private async put(client: Client, key: string): Promise<void> {
    const value = this.newValue(key);
    const outcome = await this.attempt(client.put(key, value, { withPrevious: true }));
    if (outcome.kind !== "ok") return;
    this.see(outcome.value.previous);
    this.record({ key, revision: outcome.value.revision, value });
  }

  private async keep(client: Client, key: string, lease = 0n): Promise<boolean> {
    const outcome = await this.attempt(client.put(key, "", { keepValue: true, withPrevious: true, lease }));
    if (outcome.kind !== "ok") {
      if (outcome.error.code === "key-not-found") await this.put(client, key);
      return false;
    }
    const { previous, revision } = outcome.value;
    this.see(previous);
    this.record({ key, revision, value: previous?.text() ?? "no previous value" });
    return true;
  }

  /** Attaches a key to a lease that is never renewed. */
  private async keepUnderLease(client: Client, key: string): Promise<void> {
    const request = LeaseGrantRequest.create({ ttl: 2 });
    const lease = await this.attempt(client.rpc(leaseService.methods.leaseGrant, request));
    if (lease.kind === "ok") await this.keep(client, key, lease.value.id);
  }

  /** Both branches read what the transaction compares, so the response shows whether it took the right one. */
  private async compareOne(client: Client, key: string): Promise<void> {
    const { round } = this;
    const operand = [...this.sent].findLast(([, owner]) => owner === key)?.[0] ?? "";
    const relation = round.random.pick(["equals", "equals", "notEquals", "greaterThan", "lessThan"] as const);
    const value = this.newValue(key);
    const txn = client.txn().if(compare.value(key)[relation](operand));
    const outcome = await this.attempt(txn.do(op.get(key), op.put(key, value)).else(op.get(key)).commit());
    if (outcome.kind !== "ok") return;
    const { succeeded, results, revision } = outcome.value;
    this.see(results[0]);
    const found = results[0]?.text();
    if (succeeded !== (found !== undefined && relations[relation](found, operand)))
      round.fail("XE4", `"${found} ${relation} ${operand}" was judged to be ${succeeded}`);
    if (succeeded) this.record({ key, revision, value });
  }

  /** Compares a range in a nested transaction, and reads it in the order of its values. */
  private async compareAll(client: Client, key: string): Promise<void> {
    const { round } = this;
    const range = { prefix: `${round.prefix}changing/` };
    const relation = round.random.pick(["greaterThan", "lessThan"] as const);
    const operand = this.newValue(key);
    const read = op.range(range, { sortBy: "value" });
    const inner = client.txn().if(compare.value(range)[relation](operand)).do(read).else(read);
    const outcome = await this.attempt(client.txn().do(inner.nested(), op.put(key, operand)).commit());
    if (outcome.kind !== "ok" || !outcome.value.succeeded) return;
    const [{ succeeded, results }] = outcome.value.results;
    for (const one of results[0].keyValues) this.see(one);
    const found = results[0].keyValues.map((one) => one.text());
    if (succeeded !== (found.length > 0 && found.every((one) => relations[relation](one, operand))))
      round.fail("XE4", `"${found.join(", ")} ${relation} ${operand}" was judged to be ${succeeded}`);
    if (found.join() !== found.toSorted().join())
      round.fail("XE4", `${found.join(", ")} are not sorted by value`);
    this.record({ key, revision: outcome.value.revision, value: operand });
  }

  private async attempt<Value>(call: Promise<Value>): Promise<Outcome<Value>> {
    const outcome = await this.round.attempt(call);
    if (outcome.kind !== "ok") this.round.note(`a request for a secret failed: ${outcome.error.message}`);
    return outcome;
  }

  private newValue(key: string): string {
    const mark = this.files.isEnforced ? protectedMark : "early";
    const value = `${this.round.random.between(100, 999)}-${mark}-${this.sent.size}`;
    this.sent.set(value, key);
    return value;
  }

  private see(found: KeyValue | null): void {
    if (found === null) return;
    const version = { key: found.keyText(), revision: found.modRevision, value: found.text() };
    if (this.sent.get(version.value) !== version.key)
      this.round.fail(
        "XE3",
        `${version.key} has the value ${JSON.stringify(version.value)}, which nobody put`,
      );
    this.record(version);
  }

  private record(version: Version): void {
    const { key, revision, value } = version;
    const known = this.versions.get(revision);
    if (known !== undefined && known.value !== value)
      this.round.failUnlessRolledBack("XE3", `${key}@${revision} is both ${known.value} and ${value}`);
    if (this.versions.size < versionsMax) this.versions.set(revision, version);
    this.firstRevision = Math.min(this.firstRevision || revision, revision);
  }
}

const relations = {
  equals: (found: string, operand: string) => found === operand,
  notEquals: (found: string, operand: string) => found !== operand,
  greaterThan: (found: string, operand: string) => found > operand,
  lessThan: (found: string, operand: string) => found < operand,
};
