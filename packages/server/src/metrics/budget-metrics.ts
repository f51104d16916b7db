/**
 * Metrics of the memory budget: what is used, what waits, what was rejected, and who the heaviest clients are.
 */

import type { HeavyClient, MemoryBudget } from "@quorate/budget";
import type { Labels, MetricSet } from "./metric-set.ts";

const clientsShownMax = 5;
/** Lighter clients are not named, so that a quiet member's series do not change with every connection. */
const workPerSecondMin = 100;
const memoryBytesMin = 1024 * 1024;

/** The clients that are worth naming, the heaviest first. */
export function heavyClients(budget: MemoryBudget): readonly HeavyClient[] {
  return budget
    .heaviestClients(clientsShownMax)
    .filter(
      ({ workPerSecond, memoryBytes, rejectionsPerSecond }) =>
        workPerSecond >= workPerSecondMin || memoryBytes >= memoryBytesMin || rejectionsPerSecond > 0,
    );
}

/** Registers the metrics. They name no users, because scrapers do not authenticate. */
export function exportBudget(metricSet: MetricSet, budget: MemoryBudget): void {
  const { shares } = budget;
  const byClass = (counts: Readonly<Record<string, number>>) =>
    Object.entries(counts).map(([name, count]): [Labels, number] => [{ class: name }, count]);
  const byClient = (field: "memoryBytes" | "workPerSecond" | "rejectionsPerSecond") => () =>
    heavyClients(budget).map((client): [Labels, number] => [{ client: client.peer }, client[field]]);

  metricSet.gauge("quorate_memory_budget_bytes", "The member's memory budget.", () => shares.totalBytes);
  metricSet.gauge(
    "quorate_budget_share_bytes",
    "Memory that is reserved for requests, responses and open watches. Each of them may borrow more.",
    () => [
      [{ share: "requests" }, shares.requestBytes + shares.essentialBytes],
      [{ share: "responses" }, shares.responseBytes],
      [{ share: "watches" }, shares.watcherBytes],
    ],
  );
  metricSet.gauge(
    "quorate_budget_used_bytes",
    "Memory that requests, responses and open watches hold.",
    () => {
      const { requestBytes, responseBytes, watchBytes } = budget.statistics();
      return [
        [{ share: "requests" }, requestBytes],
        [{ share: "responses" }, responseBytes],
        [{ share: "watches" }, watchBytes],
      ];
    },
  );
  metricSet.gauge("quorate_budget_waiting_calls", "Calls that wait for a time slice or for memory.", () =>
    byClass(budget.statistics().waiting),
  );
  metricSet.counter(
    "quorate_budget_rejections_total",
    "Calls that were rejected because the memory budget was full. These calls had no effect.",
    () => byClass(budget.statistics().rejections),
  );
  metricSet.counter(
    "quorate_budget_dropped_responses_total",
    "Responses that were dropped because their clients did not read them.",
    () => budget.statistics().droppedResponses,
  );
  metricSet.gauge(
    "quorate_client_memory_bytes",
    "Memory held for each of the heaviest clients.",
    byClient("memoryBytes"),
  );
  metricSet.gauge(
    "quorate_client_work_per_second",
    "Recent work of each of the heaviest clients. One unit is a request, a key, or 2 KiB of data.",
    byClient("workPerSecond"),
  );
  metricSet.gauge(
    "quorate_client_rejections_per_second",
    "Recently rejected calls and dropped responses of each of the heaviest clients.",
    byClient("rejectionsPerSecond"),
  );
}
