/**
 * The keys with which release 0.4 may have encrypted an archive. It took a file line by line, and an option as a whole.
 */

import { isSecretComment, secretLengthMin, secretLinesOf } from "@quorate/transport/secrets";

/** Both readings of the texts, which only decrypt. */
export function formerSecretsOf(texts: readonly string[]): readonly string[] {
  return [...texts.flatMap(earlierTextsOf), ...texts.flatMap(secretLinesOf)].filter(
    (text) => text.length >= secretLengthMin && !isSecretComment(text),
  );
}

/** A text, and what it was before a line was added at its end, or at its start; each with both kinds of line breaks. Release 0.4 kept the carriage returns of an option. */
function earlierTextsOf(text: string): readonly string[] {
  const breaks = [text.indexOf("\n"), text.lastIndexOf("\n")] as const;
  const shorter =
    breaks[0] === breaks[1] ? [] : [text.slice(0, breaks[1]).trim(), text.slice(breaks[0]).trim()];
  return [text, ...shorter].flatMap((one) =>
    ["\n", "\r\n"].map((ending) => one.replaceAll(/\r?\n/g, ending)).concat(one),
  );
}
