/**
 * Scripts: a sequence of steps as text. The first line gives the start, and each other line a member and its input. `#` begins a comment.
 *
 * ```
 * start hasLeader preVote
 * 2 campaign
 * 3 receive MsgPreVote to=3 from=2 term=3 logTerm=2 index=2 commit=2 rejectHint=2
 * ```
 */

import type { Message, NodeId } from "../src/index.ts";
import { describeInput, type Input } from "./input.ts";
import { Member, memberIds, type Settings } from "./member.ts";
import { findViolation, highestCommit } from "./properties.ts";

/** How a group begins. With `hasLeader`, member 1 leads term 2, and all have committed its first entry. */
export type Start = Settings & { readonly hasLeader: boolean };

/** One input of one member. */
export type Step = { readonly id: NodeId; readonly input: Input };

/** How a script went. */
export type ScriptResult = {
  /** The first property that did not hold, or null. */
  readonly violation: string | null;
  /** The lines that could not happen, such as the arrival of a message that nobody has sent. They were passed over. */
  readonly impossible: readonly string[];
};

const startFlags = ["hasLeader", "preVote", "hasSmallAppends", "hasOneFaulty"] as const;

/** The steps that lead to a start. Their messages do not arrive again. */
export function stepsTo(start: Start): readonly Step[] {
  const members = memberIds.map((id) => new Member(id, start));
  const steps: Step[] = [];
  const perform = (id: NodeId, input: Input): void => {
    const member = members[id - 1] as Member;
    steps.push({ id, input });
    for (const message of member.perform(input)) network.push(message);
    if (member.inputs.some(({ kind }) => kind === "sync")) perform(id, { kind: "sync" });
  };
  const network: Message[] = [];
  if (start.hasLeader) perform(1, { kind: "campaign" });
  for (const message of network) perform(message.to, { kind: "receive", message });
  return steps;
}

/** Runs a script on the real core, and checks all properties after each step. @throws Error if its first line is not a start */
export function runScript(text: string): ScriptResult {
  const [first = "", ...lines] = text.split("\n").flatMap((line) => line.split("#")[0]?.trim() || []);
  const [word, ...flags] = first.split(" ");
  if (word !== "start" || flags.some((flag) => !startFlags.some((known) => known === flag)))
    throw new Error(`a script begins with "start" and any of ${startFlags.join(", ")}, not with "${first}"`);
  const start = Object.fromEntries(startFlags.map((flag) => [flag, flags.includes(flag)])) as Start;
  const members = memberIds.map((id) => new Member(id, start));
  const perform = ({ id, input }: Step): Message[] => (members[id - 1] as Member).perform(input);
  for (const step of stepsTo(start)) perform(step);
  const arrivals: Step[] = [];
  const impossible: string[] = [];
  for (const line of lines) {
    const own = members.flatMap(({ inputs }, at) => inputs.map((input) => ({ id: at + 1, input })));
    const step = [...own, ...arrivals].find((possible) => describeStep(possible) === line);
    if (step === undefined) {
      impossible.push(line);
      continue;
    }
    const floor = highestCommit(members.map(({ facts }) => facts));
    for (const message of perform(
      step.input.kind === "read" ? { ...step, input: { kind: "read", floor } } : step,
    ))
      arrivals.push({ id: message.to, input: { kind: "receive", message } });
    const violation = findViolation(members.map(({ facts }) => facts));
    if (violation !== null) return { violation, impossible };
  }
  return { violation: null, impossible };
}

/** Writes failing steps as a script, without those that the failure does not need. */
export function writeScript(start: Start, steps: readonly Step[]): string {
  const first = ["start", ...startFlags.filter((flag) => start[flag])].join(" ");
  let lines = [first, ...steps.map(describeStep)];
  for (let at = lines.length - 1; at > 0; at--) {
    const shorter = lines.toSpliced(at, 1);
    const { violation, impossible } = runScript(shorter.join("\n"));
    if (violation !== null && impossible.length === 0) lines = shorter;
  }
  return `${lines.join("\n")}\n`;
}

function describeStep({ id, input }: Step): string {
  return `${id} ${describeInput(input)}`;
}
