/**
 * A request without a response may take effect at any later time, even after the operator has undone it.
 */

import type { Round } from "../../run/round.ts";
import type { OperatorSession } from "../operator-session.ts";

/** The actions that must be repeated when the faults have ended, by the kind of change that they undo. */
export type LateEffects = Map<"isolation" | "alarm", (session: OperatorSession) => Promise<boolean>>;

export function lateEffectsOf(round: Round): LateEffects {
  return round.remember(`late effects ${round.number}`, (): LateEffects => new Map());
}
