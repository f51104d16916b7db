/**
 * `member isolate|reinstate` and `step-down`: take a member out of service or transfer leadership, after safety checks.
 */

import { shellWord } from "@quorate/foundation";
import {
  nameOf,
  planIsolation,
  planStepDown,
  setMemberStatus,
  stepDown,
} from "@quorate/operations/operator-requests";
import type { Command } from "commander";
import type { CommandContext } from "../command-context.ts";
import { defineCommand, rejectExtraArguments } from "../command-definition.ts";
import { badArguments, CommandFailure, clientExitCode } from "../command-failure.ts";
import type { CommandIo } from "../command-io.ts";
import { text, toggle } from "../flags.ts";

/** Adds `isolate` and `reinstate` to `member`. */
export function addIsolationCommands(group: Command, io: CommandIo): void {
  defineCommand(group, io, {
    name: "isolate",
    usage: "<memberID|name>",
    summary: "stop a member from serving requests and voting until it is reinstated",
    details: `Use this for a member that misbehaves or needs investigation. The member keeps its data and its membership,
and stays isolated across restarts. A leader transfers leadership first. The request is rejected if the other members
would have no quorum.`,
    examples: ["quorate member isolate n3", "quorate member isolate 8e9e05c52164694d --force"],
    flags: {
      force: toggle("isolate the member even if that stops writes"),
      "dry-run": toggle("only check whether the other members would have a quorum; exit code 8 if not"),
    },
    async run({ args, flags }, context) {
      const member = memberOf(args, "isolate");
      if (flags["dry-run"]) await showIsolationPlan(context, member);
      else await setStatus(context, member, { status: "isolated", force: flags.force });
    },
  });
  defineCommand(group, io, {
    name: "reinstate",
    usage: "<memberID|name>",
    summary: "return an isolated member to service",
    details: "Any member accepts this request, including the isolated one.",
    examples: ["quorate member reinstate n3"],
    flags: {},
    async run({ args }, context) {
      await setStatus(context, memberOf(args, "reinstate"), { status: "active" });
    },
  });
}

async function showIsolationPlan(context: CommandContext, member: string): Promise<void> {
  const node = await planIsolation(context.cluster, member);
  const { id, name, reasons } = node;
  const { output } = context;
  const could = reasons.length === 0 ? "could" : "could not";
  output.show({
    simple() {
      output.line(`The other members ${could} keep a quorum without ${nameOf(node)}`);
      for (const reason of reasons) output.line(`  - ${reason}`);
    },
    json: () => ({ id, name, reasons }),
    table: () => ({ headings: ["ID", "Name", "Failed Checks"], rows: [[id, name, reasons.join("; ")]] }),
  });
  if (reasons.length > 0) throw new CommandFailure(clientExitCode.wrong, "");
}

async function setStatus(
  context: CommandContext,
  member: string,
  body: { readonly status: "isolated" | "active"; readonly force?: boolean },
): Promise<void> {
  const node = await setMemberStatus(context.cluster, member, body);
  const { id, name, status } = node;
  const { output } = context;
  output.show({
    simple() {
      if (status === "active") output.line(`Member ${nameOf(node)} is reinstated`);
      else
        output.line(
          `Member ${nameOf(node)} is isolated; to undo this: quorate member reinstate ${/^[^-]/.test(name) ? shellWord(name) : id}`,
        );
    },
    json: () => ({ id, name, status }),
    table: () => ({ headings: ["ID", "Name", "Status"], rows: [[id, name, status]] }),
  });
}

/** Adds `step-down`. */
export function addStepDownCommand(program: Command, io: CommandIo): void {
  defineCommand(program, io, {
    name: "step-down",
    usage: "",
    summary: "transfer leadership to another member, after safety checks",
    details: `Any member accepts this request. It is rejected, with all reasons listed, while a member does not respond or
the successor's log is behind. --force skips these checks.`,
    examples: ["quorate step-down", "quorate step-down --to n2", "quorate step-down --dry-run"],
    flags: {
      to: text("member", "ID or name of the new leader (default: the member with the most complete log)", {
        isNeverEmpty: true,
      }),
      force: toggle("transfer leadership even if the checks fail"),
      "dry-run": toggle("only show the successor and the results of the checks; exit code 8 if one fails"),
    },
    async run({ args, flags }, context) {
      rejectExtraArguments(args, 0, "step-down takes no arguments; name the successor with --to");
      const { output } = context;
      const { to, force } = flags;
      if (flags["dry-run"]) {
        const plan = await planStepDown(context.cluster, to);
        const successor = plan.to === null ? "no member" : nameOf(plan.to);
        output.show({
          simple() {
            output.line(`${nameOf(plan.leader)} is the leader; ${successor} would take over`);
            for (const reason of plan.reasons) output.line(`  - ${reason}`);
            if (plan.reasons.length === 0) output.line("All checks passed");
          },
          json: () => plan,
          table: () => ({
            headings: ["Leader", "Successor", "Failed Checks"],
            rows: [[nameOf(plan.leader), successor, plan.reasons.join("; ")]],
          }),
        });
        if (plan.reasons.length > 0) throw new CommandFailure(clientExitCode.wrong, "");
        return;
      }
      const { leader } = await stepDown(context.cluster, to, force);
      output.show({
        simple: () => output.line(`${nameOf(leader)} is now the leader`),
        json: () => ({ leader }),
        table: () => ({ headings: ["ID", "Name"], rows: [[leader.id, leader.name]] }),
      });
    },
  });
}

function memberOf(args: readonly string[], command: string): string {
  const [member] = args;
  if (member === undefined || member === "")
    throw badArguments(`member ${command} needs a member's ID or name, as 'quorate member list' prints them`);
  rejectExtraArguments(args, 1, `member ${command} takes one member`);
  return member;
}
