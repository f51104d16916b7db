/**
 * What an output stream can display.
 */

/** An output stream, which may be a terminal. */
export type TerminalOutput = NodeJS.WritableStream & { readonly isTTY?: boolean; readonly columns?: number };

/** Environment variables. */
export type Environment = Readonly<Record<string, string | undefined>>;

/** The output streams and the environment of a command. */
export type TerminalIo = {
  readonly stdout: TerminalOutput;
  readonly stderr: TerminalOutput;
  readonly env: Environment;
};

/** Whether the output is a terminal that can redraw a line. */
export function isLive(output: TerminalOutput, env: Environment): boolean {
  return output.isTTY === true && env["TERM"] !== "dumb";
}

/** Whether to use colours: on a terminal, unless `NO_COLOR` (no-color.org) is set. */
export function isColoured(output: TerminalOutput, env: Environment): boolean {
  return isLive(output, env) && (env["NO_COLOR"] ?? "") === "";
}
