/** Three store members on real disks and sockets, with small logs that are compacted, and ways to damage their files. */

import assert from "node:assert/strict";
import { mkdtempSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { open } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { TestContext } from "node:test";
import type { MemberEvent } from "@quorate/member";
import { putRequest, rangeRequest } from "@quorate/store";
import { freePorts, until } from "@quorate/testkit";
import { responseOf } from "@quorate/testkit/fixtures/member/virtual-store";
import { bytesOf, textOf } from "@quorate/testkit/text";
import type { StoreMember } from "../src/index.ts";
import {
  makeNodeStoreHost,
  type StartStoreSettings,
  type StoreHost,
  startStoreMemberOn,
} from "../src/node.ts";

/** Long enough for a record of its own. */
export const valueOf = (number: number): string => `value-${number}-`.padEnd(3000, "x");

export class DamagedCluster {
  readonly members = new Map<string, StoreMember>();
  readonly events: { readonly name: string; readonly event: MemberEvent }[] = [];
  /** Keys are numbered from 0. */
  written = 0;
  private readonly root = mkdtempSync(join(tmpdir(), "quorate-repair-"));
  private readonly abort = new AbortController();
  private readonly starts: Promise<unknown>[] = [];
  private readonly settings: Partial<StartStoreSettings>;

  private constructor(settings: Partial<StartStoreSettings>) {
    this.settings = settings;
  }

  /** Has 40 keys that are only in the state, unless `isCompacted` is false, and 10 more that are in the log too. */
  static async started(
    context: TestContext,
    settings: Partial<StartStoreSettings> = {},
    isCompacted = true,
  ): Promise<DamagedCluster> {
    const ports = await freePorts(3);
    const peers = Object.fromEntries(["a", "b", "c"].map((name, at) => [name, `127.0.0.1:${ports[at]}`]));
    const cluster = new DamagedCluster({ peers, ...settings });
    context.after(() => cluster.close());
    if (isCompacted) await cluster.writeCompacted();
    await cluster.start("abc");
    await cluster.write(50 - cluster.written);
    await cluster.verify();
    return cluster;
  }

  get leader(): StoreMember {
    return [...this.members.values()].find(({ member }) => member.isLeader) ?? assert.fail("no leader");
  }

  member(name: string): StoreMember {
    return this.members.get(name) ?? assert.fail(`${name} is not running`);
  }

  eventsOf<Kind extends MemberEvent["kind"]>(name: string, kind: Kind): (MemberEvent & { kind: Kind })[] {
    return this.events.flatMap(({ name: from, event }) =>
      from === name && event.kind === kind ? [event as MemberEvent & { kind: Kind }] : [],
    );
  }

  /** `names` has a letter for each member. */
  async start(names: string, settings: Partial<StartStoreSettings> = {}, host?: StoreHost): Promise<void> {
    const starts = names.split("").map(async (name) => {
      const member = await startStoreMemberOn(host ?? makeNodeStoreHost(), {
        ...{
          name,
          dataDir: this.path(name),
          segmentBytes: 32 * 1024,
          exitOnFailure: false,
          signal: this.abort.signal,
        },
        onEvent: (sourced) =>
          void (sourced.source === "member" && this.events.push({ name, event: sourced.event })),
        ...this.settings,
        ...settings,
      });
      this.members.set(name, member);
    });
    this.starts.push(...starts.map((start) => start.catch(() => undefined)));
    await Promise.all(starts);
  }

  async stop(names: string): Promise<void> {
    await Promise.allSettled(names.split("").map(async (name) => this.members.get(name)?.stop()));
    for (const name of names) this.members.delete(name);
  }

  async write(count: number): Promise<void> {
    for (const end = this.written + count; this.written < end; this.written++) {
      const put = putRequest({ key: bytesOf(`key-${this.written}`), value: bytesOf(valueOf(this.written)) });
      responseOf(await until(async () => [...this.members.values()][0]?.execute(put).catch(() => null)));
    }
  }

  read(name: string, number: number): Promise<string> {
    return this.member(name)
      .range(rangeRequest({ key: bytesOf(`key-${number}`) }), "linearizable")
      .then((read) => (read.ok ? textOf(read.response.kvs[0]?.value ?? bytesOf("")) : read.code));
  }

  /** Every running member has every key. */
  async verify(): Promise<void> {
    for (const [name, member] of this.members) {
      await until(() =>
        member.confirm({ timeoutMs: 500 }).then(
          () => true,
          () => false,
        ),
      );
      for (let number = 0; number < this.written; number++)
        assert.equal(await this.read(name, number), valueOf(number));
    }
  }

  path(name: string, ...parts: string[]): string {
    return join(this.root, name, ...parts);
  }

  /** Changes a byte in every copy of a key's value. */
  async damage(name: string, folder: "log" | "state", number: number): Promise<void> {
    let count = 0;
    for (const file of readdirSync(this.path(name, folder)).filter((one) =>
      /^(?:log-\d+|data\.mdb)$/.test(one),
    )) {
      const bytes = readFileSync(this.path(name, folder, file));
      await using handle = await open(this.path(name, folder, file), "r+");
      for (let at = -1; (at = bytes.indexOf(`value-${number}-`, at + 1)) >= 0; count++)
        await handle.write("V", at);
    }
    assert.ok(count > 0, `the ${folder} of ${name} does not have key ${number}`);
  }

  private async writeCompacted(): Promise<void> {
    await this.start("abc", {
      limits: { snapshotEntries: 1, catchUpEntries: 0, catchUpBytes: 0, flushIntervalMs: 50 },
    });
    await this.write(40);
    const { appliedIndex } = this.leader.member;
    const hasCompacted = (name: string): boolean =>
      this.eventsOf(name, "log-compacted").some(({ upTo }) => upTo >= appliedIndex - 5);
    await until(() => ["a", "b", "c"].every(hasCompacted));
    await this.stop("abc");
  }

  private async close(): Promise<void> {
    this.abort.abort();
    await Promise.all(this.starts);
    await this.stop("abc");
    rmSync(this.root, { recursive: true, force: true });
  }
}
