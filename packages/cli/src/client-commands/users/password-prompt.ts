/**
 * Prompts for a password without echoing it.
 */

import { createInterface } from "node:readline";
import { Writable } from "node:stream";
import { inputBytesMax } from "@quorate/foundation/input-limits";
import { guardLines } from "../../input-guard.ts";
import { badArguments, CommandFailure, clientExitCode } from "../command-failure.ts";
import type { CommandIo } from "../command-io.ts";

const noPassword = "--user has no password; give --user name:password or --password";

/**
 * The line that is typed, or the first one of standard input if that is not a terminal. Throws {@link CommandFailure} with
 * `otherwise` if there is none.
 */
export async function promptPassword(io: CommandIo, prompt: string, otherwise = noPassword): Promise<string> {
  const isTerminal = io.stdin.isTTY === true;
  if (isTerminal) io.stderr.write(prompt);
  // Readline echoes what is typed to its output; this one swallows it.
  const silent = new Writable({ write: (_chunk, _encoding, done) => done() });
  const lines = createInterface({ input: io.stdin, output: silent, terminal: isTerminal });
  let removeGuard = (): void => undefined;
  try {
    const line = await new Promise<string>((resolve, reject) => {
      removeGuard = guardLines(io.stdin, inputBytesMax.file, (text) => reject(badArguments(text)));
      lines.once("line", resolve);
      lines.once("SIGINT", () =>
        reject(new CommandFailure(clientExitCode.interrupted, "no password was given")),
      );
      lines.once("close", () => reject(badArguments(otherwise)));
    });
    // Every invalid UTF-8 byte decodes to this, so different passwords would be equal. UTF-16 has zero bytes.
    if (/[\0\ufffd]/.test(line))
      throw badArguments("the password is not valid UTF-8; give it in that encoding");
    // A file from a Windows editor starts with a byte order mark.
    return line.replace(/^\ufeff/, "");
  } finally {
    removeGuard();
    lines.close();
    if (isTerminal) io.stderr.write("\n");
  }
}

/**
 * A new password for a user: typed twice at a terminal, or with `isInteractive` false the first word of standard input. Throws
 * {@link CommandFailure}.
 */
export async function promptNewPassword(
  io: CommandIo,
  user: string,
  isInteractive: boolean,
): Promise<string> {
  if (!isInteractive) {
    const line = await promptPassword(io, "", "no password on standard input; write it there, on one line");
    const [word, ...rest] = line.trim().split(/\s+/);
    if (rest.length > 0)
      io.stderr.write("Warning: as in etcdctl, only the first word of the line is the password\n");
    return checked(word ?? "");
  }
  if (io.stdin.isTTY !== true) {
    const instead = "give --interactive=false and the password on standard input";
    throw badArguments(`cannot prompt without a terminal for the password of ${user}; ${instead}`);
  }
  const password = checked(await promptPassword(io, `Password of ${user}: `, "empty password"));
  const again = `Type password of ${user} again for confirmation: `;
  if ((await promptPassword(io, again, "empty password")) !== password)
    throw badArguments("given passwords are different.");
  return password;
}

function checked(password: string): string {
  if (password === "") throw badArguments("empty password");
  return password;
}
