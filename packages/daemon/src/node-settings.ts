/**
 * Node's start-up options for a member process; most cannot be changed later. V8 pauses the process while it copies live young
 * objects, and by default lets their space grow to 64 MiB, which means pauses of 100 ms and memory that is rarely returned. A
 * member uses 16 MiB. V8 counts buffers against the old generation's limit, which for a member's small heap would cause several full
 * collections per second under large writes, so that limit starts at 128 MiB. The C library gives each thread its own heap, whose
 * free memory other threads cannot use; a member uses two heaps.
 */

// Import statements would also load what these modules defer, in a process that is about to be replaced.
const modules = process.getBuiltinModule("node:module");
const path = process.getBuiltinModule("node:path");

const memoryBytes = Math.min(
  process.constrainedMemory() || Number.POSITIVE_INFINITY,
  process.getBuiltinModule("node:os").totalmem(),
);

/** Flags of Node for a process that runs a member. A small container has no room for that much garbage. */
export const memberNodeFlags: readonly string[] =
  memoryBytes < 512 * 1024 * 1024
    ? ["--initial-old-space-size=64", "--max-semi-space-size=4"]
    : ["--initial-old-space-size=128", "--max-semi-space-size=16"];
/** Variables of its environment. */
export const memberEnvironment: Readonly<Record<string, string>> = { MALLOC_ARENA_MAX: "2" };

/** The variables for a member that this process starts. It shares this process's compile cache. */
export function childMemberEnvironment(): Readonly<Record<string, string>> {
  const folder = modules.getCompileCacheDir();
  // Node appends a folder for its version to the path.
  return {
    ...memberEnvironment,
    ...(folder === undefined ? {} : { NODE_COMPILE_CACHE: path.dirname(folder) }),
  };
}

/**
 * Re-executes this process with these settings. Returns if it already has them, if the user chose others, or if the platform
 * cannot replace a process. The member then uses more memory and has longer pauses.
 */
export function applyNodeSettings(): void {
  const { execArgv, execPath, argv, env, channel } = process;
  if (memberNodeFlags.every((flag) => execArgv.includes(flag))) return resetNodeFlags();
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

/** V8 has sized its heap by now. While a flag differs from its default, it rejects the precompiled code of Node's own modules. */
function resetNodeFlags(): void {
  const { setFlagsFromString } = process.getBuiltinModule("node:v8");
  for (const flag of memberNodeFlags) setFlagsFromString(flag.replace(/=.*/, "=0"));
}
