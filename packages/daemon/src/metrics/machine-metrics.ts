/**
 * Metrics of the application's shared machines. They come from the machines' keys in this member's store, so every member reports all
 * replicas, also those of `connect()`.
 */

import { defaultPrefix } from "@quorate/coordination/key-layout";
import { type MachineStatus, scanMachines } from "@quorate/coordination/machine-status";
import type { Labels, MetricSet, PlugIn, ServerCore } from "@quorate/server";
import type { Store } from "@quorate/store";
import { readKeys } from "./read-keys.ts";

const machinesMax = 50;
/** Of one machine, the critical ones first. */
const problemsMax = 20;

/** Reports the metrics of shared machines from their keys. */
export class MachineMetrics implements PlugIn {
  /** Null until the member has started. */
  private store: Store | null = null;
  private readonly prefixOf: () => string | undefined;
  private latest: { readonly revision: number; readonly machines: readonly MachineStatus[] } | null = null;

  /** `prefixOf` returns the `coordination.prefix` of an embedding application. */
  constructor(prefixOf: () => string | undefined) {
    this.prefixOf = prefixOf;
  }

  open({ storeMember }: ServerCore): void {
    this.store = storeMember.store;
  }

  addMetrics(metricSet: MetricSet): void {
    const gauge = (name: string, help: string, read: (machine: MachineStatus) => number | null): void =>
      metricSet.gauge(name, help, () =>
        this.machines().flatMap((machine) => {
          const value = read(machine);
          return value === null ? [] : [[{ machine: machine.name }, value] as const];
        }),
      );
    gauge("quorate_machine_version", "The active version of a state machine.", ({ version }) => version);
    gauge(
      "quorate_machine_state_bytes",
      "The size of a machine's state at its latest checkpoint.",
      ({ stateBytes }) => stateBytes,
    );
    gauge(
      "quorate_machine_state_limit_bytes",
      "The size beyond which commands that grow a machine's state are rejected.",
      ({ stateBytesMax }) => stateBytesMax,
    );
    gauge(
      "quorate_machine_id_bytes",
      "The size of the IDs and outcomes that a machine keeps to recognize repeated commands.",
      ({ idBytes }) => idBytes,
    );
    gauge(
      "quorate_machine_id_limit_bytes",
      "The size of a machine's IDs at which new ones are rejected. It is lower if a replica's memory runs out first.",
      ({ idBytesMax }) => idBytesMax,
    );
    gauge(
      "quorate_machine_log_batches",
      "Batches of commands since a machine's latest checkpoint.",
      ({ logBatches }) => logBatches,
    );
    gauge(
      "quorate_machine_replicas",
      "Replicas that have a machine open, including those that have stopped serving it.",
      ({ replicas }) => replicas.length,
    );
    gauge(
      "quorate_machine_stopped_replicas",
      "Replicas that have stopped serving a machine.",
      ({ replicas }) => replicas.filter(({ stopped }) => stopped !== null).length,
    );
    for (const [state, what] of [
      ["overdue", "that have been due for more than 10 s"],
      ["failing", "whose latest attempt has failed"],
    ] as const)
      metricSet.gauge(
        `quorate_machine_${state}_tasks`,
        `A machine's tasks ${what}, as a replica that has it open reports them. The kind is timer or effect.`,
        () =>
          this.machines().flatMap(({ name: machine, tasks }) =>
            (["timer", "effect"] as const).map((kind) => [{ machine, kind }, tasks[state][kind]] as const),
          ),
      );
    metricSet.gauge(
      "quorate_machine_problem",
      "1 for each current problem of a machine. The problem is stopped-missing-command, stopped-wrong-version, stopped-other, holds-version-back or migration-fails, or without a replica awaits-activation, not-converted, tasks-fail, tasks-overdue, near-limit, full, ids-near-limit, ids-full or unreadable.",
      () => this.machines().flatMap(problemSeries),
    );
  }

  /** The gauges of one scrape share a scan. A store that cannot be read has no machines: other metrics report why. */
  private machines(): readonly MachineStatus[] {
    const { store } = this;
    if (store === null) return [];
    try {
      if (this.latest?.revision !== store.revision) {
        const scan = scanMachines(this.prefixOf() ?? defaultPrefix, machinesMax);
        let step = scan.next();
        while (!step.done) step = scan.next(readKeys(store, step.value));
        // Only another program can write two keys that stand for the same name.
        const machines = [...new Map(step.value.machines.map((one) => [one.name, one])).values()];
        this.latest = { revision: store.revision, machines };
      }
      return this.latest.machines;
    } catch {
      return [];
    }
  }
}

/** Replicas may have the same name, and Prometheus rejects a series that appears twice. */
function problemSeries({ name, problems }: MachineStatus): (readonly [Labels, number])[] {
  const distinct = new Map(problems.map((problem) => [`${problem.kind} ${problem.replica}`, problem]));
  return [...distinct.values()]
    .sort((one, other) => Number(other.isCritical) - Number(one.isCritical))
    .slice(0, problemsMax)
    .map(({ kind, replica }) => [{ machine: name, problem: kind, replica }, 1]);
}
