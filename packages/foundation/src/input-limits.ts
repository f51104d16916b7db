/**
 * The limits of what a user names or pipes in, as in "Files" of docs/limits.md, and the checks that precede a parser. A wrong file or an
 * endless pipe must fail before it fills the memory or the stack.
 */

const mebibyte = 1024 * 1024;

/** The most bytes of each kind of input. */
export const inputBytesMax = {
  /** Its parser needs several hundred times as much memory. */
  yaml: mebibyte / 4,
  /** Any other file that is read whole, and a line with a password or a command. */
  file: mebibyte,
  /** Holds a request of the default size, with every byte escaped. */
  script: 8 * mebibyte,
  revocationList: 16 * mebibyte,
  value: 64 * mebibyte,
  /** Holds the largest `value` in base64. */
  exportLine: 96 * mebibyte,
} as const;

/** Levels of lists and objects. */
export const nestingMax = 256;
/** A value can take twenty times the memory of its text. */
export const jsonValuesMax = 1_000_000;

/** An input is beyond a limit. The message continues a text that names the input, and never quotes the contents. */
export class InputLimitError extends Error {
  constructor(excess: string) {
    super(`${excess}; check that it is the right input, or make it smaller`);
    this.name = "InputLimitError";
  }
}

export function tooLarge(bytesMax: number, subject = "it"): InputLimitError {
  const size = bytesMax < mebibyte ? `${bytesMax / 1024} KiB` : `${bytesMax / mebibyte} MiB`;
  return new InputLimitError(`${subject} is larger than ${size}`);
}

export function tooDeep(): InputLimitError {
  return new InputLimitError(`it is nested more than ${nestingMax} levels deep`);
}

/** Checks the nesting and the number of values, and leaves the syntax to the parser. @throws InputLimitError */
export function checkJsonLimits(text: string): void {
  if (text.length <= nestingMax) return;
  const marks = /["[\]{},]/g;
  let [depth, values] = [0, 0];
  while (marks.test(text)) {
    const mark = text[marks.lastIndex - 1];
    if (mark === '"') marks.lastIndex = endOfString(text, marks.lastIndex);
    else if (mark === "]" || mark === "}") depth--;
    else if (mark !== "," && ++depth > nestingMax) throw tooDeep();
    else if (++values > jsonValuesMax) throw new InputLimitError(`it has more than ${jsonValuesMax} values`);
  }
}

/** The position after the closing quote. */
function endOfString(text: string, start: number): number {
  for (let at = text.indexOf('"', start); at >= 0; at = text.indexOf('"', at + 1)) {
    let backslashes = 0;
    while (text[at - 1 - backslashes] === "\\") backslashes++;
    if (backslashes % 2 === 0) return at + 1;
  }
  return text.length;
}

/** Returns a function that takes a stream's chunks in order, and throws InputLimitError once a line is too long without its ending. */
export function lineLimiter(lengthMax: number): (chunk: string) => void {
  let length = 0;
  return (chunk) => {
    for (const [at, part] of chunk.split(/[\r\n]/).entries()) {
      length = (at === 0 ? length : 0) + part.length;
      if (length > lengthMax) throw tooLarge(lengthMax, "a line");
    }
  };
}
