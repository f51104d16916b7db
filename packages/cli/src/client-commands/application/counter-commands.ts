/**
 * `counter raise`: lets an application's counters give IDs again after a restore or recovery.
 */

import { counterFloorKey } from "@quorate/coordination/key-layout";
import type { Command } from "commander";
import type { CommandContext } from "../command-context.ts";
import { defineCommand, defineGroup, rejectEmpty } from "../command-definition.ts";
import { badArguments } from "../command-failure.ts";
import type { CommandIo } from "../command-io.ts";
import { toggle } from "../flags.ts";
import { rejectOtherFormats } from "../output/simple-or-json.ts";
import { prefixFlags, prefixOf } from "./primitive-keys.ts";

const details = `After a restore or recovery that may have lost writes, a counter's next() fails until the counter is raised. Give a
number above every ID in use, and above the batches that running replicas still hold. Nothing is ever lowered.

With --missing, the number is the floor of every counter under the prefix that the restored data lack, including all that
are created later. Their IDs continue above it. Counters that the restored data have must each be raised by name.
So must those that an import has created or changed.`;

/** Adds the commands. */
export function addCounterCommands(program: Command, io: CommandIo): void {
  const group = defineGroup(program, io, "counter", "raise an application's counters after a restore");
  defineCommand(group, io, {
    name: "raise",
    usage: "[counter] <number>",
    summary: "let a counter's IDs continue above a number",
    details,
    examples: ["quorate counter raise order-ids 250000", "quorate counter raise --missing 10000"],
    flags: {
      ...prefixFlags,
      missing: toggle("raise all counters that the restored data lack, instead of one"),
    },
    isForApplications: true,
    async run({ args, flags }, context) {
      if (args.length !== (flags.missing ? 1 : 2))
        throw badArguments("give a counter's name and a number, or --missing and a number");
      rejectEmpty(args, "a counter's name and a number");
      const [name = "", text = ""] = flags.missing ? ["", ...args] : args;
      const to = parseCount(text);
      if (to === null)
        throw badArguments(`${text}: give a whole number from 0 to ${Number.MAX_SAFE_INTEGER}`);
      const { output } = context;
      rejectOtherFormats(output);
      const prefix = await prefixOf(flags, context);
      const value = await (flags.missing
        ? raiseFloor(context, prefix, to)
        : raiseOne(context, prefix, name, to));
      const subject = flags.missing ? `missing counters under ${prefix}` : `the counter "${name}"`;
      output.show({
        simple: () => output.line(`The IDs of ${subject} continue above ${value}`),
        json: () => ({ prefix, counter: flags.missing ? null : name, value }),
      });
    },
  });
}

async function raiseOne(context: CommandContext, prefix: string, name: string, to: number): Promise<number> {
  const { createClient } = await import("@quorate/client");
  const client = createClient({ ...(await context.connect()).clientOptions(), coordination: { prefix } });
  try {
    return await client.counter(name).raise(to);
  } finally {
    await client.close();
  }
}

/** Counters have begun at an earlier floor, so a later one is never lower. It is written even if it is equal, which makes it count for the latest restore. */
async function raiseFloor(context: CommandContext, prefix: string, to: number): Promise<number> {
  const { compare, op } = await import("@quorate/client");
  const { client } = await context.connect();
  const key = counterFloorKey(prefix);
  for (;;) {
    const former = await client.get(key);
    const floor = Math.max(to, parseCount(former?.text() ?? "") ?? 0);
    const unchanged = compare.modRevision(key).equals(former?.modRevision ?? 0);
    if (
      (
        await client
          .txn()
          .if(unchanged)
          .do(op.put(key, String(floor)))
          .commit()
      ).succeeded
    )
      return floor;
  }
}

function parseCount(text: string): number | null {
  return /^\d+$/.test(text) && Number.isSafeInteger(Number(text)) ? Number(text) : null;
}
