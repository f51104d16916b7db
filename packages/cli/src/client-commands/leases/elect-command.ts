/**
 * `elect`: takes part in an election, or watches one.
 */

import { readReplica } from "@quorate/coordination/key-layout";
import {
  type KeyValue,
  kvService,
  RangeRequest,
  RangeResponse,
  SortOrder,
  SortTarget,
} from "@quorate/etcd-api";
import type { Twin } from "@quorate/etcd-client/twin";
import type { Command } from "commander";
import { prefixFlags } from "../application/primitive-keys.ts";
import type { CommandContext } from "../command-context.ts";
import { defineCommand } from "../command-definition.ts";
import { badArguments, CommandFailure, clientExitCode } from "../command-failure.ts";
import { type CommandIo, interruptSignal, untilOver } from "../command-io.ts";
import { toggle } from "../flags.ts";
import { bytesOf, prefixRange } from "../keys/key-range.ts";
import { showRange } from "../keys/kv-output.ts";
import { acquire, contenders, isDenied, lostError, twinFor } from "./contention.ts";

/** Leadership passes on this long after this process dies; the same as in etcdctl. */
const ttlSeconds = 60;

const details = `With a proposal, waits to be elected, prints the key and the proposal, and remains the leader until
interrupted. With --listen, prints the current leader's key and proposal, and again whenever they change.

The election is shared with etcdctl elect and an application's campaign(). If an application already has a singleton
of that name, the command fails. A singleton that starts later waits for the command.`;

/** Adds the command. */
export function addElectCommand(program: Command, io: CommandIo): void {
  defineCommand(program, io, {
    name: "elect",
    usage: "<election-name> [proposal]",
    summary: "take part in a leader election, or observe one",
    details,
    examples: ["quorate elect primary 10.0.0.1:5432", "quorate elect primary --listen"],
    flags: { listen: toggle("only observe the election", { short: "l" }), ...prefixFlags },
    bytes: { from: 0 },
    async run({ args, flags }, context) {
      const [name, proposal] = args;
      if (name === undefined || args.length > 2) {
        throw badArguments("elect takes one election name argument and an optional proposal argument");
      }
      if (flags.listen && proposal !== undefined) throw badArguments("proposal given but -l is set");
      if (!flags.listen && proposal === undefined) throw badArguments("no proposal argument but -l not set");
      const interrupt = interruptSignal(context.io);
      try {
        const twin = await twinFor("singleton", name, flags, context);
        if (twin !== null) await rejectSingleton(context, name, twin, flags.listen);
        if (proposal === undefined) await listen(context, name, interrupt.signal);
        else await campaign(context, name, proposal, twin, interrupt.signal);
      } finally {
        interrupt.dispose();
      }
    },
  });
}

/** Behind a singleton, a candidate would wait while observers already take it for the leader, and an observer would see nobody. */
async function rejectSingleton(
  context: CommandContext,
  name: string,
  { prefix }: Twin,
  isObserver: boolean,
): Promise<void> {
  const { client } = await context.connect();
  const { keyValues } = await client.range({ prefix }).catch((error: unknown) => {
    // An observer needs no such permission, and a campaign reports its lack.
    if (isDenied(error)) return { keyValues: [] };
    throw error;
  });
  if (keyValues.every((key) => readReplica(key) === contenders.singleton.replica)) return;
  if (isObserver && (await client.leader(bytesOf(name))) !== null) return;
  throw new CommandFailure(
    clientExitCode.badArguments,
    `${JSON.stringify(name)} can mean an election or the application's singleton of that name`,
    {
      details: ["To see who runs the singleton, use quorate holders. For an election, choose another name."],
    },
  );
}

async function campaign(
  context: CommandContext,
  name: string,
  proposal: string,
  twin: Twin | null,
  interrupted: AbortSignal,
): Promise<void> {
  const { client, call } = await context.connect();
  await using leadership = await acquire(
    (options) => client.campaign(bytesOf(name), bytesOf(proposal), options),
    { ttlSeconds, signal: interrupted },
    twin,
  );
  const response = await call(kvService.methods.range, RangeRequest.create({ key: leadership.key }));
  showRange(context.output, response);
  await untilOver(leadership.signal, interrupted);
  if (!interrupted.aborted) throw lostError("leadership", leadership.signal);
}

async function listen(context: CommandContext, name: string, interrupted: AbortSignal): Promise<void> {
  const { client, call } = await context.connect();
  const request = RangeRequest.create({
    ...prefixRange(bytesOf(`${name}/`)),
    sortOrder: SortOrder.ASCEND,
    sortTarget: SortTarget.CREATE,
    limit: 1,
  });
  let shown: KeyValue | undefined;
  for await (const leader of client.observe(bytesOf(name), { signal: interrupted })) {
    if (leader === null) continue;
    // The client reports that the leader changed; the full response, with its header, is printed.
    const response = await call(kvService.methods.range, request);
    const [kv] = response.kvs;
    if (kv === undefined || (shown !== undefined && kv.modRevision === shown.modRevision)) continue;
    shown = kv;
    showRange(context.output, RangeResponse.create({ header: response.header, kvs: response.kvs }));
  }
}
