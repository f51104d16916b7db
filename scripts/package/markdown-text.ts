/**
 * Turns the text of a docstring into Markdown for a page in docs/reference.
 */

/** The text for one cell of a table. A path such as `docs/archive.md#the-bucket` becomes a link. */
export function toMarkdown(text: string): string {
  return text
    .replaceAll(/\{@link ([^}]+)\}/g, "`$1`")
    .replaceAll(
      /@throws (?:\{(\w+)\} )?/g,
      (_, error?: string) => `Throws ${error === undefined ? "" : `${error} `}`,
    )
    .replaceAll(/\bdocs\/([\w/-]+\.md)(#[\w-]+)?/g, "[$1](../$1$2)")
    .replaceAll("|", "\\|");
}
