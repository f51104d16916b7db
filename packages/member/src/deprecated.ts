/**
 * Former names of this package's exports, kept for programs that use them.
 */

import { nextIteration } from "./clock.ts";
import { randomIncarnation } from "./cluster/bootstrap.ts";
import { definiteError, indeterminateError } from "./member-error.ts";
import type { SendTraceNote } from "./tracer.ts";

/** @deprecated Use {@link definiteError}. */
export const definitely = definiteError;

/** @deprecated Use {@link indeterminateError}. */
export const perhaps = indeterminateError;

/** @deprecated Use {@link randomIncarnation}. */
export const drawBirth = randomIncarnation;

/** @deprecated Use {@link SendTraceNote}. */
export type Tell = SendTraceNote;

/** @deprecated Use {@link nextIteration}. */
export const ownTurn = nextIteration;
