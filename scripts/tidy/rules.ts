/**
 * All rules of the tree.
 */

import { checkCircles, checkPackageCycles } from "./circle-rule.ts";
import { checkContent, checkLinks, checkLockfile } from "./content-rules.ts";
import { checkDeadFiles } from "./dead-file-rule.ts";
import { type Finding, sortFindings } from "./finding.ts";
import { checkFolderCycles } from "./folder-cycle-rule.ts";
import { checkImports, checkManifests } from "./import-rules.ts";
import { checkRegExps } from "./regexp-rule.ts";
import { checkSeams } from "./seam-rules.ts";
import { checkConstructs, checkNames } from "./style-rules.ts";
import type { Tree } from "./tree.ts";

/** Everything that the tree breaks, in reading order. */
export function checkTree(tree: Tree): Finding[] {
  return sortFindings([
    ...checkImports(tree),
    ...checkManifests(tree),
    ...checkCircles(tree),
    ...checkPackageCycles(tree),
    ...checkFolderCycles(tree),
    ...checkSeams(tree),
    ...checkDeadFiles(tree),
    ...checkNames(tree),
    ...checkConstructs(tree),
    ...checkRegExps(tree),
    ...checkContent(tree),
    ...checkLinks(tree),
    ...checkLockfile(tree),
  ]);
}
