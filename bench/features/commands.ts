/**
 * The loads that start a process: the imports of the package, and the `quorate` command against one member.
 */

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type Client, connect, op } from "@quorate/client";
import { median } from "@quorate/foundation";
import { startCpuTimer } from "../etcd/cpu-time.ts";
import { callMany } from "./load.ts";
import { installPackage, runNode, type SingleMember, serve } from "./programs.ts";
import type { Sample } from "./report.ts";

/** One build as npm would install it in `folder`, with a member of it and a client of that. */
export type Installation = {
  readonly folder: string;
  readonly program: string;
  readonly member: SingleMember;
  readonly client: Client;
};

export type Measure = (installation: Installation, scale: number) => Promise<Omit<Sample, "title">>;

const ordersPrefix = "orders/";

/** `folder` must not exist. */
export async function install(
  checkout: string,
  folder: string,
  stack: AsyncDisposableStack,
): Promise<Installation> {
  const program = installPackage(checkout, folder);
  const member = stack.use(await serve(program, join(folder, "data")));
  const client = stack.use(await connect({ endpoints: [member.endpoint] }));
  await client.put("colour", "ochre");
  return { folder, program, member, client };
}

/** The median of three starts, after one that fills the caches. */
function start(expected: RegExp, argsOf: (installation: Installation) => string[]): Measure {
  return async (installation) => {
    const runs = Array.from({ length: 4 }, () => runNode(...argsOf(installation)));
    for (const { output } of runs) assert.match(output, expected);
    return {
      size: "a new process",
      cost: 1e6 * median(runs.slice(1).map(({ seconds }) => seconds)),
      unit: "µs",
      entries: null,
    };
  };
}

function importOf(specifier: string): Measure {
  return start(/^function$/, ({ folder }) => {
    const script = join(folder, "script.js");
    writeFileSync(script, `import { connect } from "${specifier}"; console.log(typeof connect);`);
    return [script];
  });
}

/** Writes the keys under `ordersPrefix`, and resolves to their number. */
async function fillOrders(client: Client, scale: number): Promise<number> {
  const batches = Math.ceil(120 * scale);
  await callMany(batches, 3, (batch) => {
    const puts = Array.from({ length: 100 }, (_, at) =>
      op.put(`${ordersPrefix}${batch}/${at}`, randomBytes(300).toString("base64")),
    );
    return client
      .txn()
      .do(...puts)
      .commit();
  });
  return 100 * batches;
}

/** The CPU time of a command and the member together. A call is one key. */
async function runOnKeys(
  { program, member, client }: Installation,
  keys: number,
  ...args: string[]
): ReturnType<Measure> {
  const { raftIndex } = await client.maintenance.status();
  const memberUs = startCpuTimer({ machines: [member.child] });
  const { seconds } = runNode(program, ...args, "--endpoints", member.endpoint);
  const cpuUs = 1e6 * seconds + memberUs();
  const entries = (await client.maintenance.status()).raftIndex - raftIndex;
  return {
    size: `${keys.toLocaleString("en")} keys of 400 bytes`,
    cost: cpuUs / keys,
    unit: "µs",
    entries: entries / keys,
  };
}

/** Runs a command that writes all keys to a file. */
function save(...words: string[]): Measure {
  return async (installation, scale) => {
    const file = join(installation.folder, words.join("-"));
    const keys = await fillOrders(installation.client, scale);
    const sample = await runOnKeys(installation, keys, ...words, file);
    assert(statSync(file).size > 300 * keys);
    return sample;
  };
}

/** Exports keys, deletes them, and imports them again. */
const importKeys: Measure = async (installation, scale) => {
  const { folder, program, member, client } = installation;
  const file = join(folder, "to-import");
  const keys = await fillOrders(client, scale);
  runNode(program, "export", file, "--endpoints", member.endpoint);
  await client.delete({ prefix: "" });
  const sample = await runOnKeys(installation, keys, "import", "--file", file);
  assert.equal(await client.count({ prefix: ordersPrefix }), keys);
  return sample;
};

/** By the title of their row. */
export const commandLoads: Readonly<Record<string, Measure>> = {
  '`import "quorate"`': importOf("quorate"),
  '`import "quorate/client"`': importOf("quorate/client"),
  "`quorate --help`": start(/Usage/, ({ program }) => [program, "--help"]),
  "`quorate get`": start(/ochre/, ({ program, member }) => [
    program,
    "get",
    "colour",
    "--endpoints",
    member.endpoint,
  ]),
  "`quorate snapshot save`, per key": save("snapshot", "save"),
  "`quorate export`, per key": save("export"),
  "`quorate import`, per key": importKeys,
};
