/**
 * The limit on the number of stored schedules, each of which every replica with a handler keeps in memory.
 */

import type { Compare } from "@quorate/etcd-api";
import type { Caller } from "@quorate/etcd-client/caller";
import { ClientError } from "@quorate/etcd-client/error";
import { range } from "@quorate/etcd-client/kv";
import { type Operation, op } from "@quorate/etcd-client/operation";
import { compare } from "@quorate/etcd-client/txn";
import { explain } from "../errors.ts";
import { finishedFolder, scheduleKeys } from "./schedule-state.ts";

/** What the write of a new schedule must include. */
export type Admission = { readonly hasRoom: Compare; readonly count: Operation<unknown> };

const uncounted = { count: Number.POSITIVE_INFINITY, revision: 0, version: 0 };
const storedMax = 20_000;
const decoder = new TextDecoder();

/**
 * Admits a new stored schedule only while their number is below the limit.
 *
 * A count scans all their keys, so it is not made for each new schedule. Every new schedule takes a revision, so the last count plus
 * the revisions since then is an upper bound.
 *
 * That leaves out the writes that other clients have in flight. So each new schedule also writes one empty key, whose version thus counts
 * them, and the store compares that version with the room that was left at the count.
 */
export class StoredLimit {
  private readonly caller: Caller;
  private readonly writes = new Set<Promise<unknown>>();
  private readonly prefix: string;
  /** No escaped name has a slash. The replicas do not mirror this folder, and users of `set` have access to it. */
  private readonly key: string;
  private counted = uncounted;
  /** The highest revision that this client has seen since the count. */
  private revision = 0;
  private counting: Promise<number> | null = null;

  constructor(caller: Caller, prefix: string) {
    this.caller = caller;
    this.prefix = `${prefix}stored-schedule/`;
    this.key = `${prefix}${finishedFolder}/created`;
  }

  /**
   * Calls `create` if there is room. `revision` is that of a read that has just ended, and `create` resolves to that of its write, or
   * to null. Throws ClientError `busy` at the limit.
   */
  async admit(
    subject: string,
    revision: number,
    create: (admission: Admission) => Promise<number | null>,
  ): Promise<number | null> {
    this.revision = Math.max(this.revision, revision);
    while (this.counting !== null || this.bound >= storedMax) {
      this.counting ??= this.count().finally(() => (this.counting = null));
      if ((await this.counting) >= storedMax)
        throw new ClientError(
          "busy",
          `${subject} was not stored, because the cluster has ${storedMax} stored schedules`,
          {
            remedy: "remove schedules that are no longer needed; for more work than that, use a job queue",
          },
        );
    }
    const { key, counted } = this;
    const hasRoom = compare.version(key).lessThan(counted.version + storedMax - counted.count);
    const write = create({ hasRoom, count: op.put(key, "") }).then((written) => {
      if (written === null) this.counted = uncounted;
      this.revision = Math.max(this.revision, written ?? 0);
      return written;
    });
    this.writes.add(write);
    return write.finally(() => this.writes.delete(write));
  }

  private get bound(): number {
    return this.counted.count + this.revision - this.counted.revision + this.writes.size;
  }

  private async count(): Promise<number> {
    await Promise.allSettled(this.writes);
    const { caller, prefix, key } = this;
    try {
      // Before the count, so that a schedule that is created in between counts twice rather than not at all.
      const version = (await range(caller, { key }, {})).keyValues[0]?.version ?? 0;
      let { count, revision } = await range(caller, { prefix }, { countOnly: true });
      // Claims and candidates have keys too.
      if (count >= storedMax) {
        const all = await range(caller, { prefix }, { keysOnly: true });
        count = all.keyValues.filter(({ key }) =>
          decoder.decode(key).endsWith(`/${scheduleKeys.state}`),
        ).length;
        revision = all.revision;
      }
      this.counted = { count, revision, version };
      this.revision = revision;
      return count;
    } catch (error) {
      throw explain(error, "the count of stored schedules");
    }
  }
}
