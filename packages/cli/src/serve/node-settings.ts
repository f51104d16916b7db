/**
 * What Node must be told when it starts, to be a good home for a member. Little of it can be changed later.
 *
 * V8 copies the young objects that live while everything else stands still, and gives them more room whenever many do: up to 64 MiB
 * and a tenth of a second, and the memory is hardly ever given back. Here it is 16 MiB. The C library gives each thread a heap of
 * its own, whose free memory is of no use to the others: two have to do.
 */

import { availableParallelism } from "node:os";
import { setFlagsFromString } from "node:v8";

/** Up to so many cores V8's helpers find none that is free: they wait for each other, which costs a busy member a fifth of its time. */
const fewCores = 2;

/** Flags of Node for a process that runs a member. */
export const memberNodeFlags: readonly string[] = ["--max-semi-space-size=16"];
/** Variables of its environment. */
export const memberEnvironment: Readonly<Record<string, string>> = { MALLOC_ARENA_MAX: "2" };

/**
 * Begins this program anew with these settings, in the same process. Returns if it has them, if whoever started it chose his own, or
 * if a process cannot be replaced here: the member then runs as well, with more memory and longer pauses.
 */
export function applyNodeSettings(): void {
  // Not among the flags: one that a later Node does not know would keep the member from starting.
  if (availableParallelism() <= fewCores) setFlagsFromString("--no-parallel-scavenge");
  // Calls in flight often outlive one collection. V8 would make all later ones among the old objects, where they keep what they
  // point to alive long after their answer.
  setFlagsFromString("--no-allocation-site-pretenuring");
  const { execArgv, execPath, argv, env, channel } = process;
  const isChosen = /semi[-_]space[-_]size/.test([...execArgv, env["NODE_OPTIONS"]].join(" "));
  // A channel to the parent would be lost, and so would bytes of arguments that Node could not read.
  if (isChosen || channel !== undefined || argv.some((argument) => argument.includes("\ufffd"))) return;
  // So would a pipe such as zsh's <(…): Node closes descriptors below 16 on exec.
  if (argv.some((argument) => /\/fd\/(?:[3-9]|1[0-5])\b/.test(argument))) return;
  try {
    const args = [execPath, ...memberNodeFlags, ...execArgv, ...argv.slice(1)];
    process.execve?.(execPath, args, { ...memberEnvironment, ...env });
  } catch {
    // Not allowed here.
  }
}
