/**
 * The parts of the harness that need Node.
 */

export { freePort, freePorts } from "./free-ports.ts";
export { assertFileHolds } from "./generated-file.ts";
export { scratch, type TestScope } from "./processes/cleanup.ts";
export { type Exit, isInstalled, Subprocess } from "./processes/subprocess.ts";
export { type Launch, SupervisedProcess } from "./processes/supervised-process.ts";
export { iterations, until } from "./until.ts";
