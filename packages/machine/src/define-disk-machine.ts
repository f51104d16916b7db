/**
 * `defineDiskMachine`: a replicated state machine whose state is in files. The root entry of `quorate` exports it, so this file imports
 * almost nothing.
 */

import { definiteError } from "@quorate/foundation/member-error";
import { type CommandContext, checkMachineName } from "./define-machine.ts";

/**
 * The argument of {@link defineDiskMachine}. Quorate calls one method at a time, and awaits what it returns. An error stops the member,
 * which resumes from the last `commit` at its next start; for the exception, see `apply`.
 */
export type DiskMachineSpec<State, Command, Result> = {
  /** Up to 50 letters, digits, dots, hyphens and underscores. Members reject peers and data of another name. Default: none. */
  readonly name?: string;
  /**
   * Opens the state in `directory`, or creates it if that is empty. Returns it with the `position` of the last `commit`, or 0 if there
   * was none. The directory is Quorate's, and its path may differ from call to call.
   */
  open(
    directory: string,
  ): { state: State; position: number } | PromiseLike<{ state: State; position: number }>;
  /**
   * Runs a command, with the same effect and result on every member. **A crash before the next `commit` must undo it**, so write into an
   * open transaction. Members compare the results. To reject a command cheaply, change nothing and return a result that says so.
   * If it throws on every voter, the state is closed and opened again, the commands since the last `commit` run again, and only this one fails.
   */
  apply(state: State, command: Command, context: CommandContext): Result | PromiseLike<Result>;
  /** Stores `position` and the changes since the last commit, atomically and durably. Called about once a second under load. */
  commit(state: State, position: number): unknown;
  /**
   * Streams the state as of the last `commit`, with its position. `apply` and queries continue meanwhile, but `commit` is not called
   * until the stream has ended or was destroyed.
   */
  snapshot(state: State): AsyncIterable<Uint8Array> | PromiseLike<AsyncIterable<Uint8Array>>;
  /** Writes the bytes of a `snapshot` into an empty directory, for `open`. Quorate syncs the files. Other methods may run meanwhile. */
  restore(directory: string, chunks: AsyncIterable<Uint8Array>): PromiseLike<unknown>;
  /** Closes the state, and drops the changes since the last `commit`. */
  close(state: State): unknown;
  /** Whether an error of a method or a query means that the files are damaged. The member then fetches a peer's state. Default: never. */
  isDamage?(error: Error): boolean;
  /**
   * Returns a hash of the contents, uncommitted changes included, so that members also find differences that no result shows. Equal
   * contents must give an equal text in every release of your code. Commands wait meanwhile, for about 1 % of the time. Default: none.
   */
  digest?(state: State): string | PromiseLike<string>;
};

/** A state machine on disk. Pass it to `startMember` as `machine`. It holds no state, so members can share it. */
export type DiskMachine<State, Command, Result> = { readonly disk: DiskMachineSpec<State, Command, Result> };

const required = ["open", "apply", "commit", "snapshot", "restore", "close"];

/**
 * Defines a replicated state machine whose state is in files, such as a database. Your files store the state and one number, the
 * position. Quorate keeps everything else that a restart needs, the IDs of commands included, and ties it to that position. Commands and
 * results are plain data, as with `defineMachine`.
 * @throws MemberError `invalid`
 */
export function defineDiskMachine<State, Command, Result>(
  spec: DiskMachineSpec<State, Command, Result>,
): DiskMachine<State, Command, Result> {
  const { name: machineName, ...given }: Readonly<Record<string, unknown>> = { ...spec };
  checkMachineName(machineName);
  const wrong = [...required, ...Object.keys(given)].find(
    (name) => typeof given[name] !== "function" || ![...required, "isDamage", "digest"].includes(name),
  );
  if (wrong !== undefined)
    throw definiteError(
      "invalid",
      `defineDiskMachine takes the functions ${required.join(", ")}, and optionally name, isDamage and digest; check ${wrong}`,
    );
  return Object.freeze({ disk: Object.freeze({ ...spec }) });
}

/** Whether a value was returned by {@link defineDiskMachine}, also by another copy of this package. @internal */
export function isDiskMachine(value: unknown): value is DiskMachine<unknown, unknown, unknown> {
  return typeof value === "object" && value !== null && Object.keys(value).join() === "disk";
}
