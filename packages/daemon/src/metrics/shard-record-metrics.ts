/**
 * Metrics of the application's shards that come from their keys in this member's store, so every member reports all processes, also those
 * of `connect()`.
 */

import { defaultPrefix } from "@quorate/coordination/key-layout";
import type { KeyRead } from "@quorate/coordination/machine-status";
import { shardNamesMax } from "@quorate/coordination/meter-report";
import { shardKeys } from "@quorate/coordination/shard-layout";
import { recordsOf, scanShardNames, shardKeysRead, statusOf } from "@quorate/coordination/shard-status";
import type { MetricSet, PlugIn, ServerCore } from "@quorate/server";
import { type RangeRequest, rangeRequest, type Store } from "@quorate/store";

const decoder = new TextDecoder();

/** What a name's `keys` keys have shown at a revision. `counts` is null if they are not those of shards. */
type Summary = {
  readonly revision: number;
  readonly keys: number;
  readonly counts: { readonly held: number; readonly unheld: number } | null;
};

/** Reports the held and unheld shards of each name. */
export class ShardRecordMetrics implements PlugIn {
  /** Null until the member has started. */
  private store: Store | null = null;
  private readonly prefixOf: () => string | undefined;
  private revision = 0;
  private summaries: ReadonlyMap<string, Summary> = new Map();

  /** `prefixOf` returns the `coordination.prefix` of an embedding application. */
  constructor(prefixOf: () => string | undefined) {
    this.prefixOf = prefixOf;
  }

  open({ storeMember }: ServerCore): void {
    this.store = storeMember.store;
  }

  addMetrics(metricSet: MetricSet): void {
    for (const [state, help] of [
      ["held", "The shards of a name that some process holds."],
      ["unheld", "The planned shards of a name that no process holds. Calls to their keys wait."],
    ] as const)
      metricSet.gauge(`quorate_shards_${state}`, help, () =>
        [...this.names()].flatMap(([name, { counts }]) =>
          counts === null ? [] : [[{ name }, counts[state]] as const],
        ),
      );
  }

  /** The gauges of one scrape share a scan. A store that cannot be read has no shards: other metrics report why. */
  private names(): ReadonlyMap<string, Summary> {
    const { store } = this;
    try {
      if (store !== null && this.revision !== store.revision) {
        const prefix = this.prefixOf() ?? defaultPrefix;
        const scan = scanShardNames(prefix, shardNamesMax);
        let step = scan.next();
        while (!step.done)
          step = scan.next(read(store, step.value).kvs.map(({ key }) => ({ key: decoder.decode(key) })));
        this.summaries = new Map(
          Array.from(step.value.names, (name) => [name, this.summarize(store, prefix, name)]),
        );
        this.revision = store.revision;
      }
      return this.summaries;
    } catch {
      return new Map();
    }
  }

  /** Shards seldom move, so the keys are read only if the index shows a deleted or a newer key. */
  private summarize(store: Store, prefix: string, name: string): Summary {
    const request = shardKeysRead(prefix, name);
    const known = this.summaries.get(name);
    const { count: keys } = read(store, request, { countOnly: true });
    if (known?.keys === keys) {
      const newer = { keysOnly: true, limit: 1, minModRevision: known.revision + 1 };
      if (read(store, request, newer).kvs.length === 0) return known;
    }
    // The counts need no value but the plan's.
    const plan = request.from + shardKeys.plan;
    const rows = [
      ...read(store, { ...request, keysOnly: true }).kvs,
      ...read(store, { ...request, from: plan, to: `${plan}\0` }).kvs,
    ];
    const stored = rows.map(({ key, value, createRevision, lease }) => ({
      key: decoder.decode(key),
      value: value.length === 0 ? "" : decoder.decode(value),
      createRevision,
      isLeased: lease !== 0n,
    }));
    const records = recordsOf(request, stored);
    const status = records && statusOf(name, records);
    const counts = status && { held: status.held, unheld: status.unheld.length };
    return { revision: store.revision, keys, counts };
  }
}

/** The read needs no quorum, and counts in no metric. Throws if it fails. */
function read(store: Store, { from, to, ...options }: KeyRead, overrides: Partial<RangeRequest> = {}) {
  const range = { key: Buffer.from(from), rangeEnd: Buffer.from(to) };
  const request = rangeRequest({ ...options, ...range, ...overrides });
  const result = store.range(request, { count: false, ignoresAlarm: true, isForMetrics: true });
  if (!result.ok) throw new Error("the store has rejected a read of shards");
  return result.response;
}
