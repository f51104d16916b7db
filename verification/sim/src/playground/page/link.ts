/**
 * A moment of a run as a URL fragment, which is never sent to a server: `v` the version of the page, `run` the plan with its
 * seed and all user actions (JSON, deflated, base64url), `t` the time in microseconds, `h` the hash of the run up to then,
 * and `tour` the tour whose captions it shows, if any.
 */

import { checkRunnerNames } from "../../campaign/runner-names.ts";
import { checkerTitles, type Plan, parseScenarios, type Scenario } from "../../index.ts";

/** The contents of a link. */
export type Shared = {
  readonly version: string;
  readonly plan: Plan;
  readonly atUs: number;
  readonly hash: string;
  /** The tour's name. */
  readonly tour: string | null;
};

/** The largest scenario, in a file or in a link. */
export const scenarioBytesMax = 1_000_000;

export async function writeLink({ version, plan, atUs, hash, tour }: Shared): Promise<string> {
  const packed = await new Response(
    new Blob([JSON.stringify(plan)]).stream().pipeThrough(new CompressionStream("deflate")),
  ).arrayBuffer();
  const text = btoa(Array.from(new Uint8Array(packed), (byte) => String.fromCharCode(byte)).join(""));
  return `v=${version}&t=${Math.floor(atUs)}&h=${hash}${tour === null ? "" : `&tour=${tour}`}&run=${text.replaceAll("+", "-").replaceAll("/", "_").replaceAll("=", "")}`;
}

/** @throws Error that describes the problem */
export async function readLink(fields: URLSearchParams): Promise<Shared> {
  // The links of 0.7.0 and earlier do not say whether their plan was generated.
  const text = await unpack(fields.get("run") ?? "")
    .then((json) => JSON.stringify({ generated: true, ...(JSON.parse(json) as object) }))
    .catch((cause: unknown) => {
      throw new Error("This link is truncated or damaged. Copy the whole link and try again.", { cause });
    });
  return {
    plan: firstScenario(text).plan,
    version: fields.get("v") ?? "",
    atUs: Math.max(0, Number(fields.get("t")) || 0),
    hash: fields.get("h") ?? "",
    tour: fields.get("tour"),
  };
}

/** @throws Error */
export function firstScenario(text: string): Scenario {
  const [first] = parseScenarios(text);
  if (first === undefined || first.plan.workload.kind !== "kv")
    throw new Error(
      "This page plays only core runs of the key-value store. Use quorate sim --scenario FILE.",
    );
  checkRunnerNames(first, [...checkerTitles.keys(), "linearizability"], []);
  return first;
}

async function unpack(packed: string): Promise<string> {
  const bytes = Uint8Array.from(atob(packed.replaceAll("-", "+").replaceAll("_", "/")), (letter) =>
    letter.charCodeAt(0),
  );
  const reader = new Blob([bytes])
    .stream()
    .pipeThrough(new DecompressionStream("deflate"))
    .pipeThrough(new TextDecoderStream())
    .getReader();
  let text = "";
  for (let part = await reader.read(); !part.done; part = await reader.read()) {
    text += part.value;
    if (text.length > scenarioBytesMax) throw new RangeError("the data in the link are too long");
  }
  return text;
}
