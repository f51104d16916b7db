/**
 * The entry point of the password thread. It runs one job at a time, in arrival order.
 *
 * It keeps the member's priority. A lower one would also yield to every other process, so logins would time out on a busy machine.
 */

import { parentPort } from "node:worker_threads";
import { errorMessage } from "@quorate/foundation";
import { type PasswordJob, type PasswordJobResult, runPasswordJob } from "./password-job.ts";

/** A message to the password thread. */
export type PasswordTask = { readonly id: number; readonly job: PasswordJob };

/** A message from the password thread. */
export type PasswordResponse =
  | { readonly id: number; readonly result: PasswordJobResult }
  | { readonly id: number; readonly error: string };

parentPort?.on("message", ({ id, job }: PasswordTask) => {
  let response: PasswordResponse;
  try {
    response = { id, result: runPasswordJob(job) };
  } catch (error) {
    response = { id, error: errorMessage(error) };
  }
  parentPort?.postMessage(response, []);
});
