/**
 * Stops a server's components in reverse start order, after a failed start or at shutdown.
 */

/** A stack of steps. `AsyncDisposableStack` would hide the messages of several failures behind a `SuppressedError`. */
export class Teardown {
  private readonly steps: (() => unknown)[] = [];

  add(step: () => unknown): void {
    this.steps.push(step);
  }

  /** Runs every step once, the latest first, also after one has failed. @throws the first failure */
  async run(): Promise<void> {
    const failures: unknown[] = [];
    for (const step of this.steps.splice(0).toReversed()) {
      try {
        await step();
      } catch (error) {
        failures.push(error);
      }
    }
    if (failures.length > 0) throw failures[0];
  }
}
