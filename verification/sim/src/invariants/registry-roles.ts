/**
 * CP namespaces (G9, G17, G20): a role has one holder at a time, with a higher fence than all former holders.
 */

import type { Checker } from "./checker.ts";
import { seconds } from "./registry-ledger.ts";

/** A role that was won. */
type Win = { readonly contender: number; readonly fence: number; readonly atUs: number };

/**
 * G9: at most one holder per fence. The winner of a role has a higher fence than all who won it before its request, and
 * from then on no heartbeat with an older fence is accepted.
 */
export function oneHolderPerFenceChecker(): Checker {
  const wins: Win[] = [];
  return {
    id: "G9",
    title: "one holder per fence",
    shares: [],
    kinds: ["role-won", "role-held"],
    see(observation) {
      if (observation.kind !== "role-won" && observation.kind !== "role-held") return null;
      const { kind, contender, fence, calledAtUs, atUs } = observation;
      const later = wins.find(
        (win) => win.contender !== contender && win.fence >= fence && win.atUs < calledAtUs,
      );
      const twin = wins.find((win) => win.contender !== contender && win.fence === fence);
      if (kind === "role-won") wins.push({ contender, fence, atUs });
      if (twin !== undefined)
        return `contenders ${twin.contender} and ${contender} both won with fence ${fence}`;
      if (later === undefined) return null;
      const what = kind === "role-won" ? "won the role" : "was accepted";
      return `contender ${contender} ${what} with fence ${fence}, requested at ${seconds(calledAtUs)}; ${later.contender} had won with ${later.fence} at ${seconds(later.atUs)}`;
    },
  };
}

/**
 * G17: no process starts to work as the primary while another still does, also if both have the same ID, and also while the
 * first is leaving. Only work that has outlasted its aborted signal and its TTL may overlap.
 */
export function primariesNeverOverlapChecker(): Checker {
  const acting = new Map<number, { readonly fence: number; readonly sinceUs: number }>();
  return {
    id: "G17",
    title: "one primary at a time",
    kinds: ["primary"],
    see(observation) {
      if (observation.kind !== "primary") return null;
      const { contender, fence, isActing, atUs } = observation;
      acting.delete(contender);
      if (!isActing) return null;
      const [other] = acting;
      acting.set(contender, { fence, sinceUs: atUs });
      return other === undefined
        ? null
        : `contender ${contender} acts as the primary with fence ${fence}; so does ${other[0]} with ${other[1].fence}, since ${seconds(other[1].sinceUs)}`;
    },
  };
}

/** Time for a member to read the namespaces from its store. */
const loadUs = 1_000_000;

/** G20: a member whose store has a CP namespace knows that it is one, even if it started under an alarm. */
export function consistentNamespacesKnownChecker(): Checker {
  const unknownSince = new Map<number, number>();
  return {
    id: "G20",
    title: "CP namespaces stay CP",
    kinds: ["cp-namespace-shown", "life"],
    see(observation) {
      const { node, atUs } = observation;
      if (observation.kind !== "cp-namespace-shown" || observation.isKnown) {
        unknownSince.delete(node);
        return null;
      }
      const sinceUs = unknownSince.get(node) ?? atUs;
      unknownSince.set(node, sinceUs);
      return atUs - sinceUs > loadUs
        ? `${node} has treated the CP namespace as AP for ${seconds(atUs - sinceUs)}`
        : null;
    },
  };
}
