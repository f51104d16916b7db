/**
 * Finds and replaces the inline links of a Markdown document.
 */

/** A fenced block or a code span, which are skipped, or the target of a link or image. */
const linkPattern = /^ *(`{3,}).*?^ *\1$|(`+)[^`\n][^\n]*?\2|\]\(([^)\s]+)\)/gms;

/** Replaces the target of each link and image outside code. */
export function replaceLinks(markdown: string, replace: (target: string) => string): string {
  return markdown.replaceAll(linkPattern, (match, _fence, _ticks, target: string | undefined) =>
    target === undefined ? match : `](${replace(target)})`,
  );
}

/** The text and target of each link in one line. */
export function linksIn(line: string): { readonly text: string; readonly target: string }[] {
  return [...line.matchAll(/\[([^\]]+)\]\(([^)\s]+)\)/g)].map(([, text = "", target = ""]) => ({
    text,
    target,
  }));
}

/** The first heading, without code marks; null if there is none. */
export function titleOf(markdown: string): string | null {
  return /^# (.+)$/m.exec(markdown)?.[1]?.replaceAll("`", "") ?? null;
}

/** Whether a link leads to another site, or to a place on the same page. */
export function isExternalOrAnchor(target: string): boolean {
  return /^(?:[a-z]+:|#)/.test(target);
}
