/**
 * Measures continuous backup with members of the built package and an encrypted archive on SeaweedFS. `--quick` shortens every part,
 * and `--checkout` names a checkout that has a build.
 */

import { parseArgs } from "node:util";
import { noSeaweedFs, SeaweedFs } from "../../tests/support/seaweedfs.ts";
import { readNumber, readPath, UsageError } from "../command-line.ts";
import { describeMachine } from "../environment.ts";
import { quorateServer } from "../etcd/servers.ts";
import { measureCpu } from "./cpu.ts";
import { measureMemory } from "./memory.ts";
import { measureRequests } from "./requests.ts";
import { measureRestore } from "./restore.ts";

const parts = { cpu: measureCpu, memory: measureMemory, restore: measureRestore, requests: measureRequests };

const { values } = parseArgs({
  options: {
    only: { type: "string" },
    rounds: { type: "string" },
    quick: { type: "boolean", default: false },
    checkout: { type: "string" },
  },
});
const { only, quick: isQuick } = values;
if (only !== undefined && !Object.hasOwn(parts, only))
  throw new UsageError(`--only must be one of ${Object.keys(parts).join(", ")}, not "${only}"`);
const rounds = readNumber("--rounds", values.rounds ?? (isQuick ? "2" : "4"), 1);
if (noSeaweedFs) throw new UsageError(noSeaweedFs);

const quorate = await quorateServer(readPath(values.checkout));
console.log(describeMachine());
for (const [name, measure] of Object.entries(parts)) {
  if (only !== undefined && name !== only) continue;
  await using s3 = await SeaweedFs.start();
  await measure({ quorate, s3, rounds, isQuick });
}
