/**
 * Rules about the seams: in the packages that the simulator runs, time, randomness, disk and network come in from
 * outside, or a seed would not replay a run.
 */

import type { Finding } from "./finding.ts";
import { layers, seamModules, seamUses } from "./layering.ts";
import { placeOf, type Tree } from "./tree.ts";

/** A disk machine's own code writes real files, so no simulated disk can stand in for its directory. Time and network stay seams. */
const diskMachineFolder = "packages/machine-member/src/disk/";

/** The registry's health checks implement a seam, with Node's sockets unless they are given simulated ones. */
const probesFolder = "packages/registry-server/src/probes/";

/** Simulated packages use this folder of `foundation`, so it follows their rules. */
const bytesFolder = "packages/foundation/src/bytes/";

/** Findings about names and modules that bypass a seam. */
export function checkSeams(tree: Tree): Finding[] {
  const findings: Finding[] = [];
  for (const [file, facts] of tree.sources) {
    const { folder, area } = placeOf(file);
    if (folder === null || area !== "src" || file.startsWith(probesFolder)) continue;
    if (!layers.get(folder)?.isSeamed && !file.startsWith(bytesFolder)) continue;
    const add = (line: number, what: string, seam: string): void => {
      const message = `${what} bypasses the ${seam} seam.`;
      findings.push({
        file,
        line,
        rule: "seam",
        message,
        remedy: `accept a ${seam} as an argument and use it.`,
      });
    };
    for (const { specifier, line } of facts.imports) {
      if (file.startsWith(diskMachineFolder) && specifier === "node:fs/promises") continue;
      const seam = seamModules.get(specifier.replace(/^node:/, ""));
      if (seam !== undefined) add(line, `import of "${specifier}"`, seam);
    }
    for (const { text, line } of facts.uses) {
      const seam = seamUses.get(text) ?? seamUses.get(text.replace(/\..*/, ".*"));
      if (seam !== undefined) add(line, text, seam);
    }
  }
  return findings;
}
