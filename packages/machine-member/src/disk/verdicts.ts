/**
 * What the log says about commands of a disk machine that have thrown; see `throw-poll.ts`. The first entry that covers a command decides.
 * These entries are read ahead of the machine, which waits at the command.
 */

import type { LoggedError } from "@quorate/machine";

/** Why a command was rejected. */
export type Thrown = { readonly message: string; readonly error: LoggedError | undefined };

/** Stored in logs, as a value. `passed`: a member has got past `index`, so the commands up to there that are not rejected yet count. */
export type VerdictEntry =
  | { readonly kind: "passed"; readonly index: number }
  | ({ readonly kind: "rejected"; readonly index: number } & Thrown);

export type Verdict = "counts" | Thrown;

export class Verdicts {
  private passedIndex = 0;
  private readonly rejections = new Map<number, Thrown>();
  private onChange: () => void = () => undefined;
  /** Set while no more entries will come. */
  private isClosed = false;

  take(entry: VerdictEntry): void {
    if (entry.kind === "passed") this.passedIndex = Math.max(this.passedIndex, entry.index);
    else if (this.of(entry.index) === undefined)
      this.rejections.set(entry.index, { message: entry.message, error: entry.error });
    this.onChange();
  }

  of(index: number): Verdict | undefined {
    return this.rejections.get(index) ?? (index <= this.passedIndex ? "counts" : undefined);
  }

  /** For one caller at a time. Resolves to undefined when the log is closed. */
  async await(index: number): Promise<Verdict | undefined> {
    while (this.of(index) === undefined && !this.isClosed)
      await new Promise<void>((resolve) => (this.onChange = resolve));
    return this.of(index);
  }

  setClosed(isClosed: boolean): void {
    this.isClosed = isClosed;
    this.onChange();
  }

  /** The machine has committed up to this index. */
  forget(durableIndex: number): void {
    for (const index of this.rejections.keys()) if (index <= durableIndex) this.rejections.delete(index);
  }
}
