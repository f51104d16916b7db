/**
 * The verdict under a finished run.
 */

import { h, type View } from "@quorate/dashboard/dom";
import type { Decision } from "../../campaign/final-verdict.ts";
import { checkerTitles, describeVerdict } from "../../index.ts";

const textLengthMax = 600;

export function verdictView({ verdict, problem, finding }: Decision): View {
  const failure = (title: string, text: string): View =>
    h("p", { class: "violation" }, h("b", {}, `${title} `), text.slice(0, textLengthMax));
  if (finding === null || finding.kind === "pass")
    return problem === null
      ? h("p", {}, "The run has finished, and every invariant held.")
      : failure("The scenario failed:", problem);
  const title = ("invariant" in finding ? checkerTitles.get(finding.invariant) : undefined) ?? finding.kind;
  if (verdict.kind === "pass")
    return h(
      "p",
      {},
      `The scenario passed, because it expects this: ${describeVerdict(finding).slice(0, textLengthMax)}`,
    );
  return failure(`Violated: ${title}.`, problem ?? "");
}
