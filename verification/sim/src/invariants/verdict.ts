/**
 * What the invariant checks of a run found. `campaign/final-verdict.ts` adds everything else that can fail a run.
 */

/** The result of a run's checks: a pass, or the first failure that was found. */
export type Verdict =
  | { readonly kind: "pass" }
  /** An invariant does not hold. */
  | {
      readonly kind: "violation";
      readonly invariant: string;
      /** The name of the member at which it was detected; empty if it concerns no single member. */
      readonly node: string;
      readonly atUs: number;
      readonly text: string;
    }
  /** The cluster did not converge in time after all faults were healed. */
  | { readonly kind: "liveness"; readonly invariant: string; readonly atUs: number; readonly text: string }
  /** The same plan gave two different runs. */
  | { readonly kind: "nondeterminism"; readonly text: string }
  /** A member exited although no fault explains it, or an unexpected error was thrown. */
  | { readonly kind: "crash"; readonly node: string; readonly atUs: number; readonly text: string }
  /** A check was not finished. */
  | { readonly kind: "unknown"; readonly text: string };

/** A verdict in one line. */
export function describeVerdict(verdict: Verdict): string {
  switch (verdict.kind) {
    case "pass":
      return "pass";
    case "violation":
      return `violation of ${verdict.invariant} at ${place(verdict)}: ${verdict.text}`;
    case "liveness":
      return `no progress (${verdict.invariant}) at ${seconds(verdict.atUs)}: ${verdict.text}`;
    case "crash":
      return `crash at ${place(verdict)}: ${verdict.text}`;
    case "nondeterminism":
      return `not deterministic: ${verdict.text}`;
    case "unknown":
      return `unknown: ${verdict.text}`;
  }
}

function place({ node, atUs }: { readonly node: string; readonly atUs: number }): string {
  return node === "" ? seconds(atUs) : `${node}, ${seconds(atUs)}`;
}

function seconds(us: number): string {
  return `${(us / 1_000_000).toFixed(6)} s`;
}
