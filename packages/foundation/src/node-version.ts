/**
 * The supported Node versions, as in `engines` of package.json. A member locks its data directory with `node:sqlite`
 * features that were added in 22.15 and 23.11. The command's launcher repeats this check, because it runs before any
 * import.
 */

/**
 * An error message if this is a release of Node that is too old; null if it is supported, or if this is not Node.
 * @param version such as `22.14.0`; default: the running one
 */
export function nodeVersionProblem(version: string | undefined = runningVersion()): string | null {
  if (version === undefined) return null;
  const [major = 0, minor = 0] = version.split(".").map(Number);
  if (major > 23 || (major === 23 && minor >= 11) || (major === 22 && minor >= 15)) return null;
  return `quorate needs Node ${major === 23 ? "23.11" : "22.15"} or newer; this is v${version}. Install it, or add the npm package "node" to your project.`;
}

function runningVersion(): string | undefined {
  return (globalThis as { process?: { versions?: { node?: string } } }).process?.versions?.node;
}
