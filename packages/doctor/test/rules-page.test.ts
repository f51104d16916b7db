/**
 * docs/reference/doctor-rules.md lists exactly the rules in the source. `QUORATE_UPDATE=1` regenerates it.
 */

import assert from "node:assert/strict";
import { globSync, readFileSync } from "node:fs";
import { test } from "node:test";
import { assertFileHolds } from "@quorate/testkit";
import { catalogue } from "../src/problems/catalogue.ts";
import { ruleDescriptions } from "./rule-descriptions.ts";

const severityNames = { critical: "critical", warning: "warning", info: "note" };
const command = "npm test -- packages/doctor/test/rules-page.test.ts";

/** The severities of each rule: from the catalogue, and from each place that names a rule and then its `severity`. */
function rulesInSource(): ReadonlyMap<string, ReadonlySet<string>> {
  const found = new Map<string, Set<string>>();
  const add = (rule: string, severity: string): void => {
    found.set(rule, (found.get(rule) ?? new Set<string>()).add(severity));
  };
  const wordsIn = (code: string): string[] =>
    Array.from(code.matchAll(/(?<!=== )"([a-z-]+)"/g), ([, word = ""]) => word);
  for (const { rule, severity } of catalogue.values()) add(rule, severity);
  for (const file of globSync(`${import.meta.dirname}/../src/{findings,live}/*.ts`)) {
    const places = readFileSync(file, "utf8").matchAll(
      /(?:\brule: |makeFinding\(|nameFindings\(\s*history,\s*)([^,;\n]*"),(?=[\s\S]*?\bseverity: ([^,\n]+))/g,
    );
    for (const [, rules = "", severities = ""] of places)
      for (const rule of wordsIn(rules)) for (const severity of wordsIn(severities)) add(rule, severity);
  }
  return found;
}

function rulesPage(): string {
  const severities = rulesInSource();
  const severityOf = (rule: string): string =>
    Object.entries(severityNames)
      .flatMap(([severity, name]) => (severities.get(rule)?.has(severity) ? [name] : []))
      .join(" or ");
  const sections = Object.entries(ruleDescriptions).flatMap(([heading, rules]) => [
    ...[`## ${heading}`, "", "| code | severity | what it means | what to do |", "|---|---|---|---|"],
    ...Object.entries(rules).map(
      ([rule, [meaning, action]]) => `| \`${rule}\` | ${severityOf(rule)} | ${meaning} | ${action} |`,
    ),
    "",
  ]);
  return [
    "# The doctor's rules",
    "",
    `<!-- Generated from packages/doctor/src and packages/doctor/test/rule-descriptions.ts by: QUORATE_UPDATE=1 ${command} -->`,
    "",
    "Every finding of [`quorate doctor`](../doctor.md) and of the [dashboard](../dashboard.md) has one of these codes. The codes are stable, and appear as `rule` in `-w json`. A finding prints the exact steps for its case.",
    "",
    "A *note* is marked `NORMAL` in the report and `info` in JSON, and does not change the exit code. A problem that is over gets a lower severity than this page shows.",
    "",
    ...sections,
  ].join("\n");
}

test("every rule in the source is described, and no other", () => {
  assert.deepEqual(
    Object.values(ruleDescriptions).flatMap(Object.keys).sort(),
    [...rulesInSource().keys()].sort(),
    `correct rule-descriptions.ts, then run: QUORATE_UPDATE=1 ${command}`,
  );
});

test("the page of rules is up to date", () => {
  assertFileHolds(new URL("../../../docs/reference/doctor-rules.md", import.meta.url), rulesPage(), command);
});
