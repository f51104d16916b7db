/**
 * Histories: the requests of clients, their responses, and the times of both.
 */

/** One operation of one client. Times may be any increasing numbers; equal times count as overlapping. */
export type Operation<Input, Output> = {
  /** The caller. A client has one operation in progress at a time, unless an earlier one got no response. */
  readonly client: number;
  readonly input: Input;
  /** The response. Null: the outcome is unknown, so the operation may have taken effect at any later time, or never. */
  readonly output: Output | null;
  readonly calledAt: number;
  /** When the response arrived; Infinity if the outcome is unknown. */
  readonly returnedAt: number;
};

/**
 * A sequential specification: what an operation does and may return when nothing runs concurrently. States are immutable:
 * `step` returns a new one. Omit operations that definitely failed, and reads without a response, from the history.
 */
export type Model<State, Input, Output> = {
  readonly name: string;
  readonly initial: State;
  /** The state after the operation, or undefined if it cannot return this output (null: any output) in `state`. */
  step(state: State, input: Input, output: Output | null): State | undefined;
  /** Equal for equal states, different for different ones. */
  key(state: State): string;
  /** Partitions the history into independent objects, which are checked separately. */
  part?(input: Input): string;
  /** Describes an operation for reports. */
  describe(input: Input, output: Output | null): string;
};
