/**
 * Defines which lines count for line coverage, and classifies the lines of one file from V8's block counts.
 *
 * A line counts if a name, keyword or literal remains on it without types, comments, imports and re-exports. It is executed if the
 * first of these, not counting `export`, lies in a block that ran.
 */

/** The states of a line. Results of several processes are merged by taking the highest. */
export const LineState = { notCode: 0, missed: 1, loadedOnly: 2, executed: 3 } as const;

/** The state of each line, by the file's path under `packages`. */
export type LineCoverage = Map<string, Uint8Array>;

/** A block of a script, in characters, and how often it ran. Blocks nest, and the innermost one decides. */
export type Block = { readonly startOffset: number; readonly endOffset: number; readonly count: number };

/** `code` is the file's JavaScript, with blanks in place of its types. */
export function classifyLines(
  code: string,
  loading: readonly Block[],
  running: readonly Block[],
): Uint8Array {
  const loaded = executedCharacters(code.length, loading);
  const executed = executedCharacters(code.length, running);
  return Uint8Array.from(codeOffsets(code), (offset) => {
    if (offset === null) return LineState.notCode;
    if (executed[offset] === 1) return LineState.executed;
    return loaded[offset] === 1 ? LineState.loadedOnly : LineState.missed;
  });
}

/** Yields for each line the offset that represents it, or null if the line does not count. */
function* codeOffsets(code: string): Generator<number | null> {
  let start = 0;
  /** The text that ends the current comment or import. */
  let closer: string | null = null;
  for (const line of code.split("\n")) {
    if (/^\s*\/\*/.test(line)) closer ??= "*/";
    if (/^(?:import |export [{*])/.test(line)) closer ??= ";";
    const before = /^(?:export )?[^\w"'`/]*(?=[\w"'`]|\/[^*/])/.exec(line);
    yield closer !== null || before === null ? null : start + before[0].length;
    if (closer !== null && line.includes(closer)) closer = null;
    start += line.length + 1;
  }
}

function executedCharacters(length: number, blocks: readonly Block[]): Uint8Array {
  const flags = new Uint8Array(length);
  const sizeOf = ({ startOffset, endOffset }: Block): number => endOffset - startOffset;
  for (const block of blocks.toSorted((one, other) => sizeOf(other) - sizeOf(one)))
    flags.fill(block.count === 0 ? 0 : 1, block.startOffset, block.endOffset);
  return flags;
}

/** Adds the coverage of one process to a total. */
export function mergeCoverage(total: LineCoverage, part: LineCoverage): void {
  for (const [path, states] of part) {
    const known = total.get(path);
    total.set(
      path,
      states.map((state, line) => Math.max(state, known?.[line] ?? 0)),
    );
  }
}
