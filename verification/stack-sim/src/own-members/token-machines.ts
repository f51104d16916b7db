/**
 * The two machines of these runs: a list of tokens, on disk or in memory. Each process gets its own copy of the code, with its own flaws.
 */

import { defineMachine } from "@quorate/machine/define";
import { type DiskMachine, defineDiskMachine } from "@quorate/machine/define-disk";
import { DiskError, type HostDisk } from "@quorate/storage";

/** Appends its token. Flaws act only on a `marked` command. A `poison` command throws everywhere, after it has appended the token. */
export type Append = { readonly token: string; readonly kind: "plain" | "marked" | "poison" };

/** No result and no check of the run reads `hidden`. */
export type Tokens = { tokens: string[]; hidden: string };

/** `position` counts from 1. No check of the run reads `salt`. */
export type Appended = { readonly position: number; readonly salt: string };

/** What this process's code does wrong with a marked command: it puts `salt` into the result or the state, or it throws. */
export type Flaw = { readonly effect: "result" | "state" | "throw"; readonly salt: string };

/** Called for each marked command. */
export type FlawOf = () => Flaw | null;

export const plantedError = "a planted error";

/** Snapshots take several chunks. */
const chunkBytes = 200;

function append(state: Tokens, { token, kind }: Append, flawOf: FlawOf): Appended {
  const position = state.tokens.push(token);
  const flaw = kind === "marked" ? flawOf() : null;
  if (kind === "poison") throw new Error("poison");
  if (flaw?.effect === "throw") throw new Error(plantedError);
  if (kind === "marked") state.hidden = flaw?.effect === "state" ? flaw.salt : "correct";
  return { position, salt: flaw?.effect === "result" ? flaw.salt : "" };
}

export function typedTokens(flawOf: FlawOf) {
  const initial: Tokens = { tokens: [], hidden: "" };
  return defineMachine({
    initial,
    commands: { append: (state, command: Append): Appended => append(state, command, flawOf) },
  });
}

type OpenTokens = Tokens & { readonly directory: string };

/** The state is in memory between commits, each of which replaces one file. */
export function diskTokens(
  disk: HostDisk,
  flawOf: FlawOf,
  hasDigest: boolean,
): DiskMachine<OpenTokens, Append, Appended> {
  const read = async (directory: string): Promise<Uint8Array> => {
    if (!(await disk.list(directory)).includes("tokens"))
      return Buffer.from(JSON.stringify({ tokens: [], hidden: "", position: 0 }));
    const file = await disk.open(`${directory}/tokens`, "read");
    const bytes = new Uint8Array(await file.size());
    await file.read(bytes, 0);
    await file.close();
    return bytes;
  };
  return defineDiskMachine<OpenTokens, Append, Appended>({
    async open(directory) {
      const text = Buffer.from(await read(directory)).toString();
      const { tokens, hidden, position } = JSON.parse(text) as Tokens & { readonly position: number };
      return { state: { tokens, hidden, directory }, position };
    },
    apply: (state, command: Append) => append(state, command, flawOf),
    async commit({ tokens, hidden, directory }, position) {
      await disk.remove(`${directory}/draft`).catch((error: unknown) => {
        if (!(error instanceof DiskError && error.code === "not-found")) throw error;
      });
      const file = await disk.open(`${directory}/draft`, "create");
      await file.write(Buffer.from(JSON.stringify({ tokens, hidden, position })), 0);
      await file.datasync();
      await file.close();
      await disk.rename(`${directory}/draft`, `${directory}/tokens`);
      await disk.syncDirectory(directory);
    },
    async *snapshot({ directory }) {
      const bytes = await read(directory);
      for (let at = 0; at < bytes.length; at += chunkBytes) yield bytes.subarray(at, at + chunkBytes);
    },
    // Nothing is synced here, because that is the member's job.
    async restore(directory, chunks) {
      const file = await disk.open(`${directory}/tokens`, "create");
      await file.write(Buffer.concat(await Array.fromAsync(chunks)), 0);
      await file.close();
    },
    close: () => undefined,
    ...(hasDigest && {
      digest: ({ tokens, hidden }: Tokens) => `${tokens.length} ${tokens.at(-1)} ${hidden}`,
    }),
  });
}
