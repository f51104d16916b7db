/**
 * `compaction`, `defrag`, `alarm list|disarm`, `move-leader`.
 */

import {
  type AlarmMember,
  AlarmResponse,
  AlarmType,
  CompactionRequest,
  DefragmentRequest,
  kvService,
  MoveLeaderRequest,
  maintenanceService,
  StatusRequest,
} from "@quorate/etcd-api";
import type { RpcClient } from "@quorate/operations";
import { disarmAlarms, listAlarms } from "@quorate/operations/alarms";
import type { Command } from "commander";
import { defineCommand, defineGroup, rejectExtraArguments } from "../command-definition.ts";
import { badArguments, CommandFailure, clientExitCode, messageOf } from "../command-failure.ts";
import type { CommandIo } from "../command-io.ts";
import { toggle } from "../flags.ts";
import { parseMemberId } from "../identifiers.ts";
import { hex } from "../output/go-text.ts";
import { printHeaderFields } from "../output/header-output.ts";
import type { Output } from "../output/output.ts";
import { queryEach, selectEndpoints } from "./endpoint-selection.ts";

const service = maintenanceService.methods;
/** Defragmenting may take as long as it needs to write everything once more. */
const defragTimeoutMs = 600_000;

/** Adds the commands. */
export function addMaintenanceCommands(program: Command, io: CommandIo): void {
  addCompaction(program, io);
  addDefrag(program, io);
  const alarm = defineGroup(program, io, "alarm", "list and disarm alarms");
  addAlarm(alarm, io, "list", "list active alarms", listAlarms);
  addAlarm(alarm, io, "disarm", "disarm all alarms and list them", disarmAll);
  addMoveLeader(program, io);
}

function addCompaction(program: Command, io: CommandIo): void {
  defineCommand(program, io, {
    name: "compaction",
    usage: "<revision>",
    summary: "compact the history before a revision",
    details: "Earlier revisions can no longer be read or watched.",
    examples: ["quorate compaction 1234", "quorate compaction --physical 1234"],
    flags: { physical: toggle("wait until the compacted revisions are physically removed") },
    async run({ args, flags }, { output, connect, settings }) {
      const [text] = args;
      if (text === undefined || args.length > 1) throw badArguments("compaction command needs 1 argument");
      const revision = /^[+-]?[0-9]+$/.test(text) ? Number(text) : Number.NaN;
      if (!Number.isSafeInteger(revision)) {
        throw new CommandFailure(clientExitCode.failure, `bad revision "${text}", expecting a whole number`);
      }
      const connection = await connect();
      const request = CompactionRequest.create({ revision, physical: flags.physical });
      const timeoutMs = flags.physical
        ? Math.max(settings.commandTimeoutMs, defragTimeoutMs)
        : settings.commandTimeoutMs;
      await connection.call(kvService.methods.compact, request, { timeoutMs });
      output.line(`compacted revision ${revision}`);
    },
  });
}

function addDefrag(program: Command, io: CommandIo): void {
  defineCommand(program, io, {
    name: "defrag",
    usage: "",
    summary: "defragment members' databases to free disk space",
    details: "Defragments one member at a time. A member may respond slowly while it is being defragmented.",
    examples: ["quorate defrag --cluster"],
    flags: { cluster: toggle("use all members, at their advertised client URLs") },
    async run({ args, flags }, context) {
      rejectExtraArguments(args, 0, "defrag takes no arguments; name endpoints with --endpoints");
      let hasFailed = false;
      for (const endpoint of await selectEndpoints(context, flags.cluster)) {
        const [result] = await queryEach(context, [endpoint], async (connection) => {
          await connection.client.ready();
          return connection.call(service.defragment, DefragmentRequest.create(), {
            timeoutMs: defragTimeoutMs,
          });
        });
        if (result?.error === null) context.output.line(`Finished defragmenting etcd member[${endpoint}]`);
        else {
          hasFailed = true;
          const why = messageOf(result?.error);
          context.io.stderr.write(`Failed to defragment etcd member[${endpoint}] (${why})\n`);
        }
      }
      if (hasFailed) throw new CommandFailure(clientExitCode.failure, "");
    },
  });
}

