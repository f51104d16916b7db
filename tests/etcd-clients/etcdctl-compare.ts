/** Runs the script on one cluster, and normalises the output for comparison. */

import type { ProcessTestbed } from "@quorate/testkit/fixtures/processes";
import type { Printed } from "./etcdctl.ts";
import type { Scene, Step } from "./etcdctl-script.ts";

const triesMax = 3;

/** What a step printed, normalised. */
export type Record = { readonly title: string; readonly text: string };

/** Runs every step. */
export async function runScript(cluster: ProcessTestbed, script: readonly Step[]): Promise<Record[]> {
  const scene: Scene = { cluster, names: new Map() };
  const records: Record[] = [];
  for (const step of script) {
    const { code, stdout, stderr } = await runPatiently(step, scene);
    const found = step.capture?.pattern.exec(stdout)?.[1];
    if (step.capture !== undefined && found !== undefined) scene.names.set(step.capture.name, found);
    const raw = `${stdout}${errorText(stderr)}exit ${code}\n`;
    const named = nameThings(raw, scene);
    records.push({ title: step.title, text: step.normalise?.(named) ?? named });
  }
  return records;
}

/** Retries after a timeout, which only shows that the machine is slow. */
async function runPatiently(step: Step, scene: Scene): Promise<Printed> {
  for (let tries = 1; ; tries++) {
    const result = await step.run(scene);
    if (tries === triesMax || !result.stderr.includes("etcdserver: request timed out")) return result;
  }
}

/** The differences, by step. */
export function differences(
  one: readonly Record[],
  other: readonly Record[],
): { readonly title: string; readonly one: string; readonly other: string }[] {
  return one.flatMap(({ title, text }, position) => {
    const counterpart = other[position]?.text ?? "(missing)";
    return text === counterpart ? [] : [{ title, one: text, other: counterpart }];
  });
}

/** The client's timestamped JSON log lines duplicate its last line. */
function errorText(stderr: string): string {
  return stderr
    .split("\n")
    .filter((line) => !line.startsWith("{"))
    .join("\n");
}

function nameThings(text: string, { cluster, names }: Scene): string {
  let result = text;
  for (const member of cluster.machines) {
    result = result
      .replaceAll(member.clientUrl, `<client ${member.name}>`)
      .replaceAll(member.clientUrl.replace("http://", ""), `<client ${member.name}>`)
      .replaceAll(member.peerUrl, `<peer ${member.name}>`);
  }
  for (const [name, value] of names)
    result = result.replaceAll(new RegExp(`\\b${value}\\b`, "g"), `<${name}>`);
  // Decimal IDs go first: a short one would pass for hexadecimal.
  result = result.replaceAll(/"(cluster_id|member_id|ID|leader|lease)":\d+/g, '"$1":N');
  result = result.replaceAll(/("(ClusterID|MemberID|Lease)" : )\d+/g, "$1N");
  // The remaining hexadecimal IDs: members, clusters and leases.
  return result.replaceAll(/\b[0-9a-f]{10,16}\b/g, "<id>");
}
