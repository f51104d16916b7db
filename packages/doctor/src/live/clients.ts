/**
 * The rule about clients that exhaust a member's memory budget.
 */

import { bytesText } from "@quorate/foundation";
import type { Cluster, Draft } from "./cluster.ts";
import { sampleOf, sumOf } from "./metrics.ts";
import { thresholds } from "./thresholds.ts";

/** Clients whose calls are being rejected, or that hold much of the memory for responses. */
export function heavyClients({ responding }: Cluster): readonly Draft[] {
  return responding.flatMap((member) => {
    const { metrics } = member;
    const budgetBytes = sumOf(metrics, "quorate_memory_budget_bytes") ?? Number.POSITIVE_INFINITY;
    return (metrics?.get("quorate_client_memory_bytes") ?? []).flatMap(
      ({ labels, value }): readonly Draft[] => {
        const rejections = sampleOf(metrics, "quorate_client_rejections_per_second", labels) ?? 0;
        const work = sampleOf(metrics, "quorate_client_work_per_second", labels) ?? 0;
        const holdsMuch = value >= Math.min(thresholds.clientBytes, thresholds.clientShare * budgetBytes);
        // An occasional rejection may be caused by another client.
        if (rejections < 1 && !holdsMuch) return [];
        const client = labels["client"] ?? "";
        const text = `${bytesText(value)} of a budget of ${bytesText(budgetBytes)}; per second ${Math.round(work)} units of work and ${rejections.toPrecision(2)} rejections`;
        return [
          {
            rule: "heavy-client",
            severity: rejections > 0 ? "warning" : "info",
            confidence: "high",
            title: `the client ${client} ${rejections > 0 ? "exceeds its part" : "holds much"} of the memory budget of ${member.name}`,
            members: [member],
            cause:
              "it sends many requests at once, reads many keys at once, leaks watches or leases, or does not read its responses. Other clients are served first",
            remedy: [
              "ss -tnp   # on the client's machine: which process has this port",
              "make it read in pages, limit its requests in flight and release what it no longer needs, or raise --memory-budget",
            ],
            evidence: [[member, `quorate_client_memory_bytes{client="${client}"}`, text]],
          },
        ];
      },
    );
  });
}
