/**
 * A known problem: one whose cause a single log line or error text states.
 */

import type { EventKind, Product } from "../event.ts";
import type { Confidence, Severity } from "../finding.ts";

/** What a remedy depends on. */
export type Situation = {
  readonly product: Product;
  /** The name of the affected member. */
  readonly member: string;
  /** Whether the cluster has other members that hold a copy of the data; null if that is not known. */
  readonly hasPeers: boolean | null;
  /** The error text. */
  readonly error: string;
};

/** An entry of the catalogue. */
export type Problem = {
  /** The name of the finding. Several problems can share one. */
  readonly rule: string;
  /** The severity while the problem lasts. */
  readonly severity: Severity;
  /** `high` by default. */
  readonly confidence?: Confidence;
  /** Matches the error texts that state this problem. Without it, only vocabulary rows name the problem. */
  readonly pattern?: RegExp;
  /** Whether the pattern holds only for the error on which a process exited. */
  readonly isFatalOnly?: boolean;
  /** Fewer lines than this are normal, and the finding is then only `info`. */
  readonly linesMin?: number;
  /** Whether this is the outcome of the earlier problems of its rule, even of those that stopped the member. */
  readonly isOutcome?: boolean;
  /** Whether both sides report it, so that the reporter need not be at fault. */
  readonly isMutual?: boolean;
  /** Events that show that the problem is over. By default, a critical one is over once the member restarts and works. */
  readonly endedBy?: readonly EventKind[];
  /** Whether it is a normal stage, which is not reported once it is over. */
  readonly isOnlyWhileLasting?: boolean;
  /** See `Finding`. */
  readonly reason?: string;
  /** Follows the member's name, and is followed by the error text: `has a full disk`. */
  readonly title: string;
  readonly cause: string;
  readonly remedy: (situation: Situation) => readonly string[];
};

/** Problems by key, in the order in which their patterns are tried. */
export type Problems = Readonly<Record<string, Problem>>;
