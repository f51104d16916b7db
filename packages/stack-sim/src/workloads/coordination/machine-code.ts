/**
 * The shared machine of the simulated application: a list of unique tokens, so that a state shows which commands have run and in what order.
 */

import { type CommandContext, defineMachine, type SharedMachine } from "@quorate/client";

export type State = { readonly tokens: string[]; version: number; ballast: string; scratch: string };

export type Input = {
  readonly token: string;
  /** Brings the next checkpoint nearer by this much. */
  readonly weightBytes: number;
  /** Whether the command throws at an even position, after it has changed the state. */
  readonly mayThrow?: boolean;
  /** Resizes the state. */
  readonly ballastBytes?: number;
};

/** Where, when and with which versions of the code and the state a command has run. */
export type Receipt = CommandContext & {
  readonly position: number;
  readonly codeVersion: number;
  readonly stateVersion: number;
};

function appendAs(codeVersion: number, sideEffect: (state: State) => void = () => undefined) {
  return (state: State, input: Input, { index, nowMs }: CommandContext): Receipt => {
    const position = state.tokens.push(input.token) - 1;
    if (input.mayThrow === true && position % 2 === 0) throw new Error(`position ${position} is even`);
    // What a command stores counts towards the next checkpoint, so this makes one due without the cost of sending or encoding the bytes.
    state.scratch = "x".repeat(input.weightBytes);
    state.scratch = "";
    if (input.ballastBytes !== undefined) state.ballast = "x".repeat(input.ballastBytes);
    sideEffect(state);
    return { position, index, nowMs, codeVersion, stateVersion: state.version };
  };
}

const initial: State = { tokens: [], version: 1, ballast: "", scratch: "" };

export const version1 = defineMachine({ initial, commands: { append: appendAs(1) } });

function upgradeWith(append: ReturnType<typeof appendAs>) {
  return version1.upgrade({
    *migrate(state) {
      yield;
      return { ...state, version: state.version + 1 };
    },
    commands: { append, appendNew: append },
  });
}

export const version2 = upgradeWith(appendAs(2));

/** Like `version2`, but its commands leave another state. */
export const divergingVersion2 = upgradeWith(appendAs(2, (state) => void (state.scratch = "diverged")));

/** One replica's copy of the machine. That of `version1` lacks `appendNew`. */
export type Copy = SharedMachine<State, typeof version2.commands>;
