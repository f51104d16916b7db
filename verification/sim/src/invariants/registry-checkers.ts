/**
 * The invariants of the service registry. A browser bundle has `no-registry.ts` in place of this module.
 */

import type { MakeChecker } from "./checker.ts";
import { makeG3, makeG4, makeG5, makeG6, makeG11, makeG12 } from "./registry-health.ts";
import { makeG16 } from "./registry-hosts.ts";
import { makeG18, makeG19 } from "./registry-incarnations.ts";
import { makeG13, makeG14, makeG15 } from "./registry-operations.ts";
import { makeG1, makeG2, makeG7, makeG8, makeG10 } from "./registry-records.ts";
import { makeG9, makeG17, makeG20 } from "./registry-roles.ts";

/** The registry's guarantees to instances and to their callers. */
export const registryCheckers: readonly MakeChecker[] = [
  ...[makeG1, makeG2, makeG3, makeG4, makeG5, makeG6],
  ...[makeG7, makeG8, makeG9, makeG10, makeG11, makeG12],
  ...[makeG13, makeG14, makeG15, makeG16, makeG17, makeG18, makeG19, makeG20],
];