/** Resolves with the alarms that were disarmed. */
async function disarmAll(client: RpcClient): Promise<AlarmResponse> {
  const { header, alarms, remaining } = await disarmAlarms(client);
  if (remaining.length === 0) return { header, alarms };
  throw new CommandFailure(
    clientExitCode.failure,
    `raised again immediately: ${remaining.map((alarm) => alarmText(alarm).trim()).join(", ")}; fix the cause first, which 'quorate doctor --cluster' reports`,
  );
}

function addAlarm(
  group: Command,
  io: CommandIo,
  name: string,
  summary: string,
  request: (client: RpcClient) => Promise<AlarmResponse>,
): void {
  defineCommand(group, io, {
    name,
    usage: "",
    summary,
    examples: [`quorate alarm ${name}`],
    flags: {},
    async run({ args }, { output, connect }) {
      if (args.length > 0)
        throw badArguments(`alarm ${name} command accepts no arguments; leave out "${args[0]}"`);
      showAlarms(output, await request({ rpc: (await connect()).call }));
    },
  });
}

function showAlarms(output: Output, response: AlarmResponse): void {
  output.showMessage(AlarmResponse, response, {
    simple() {
      for (const alarm of response.alarms) output.line(alarmText(alarm));
    },
    fields() {
      printHeaderFields(output, response.header);
      for (const { memberID, alarm } of response.alarms) {
        output.field("MemberID", memberID);
        output.field("AlarmType", alarm);
        output.line("");
      }
    },
  });
}

/** Formats an alarm in protobuf's text format, including the trailing space. */
function alarmText({ memberID, alarm }: AlarmMember): string {
  const name = Object.entries(AlarmType).find(([, number]) => number === alarm)?.[0] ?? String(alarm);
  return `${memberID === 0n ? "" : `memberID:${memberID} `}${alarm === AlarmType.NONE ? "" : `alarm:${name} `}`;
}

function addMoveLeader(program: Command, io: CommandIo): void {
  defineCommand(program, io, {
    name: "move-leader",
    usage: "<transferee-member-id>",
    summary: "transfer leadership to another member",
    details: "The leader must be among the endpoints.",
    examples: ["quorate move-leader 8e9e05c52164694d --endpoints a:2379,b:2379,c:2379"],
    flags: {},
    async run({ args }, context) {
      const [text] = args;
      if (text === undefined || args.length > 1) throw badArguments("move-leader command needs 1 argument");
      const target = parseMemberId(text);
      const { endpoints } = context.settings;
      const statuses = await queryEach(context, endpoints, (connection) =>
        connection.call(service.status, StatusRequest.create()),
      );
      const found = statuses.find(({ value }) => {
        const memberId = value?.header?.memberId;
        return memberId !== undefined && memberId === value?.leader;
      });
      if (found?.value === undefined || found.value === null) {
        const silent = statuses.flatMap(({ error }) => (error === null ? [] : [messageOf(error)]));
        if (silent.length === endpoints.length)
          throw new CommandFailure(clientExitCode.failure, silent.join("; "));
        if (statuses.every(({ value }) => (value?.leader ?? 0n) === 0n))
          throw new CommandFailure(
            clientExitCode.failure,
            "there is no leader; the cluster needs a majority of its members",
          );
        throw badArguments(`no leader endpoint given at [${endpoints.join(" ")}]; name it with --endpoints`);
      }
      const connection = await context.connectTo([found.endpoint]);
      await connection.call(service.moveLeader, MoveLeaderRequest.create({ targetID: target }));
      context.output.line(`Leadership transferred from ${hex(found.value.leader)} to ${hex(target)}`);
    },
  });
}
