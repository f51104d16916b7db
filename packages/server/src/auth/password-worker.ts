/**
 * The entry point of the password thread. It runs one job at a time, in arrival order.
 */

import { constants, setPriority } from "node:os";
import { parentPort } from "node:worker_threads";
import { errorMessage } from "@quorate/foundation";
import { type PasswordJob, type PasswordJobResult, runPasswordJob } from "./password-job.ts";

/** A message to the password thread. */
export type PasswordTask = { readonly id: number; readonly job: PasswordJob };

/** A message from the password thread. */
export type PasswordResponse =
  | { readonly id: number; readonly result: PasswordJobResult }
  | { readonly id: number; readonly error: string };

yieldToTheMember();

/** Lowers this thread's priority below the member's. Only Linux has per-thread priorities. */
function yieldToTheMember(): void {
  if (process.platform !== "linux") return;
  try {
    setPriority(constants.priority.PRIORITY_BELOW_NORMAL);
  } catch {
    // A sandbox may forbid it; logins work all the same.
  }
}

parentPort?.on("message", ({ id, job }: PasswordTask) => {
  let response: PasswordResponse;
  try {
    response = { id, result: runPasswordJob(job) };
  } catch (error) {
    response = { id, error: errorMessage(error) };
  }
  parentPort?.postMessage(response, []);
});
