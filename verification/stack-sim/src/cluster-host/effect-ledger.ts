/**
 * Compares what callers were told about their commands with the commands that replicas have applied.
 */

/** Reports a violation. */
type Fail = (invariant: string, text: string) => void;

/** Commands are known by their tokens. One that is neither acknowledged nor rejected may take effect once, or not at all. */
export class EffectLedger {
  private readonly fail: Fail;
  private readonly acknowledged: string[] = [];
  private readonly rejected = new Set<string>();
  /** The longest list that a replica has shown. Every other list must be its beginning. */
  private longest: readonly string[] = [];

  constructor(fail: Fail) {
    this.fail = fail;
  }

  /** The number of acknowledged commands, which a linearizable read that begins now must see. */
  get count(): number {
    return this.acknowledged.length;
  }

  acknowledge(token: string): void {
    this.acknowledged.push(token);
  }

  reject(token: string): void {
    this.rejected.add(token);
  }

  /** Checks the commands in a replica's state. `count` is {@link count} at the start of the read. */
  check(replica: string, tokens: readonly string[], count: number): void {
    const { fail, longest } = this;
    const seen = new Set<string>();
    for (const [at, token] of tokens.entries()) {
      if (seen.has(token)) fail("D7", `${replica} has applied the command ${token} twice`);
      if (this.rejected.has(token)) fail("D7", `${replica} has applied the rejected command ${token}`);
      if (token !== (longest[at] ?? token))
        fail("D8", `${replica} has applied the command ${token} where another replica has ${longest[at]}`);
      seen.add(token);
    }
    const lost = this.acknowledged.slice(0, count).find((token) => !seen.has(token));
    if (lost !== undefined) fail("D7", `${replica} lacks the acknowledged command ${lost}`);
    if (tokens.length > longest.length) this.longest = tokens;
  }
}
