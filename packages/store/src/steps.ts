/**
 * Interruptible work. A command or read that touches very many keys is a generator, which yields whenever it has used
 * up its budget for one event-loop iteration. The budget counts operations rather than time, so every member and every
 * simulation run behaves identically.
 */

/** Yields between two portions; returns the result. */
export type Steps<Result> = Generator<void, Result, void>;

/** Keys that are read in one portion: a few milliseconds. */
export const portionKeys = 1000;

/** Keys that are written in one portion: about as long, with the garbage that they leave. */
export const writtenKeys = 500;

/** Bytes of a value that cost as much as a key. */
const pageBytes = 2048;

/** What it costs to read or to write a value of so many bytes, in keys. */
export function costOfBytes(bytes: number): number {
  return bytes / pageBytes;
}

/** Memory for the values of a response. @internal */
export type ValueMemory = {
  /** Bytes with arbitrary contents; null if the caller must allocate them. */
  cut(length: number): Uint8Array | null;
};

/** Counts the memory of a response while it is built. */
export type ResponseMeter = {
  /** Adds bytes of rows, or removes them if negative. False ends the read: the response does not fit. */
  add(bytes: number): boolean;
  /** The size that the response is expected to have, if it is large. */
  readonly expectedBytes?: number;
};

/** The memory of a row besides its key and value. */
export const rowOverheadBytes = 256;

/** The memory of a row in a response. */
export function rowBytes({ key, value }: { readonly key: Uint8Array; readonly value: Uint8Array }): number {
  return rowOverheadBytes + key.length + value.length;
}

/** Decides when to yield, and whether a response may grow. */
export class Pace {
  /** What may be spent between two yields. */
  portion: number;
  /** Where the rows of the response are counted. Null: nobody reads the response. Undefined: they are not counted. */
  readonly meter: ResponseMeter | null | undefined;
  /** Whether the meter has rejected a row. The response is then incomplete, and must not be used. */
  isOverflowed = false;
  private spent = 0;
  private mayYield = true;

  constructor(portion: number, meter?: ResponseMeter | null) {
    this.portion = portion;
    this.meter = meter;
  }

  /** Whether rows are wanted. If not, whatever only serves the response can be skipped. */
  get wantsRows(): boolean {
    return this.meter !== null && !this.isOverflowed;
  }

  /** Counts bytes that the response keeps, or drops if negative. False: stop reading. */
  keep(bytes: number): boolean {
    if (this.meter?.add(bytes) === false) this.isOverflowed = true;
    return !this.isOverflowed;
  }

  /**
   * Call before the first write, with an upper bound of the cost of all writes. True: they will be interrupted, and the
   * caller must yield now, because only writes after a yield are hidden until all are complete. False: no further yield
   * will be requested.
   */
  isLong(cost: number): boolean {
    this.mayYield = this.spent + cost > this.portion;
    return this.mayYield;
  }

  /** Notes work that was done; true when it is time to yield. */
  spend(cost: number): boolean {
    this.spent += cost;
    if (this.spent < this.portion || !this.mayYield) return false;
    this.spent = 0;
    return true;
  }
}

/** For work that is to be done in one go: it never yields. */
export const unbroken: Pace = new Pace(Number.POSITIVE_INFINITY);

/** Does work to its end. */
export function finish<Result>(steps: Steps<Result>): Result {
  for (;;) {
    const step = steps.next();
    if (step.done === true) return step.value;
  }
}

/** A read of a pinned state, in bounded steps. `close` cancels or releases it, and must always be called. */
export type DigestJob<R> = {
  /** Processes up to `versionsMax` versions, fewer if they are large; true when finished. */
  step(versionsMax: number): boolean;
  /** What it came to, after `step` returned true. */
  result(): R;
  close(): void;
};

/** A job that does one thing after the other: `next` returns what it cost, in versions, or 0 when there is none left. */
export function jobOf<R>(next: () => number, result: () => R, close: () => void): DigestJob<R> {
  const step = (versionsMax: number): boolean => {
    for (let spent = 0; spent < versionsMax;) {
      const cost = next();
      if (cost === 0) return true;
      spent += cost;
    }
    return false;
  };
  return { step, result, close };
}

/** Runs a job to its end. */
export function runJob<R>(job: DigestJob<R>): R {
  try {
    while (!job.step(65_536));
    return job.result();
  } finally {
    job.close();
  }
}
