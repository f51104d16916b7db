/**
 * HashiCorp's `consul` program, for the tests that compare with it or use it as a client.
 */

import { spawnSync } from "node:child_process";

/** The program that QUORATE_CONSUL names, or the one on PATH. */
export const consulProgram = process.env["QUORATE_CONSUL"] ?? "consul";

/** Its environment: no update check, and none of the user's addresses or tokens. */
export const consulEnv = { PATH: process.env["PATH"], CHECKPOINT_DISABLE: "1" };

/** The `skip` option of tests that need it. */
export const skipWithoutConsul =
  spawnSync(consulProgram, ["version"], { env: consulEnv }).status === 0
    ? false
    : "consul is not on PATH, and QUORATE_CONSUL does not name it";
