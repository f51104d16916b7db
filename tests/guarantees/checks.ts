/** The tests that check each row of docs/guarantees.md. */

import { deployChecks } from "./deploy-checks.ts";
import { majorityChecks } from "./majority-checks.ts";
import { primitiveChecks } from "./primitive-checks.ts";

/** By a row's first cell: the titles of its tests, by their file. A bug runs them in this order, so the fastest come first. */
export type Checks = Readonly<Record<string, Readonly<Record<string, readonly string[]>>>>;

export const checks: Checks = { ...primitiveChecks, ...deployChecks, ...majorityChecks };
