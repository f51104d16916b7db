/**
 * The steps of a drill scenario, and its expected diagnosis.
 */

import type { DrillCluster, DrillMember } from "./cluster.ts";
import type { Product } from "./products.ts";

/** Which findings are true. It follows from what the scenario does, never from what the doctor reports. */
export type Expectation = {
  /** The rules that name the cause. Empty for an ordinary operation, where every warning is wrong. */
  readonly rules: readonly string[];
  /** What the finding's title or cause must mention, where one rule covers several causes. */
  readonly mentions?: RegExp;
  /** Rules that describe true consequences. */
  readonly consequences?: readonly string[];
  /** Rules that are a fair reading of one member's log, although all logs together refute them. */
  readonly fromOneSide?: readonly string[];
  /** Whether the members at fault have lost their data or their membership, so that replacing them is good advice. */
  readonly needsReplacement?: boolean;
};

export type Scenario = Expectation & {
  readonly name: string;
  readonly description: string;
  /** Whether the scenario can cause an election. If it cannot, a new term shows that machine load disturbed the run. */
  readonly mayElect?: boolean;
  /** Why this machine cannot run it on a product; null if it can. */
  readonly obstacle?: (product: Product) => string | null;
  /** Starts the cluster and acts on it. Resolves with the members at fault. */
  readonly run: (cluster: DrillCluster) => Promise<readonly DrillMember[]>;
};

/** A member of a recording. Its log is `NAME.log`. */
export type RecordedMember = {
  readonly name: string;
  /** Its IDs, address and host name. */
  readonly aliases: readonly string[];
};

/** The file `truth.json` of a recording. */
export type Truth = {
  readonly description: string;
  /** For people who read the recording. Scoring uses the scenario's current lists. */
  readonly rules: readonly string[];
  readonly consequences: readonly string[];
  readonly atFault: readonly string[];
  readonly members: readonly RecordedMember[];
  /** What was done, and when. */
  readonly steps: readonly string[];
};
