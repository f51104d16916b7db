/**
 * The parts of the harness that need Node.
 */

export { freePort, freePorts } from "./free-ports.ts";
export { until } from "./until.ts";
