/**
 * A limit on the CPU time of a synchronous function whose cost the caller of a request controls.
 *
 * Linear matching is not enough: `re2js` needs 0.4 s to compile `a{1000}` written 140 times, and has no way to count or
 * interrupt its work. The `timeout` of `node:vm` interrupts any JavaScript.
 */

import { type Context, createContext, Script } from "node:vm";

let sandbox: { readonly script: Script; readonly context: Context } | null = null;

/**
 * Returns the result of `work`, or null if it needs more than about `limitMs` of CPU time. `work` may be stopped anywhere,
 * without its `finally` blocks, and may run again: it must have no side effects.
 */
export function withinCpuLimit<Result extends object>(limitMs: number, work: () => Result): Result | null {
  sandbox ??= { script: new Script("work()"), context: createContext({ work: null }) };
  const { script, context } = sandbox;
  context["work"] = work;
  try {
    // The timeout counts wall time. A process that was descheduled meanwhile tries again.
    for (let timeout = Math.ceil(limitMs); ; timeout *= 2) {
      const before = process.cpuUsage();
      try {
        return script.runInContext(context, { timeout, displayErrors: false }) as Result;
      } catch (error) {
        if ((error as NodeJS.ErrnoException).code !== "ERR_SCRIPT_EXECUTION_TIMEOUT") throw error;
      }
      const { user, system } = process.cpuUsage(before);
      if ((user + system) / 1000 >= 0.8 * limitMs) return null;
    }
  } finally {
    context["work"] = null;
  }
}
