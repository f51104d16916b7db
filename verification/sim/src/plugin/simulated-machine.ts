/**
 * The definition of a custom state machine for simulation: the machine, its workload, and optionally a model of its
 * behaviour.
 */

import type { MachineVersion } from "@quorate/machine/define";
import type { StateMachine } from "@quorate/member";
import type { RandomStream } from "@quorate/testkit/random";
import type { Model } from "../linearizability/history.ts";

/** The context in which a client chooses its next call. */
export type ClientContext = {
  /** This client's own random stream. Any other source of randomness makes the run irreproducible. */
  readonly random: RandomStream;
  /** Number of the client, from 1. */
  readonly client: number;
  /** The number of calls that this client has chosen before. */
  readonly turn: number;
  /**
   * A string that is unique within the run. Include it in a command for a precise exactly-once check: identical commands
   * can only be counted.
   */
  readonly unique: string;
};

/** A command: bytes for the log; its output is the machine's result. */
export type CommandCall<Input> = { readonly input: Input; readonly command: Uint8Array };

/**
 * A query: runs on the machine of the member that was called, must not change it, and returns a value that does not change
 * afterwards.
 */
export type QueryCall<Machine, Input, Output> = {
  readonly input: Input;
  readonly query: (machine: Machine) => Output;
  /**
   * Whether the member serves the query from its local state, which may be stale. Such results are not compared with the
   * model. Default false.
   */
  readonly isSerializable?: boolean;
};

/** The calls that simulated clients make. */
export type SimulatedWorkload<Machine = StateMachine, Input = unknown, Output = unknown> = {
  /** Returns a client's next call. `input` identifies the call to the model and in reports. */
  next(turn: ClientContext): CommandCall<Input> | QueryCall<Machine, Input, Output>;
  /** Set by `defineMachineWorkload`: returns the next call before it is encoded. @internal */
  readonly nextTyped?: (turn: ClientContext) => TypedCall;
};

/** A call to a machine from `defineMachine`, without its types. @internal */
export type TypedCall =
  { readonly propose: string; readonly input?: unknown } | { readonly read: (state: never) => unknown };

/** A state machine to be simulated. */
export type SimulatedMachine<
  Machine extends StateMachine = StateMachine,
  Input = unknown,
  Output = unknown,
  State = unknown,
> = {
  /** The name used in reports. */
  readonly name: string;
  /**
   * Creates a machine in its initial state. It must keep its state in memory: `durable` is null or omitted. Without
   * `digest()`, states are compared by their snapshot bytes, so equal states must have equal snapshots.
   */
  create(): Machine;
  /** The clients' workload, unless a separate module provides one. */
  readonly workload?: SimulatedWorkload<Machine, Input, Output>;
  /**
   * A second, minimal implementation of the machine's behaviour. Every result and the clients' histories are checked
   * against it.
   */
  readonly model?: Model<State, Input, Output>;
  /** Set for a machine from `defineMachine`, whose versions are deployed during each run. @internal */
  readonly typed?: MachineVersion;
};

/** Returns its argument, type-checked: `export const machine = defineSimulatedMachine({ … })`. */
export function defineSimulatedMachine<Machine extends StateMachine, Input, Output, State = unknown>(
  machine: SimulatedMachine<Machine, Input, Output, State>,
): SimulatedMachine<Machine, Input, Output, State> {
  return machine;
}

/**
 * Returns its argument, type-checked: `export const workload = defineWorkload<MyMachine, MyInput, MyOutput>({ … })`.
 */
export function defineWorkload<Machine, Input, Output>(
  workload: SimulatedWorkload<Machine, Input, Output>,
): SimulatedWorkload<Machine, Input, Output> {
  return workload;
}
