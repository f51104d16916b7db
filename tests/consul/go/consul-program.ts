/**
 * Stands in for the `consul` program in Consul's own tests, which allow it two seconds to start. It therefore only
 * forwards its arguments to the already loaded `agent-host.ts`, and exits as an agent does.
 */

import { readFileSync, writeFileSync } from "node:fs";
import { connect } from "node:net";

/** The environment variable that says where the host listens. */
export const hostVariable = "QUORATE_CONSUL_HOST";
/** How often to check that the parent still runs, because a failed test does not stop its agent. */
const parentMs = 500;

function runAgent(configFile: string): void {
  const host = connect(process.env[hostVariable] ?? "");
  host.write(`${JSON.stringify(JSON.parse(readFileSync(configFile, "utf8")))}\n`);
  host.resume();
  // The host has stopped the agent, or has reported why it could not start it.
  host.once("close", () => process.exit(0));
  host.once("error", () => process.exit(1));
  process.once("SIGINT", () => host.end());
  const parent = process.ppid;
  setInterval(() => {
    if (process.ppid !== parent) host.end();
  }, parentMs);
}

if (process.argv[1] === import.meta.filename) {
  const [command, , file = ""] = process.argv.slice(2);
  if (command === "version") writeFileSync(process.stdout.fd, '{"Version":"1.21.0"}\n');
  else runAgent(file);
}
