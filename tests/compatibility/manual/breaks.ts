/** The deliberate breaks of 0.8.0's manual. README.md explains how to add one. */

/** A snippet or example that works only after an upgrade step. */
export type Break = {
  /** A `ts` block of 0.8.0, counted from 1, such as `docs/embedding.md#2`, or a whole file, such as `examples/counter/single.ts`. */
  readonly name: string;
  /** The upgrade step. CHANGELOG.md must contain this text. */
  readonly step: string;
  /** The edit that the step prescribes. Every occurrence of `from` is replaced. */
  readonly edit: { readonly from: string; readonly to: string };
  /**
   * Matches the error without the edit: the compiler's, or else that of the run. It is null for a fragment that still compiles,
   * because a fragment is never run.
   */
  readonly error: RegExp | null;
};

export const breaks: readonly Break[] = [];
