/**
 * The rule against regular expressions whose time grows faster than their input. One of them on a request's path lets a
 * client stall a member.
 */

import { analyse } from "scslre";
import type { Finding } from "./finding.ts";
import { placeOf, type Tree } from "./tree.ts";

const causes = {
  Self: "a quantifier can match the same text in several ways",
  Trade: "two quantifiers can match the same text",
  Move: "a failed match is tried again from each position of a long run",
} as const;

/** Findings about the regular expression literals of everything that is published. */
export function checkRegExps(tree: Tree): Finding[] {
  const findings: Finding[] = [];
  for (const [file, facts] of tree.sources) {
    if (placeOf(file).area !== "src") continue;
    for (const { text, line } of facts.regExps) {
      const end = text.lastIndexOf("/");
      const [report] = analyse({ source: text.slice(1, end), flags: text.slice(end + 1) }).reports;
      if (report === undefined) continue;
      findings.push({
        file,
        line,
        rule: "regexp",
        message: `${text} takes ${report.exponential ? "exponential" : "polynomial"} time on repeated ${report.character.literal.source}: ${causes[report.type]}.`,
        remedy: "anchor it, bound the quantifier, make neighbours disjoint, or use string methods.",
      });
    }
  }
  return findings;
}
