/**
 * The supported Node versions, as in `engines` of package.json. The command's launcher repeats this check, because it runs before any
 * import.
 */

const majorMin = 26;

/**
 * An error message if this is a release of Node that is too old; null if it is supported, or if this is not Node.
 * @param version such as `24.21.0`; default: the running one
 */
export function nodeVersionProblem(version: string | undefined = runningVersion()): string | null {
  if (version === undefined || Number.parseInt(version, 10) >= majorMin) return null;
  return `quorate needs Node ${majorMin} or newer; this is v${version}.`;
}

function runningVersion(): string | undefined {
  return (globalThis as { process?: { versions?: { node?: string } } }).process?.versions?.node;
}
