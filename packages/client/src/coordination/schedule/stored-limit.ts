/**
 * The limit on the number of stored schedules, each of which every replica with a handler keeps in memory.
 *
 * A count scans all their keys, so it is not made for each new schedule. Every new schedule takes a revision, so the last count plus
 * the revisions since then is an upper bound. Writes that other clients have in flight can exceed the limit.
 */

import type { Caller } from "../../calls/caller.ts";
import { ClientError } from "../../client-error.ts";
import { range } from "../../keys/kv.ts";
import { explain } from "../errors.ts";
import { scheduleKeys } from "./schedule-state.ts";

const storedMax = 20_000;
const decoder = new TextDecoder();

/** See the top of this file. */
export class StoredLimit {
  private readonly caller: Caller;
  private readonly writes = new Set<Promise<unknown>>();
  private counted = { count: storedMax, revision: 0 };
  /** The highest revision that this client has seen since the count. */
  private revision = 0;
  private counting: Promise<number> | null = null;

  constructor(caller: Caller) {
    this.caller = caller;
  }

  /**
   * Calls `create` if there is room. `revision` is that of a read that has just ended, and `create` resolves to that of its write, or
   * to null. Throws ClientError `busy` at the limit.
   */
  async admit(
    subject: string,
    revision: number,
    create: () => Promise<number | null>,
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
    const write = create().then((written) => {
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
    const { caller } = this;
    const prefix = `${caller.settings.coordination.prefix}stored-schedule/`;
    try {
      let { count, revision } = await range(caller, { prefix }, { countOnly: true });
      // Claims and candidates have keys too.
      if (count >= storedMax) {
        const all = await range(caller, { prefix }, { keysOnly: true });
        count = all.keyValues.filter(({ key }) =>
          decoder.decode(key).endsWith(`/${scheduleKeys.state}`),
        ).length;
        revision = all.revision;
      }
      this.counted = { count, revision };
      this.revision = revision;
      return count;
    } catch (error) {
      throw explain(error, "the count of stored schedules");
    }
  }
}
