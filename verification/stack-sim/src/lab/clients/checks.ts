/**
 * The checks that run after the faults have ended, using only what clients can observe. They carry the IDs of the
 * simulator's invariants.
 */

import { createHash } from "node:crypto";
import { type Client, ClientError } from "@quorate/client";
import {
  checkHistory,
  historyPage,
  type Model,
  type Operation,
  type RegisterOutput,
  type RunVerdict,
  registerModel,
} from "@quorate/sim";
import type { LiveMember } from "../members/live-member.ts";
import { type Acknowledged, type Input, pause } from "./workload.ts";

type CheckedMember = Pick<LiveMember, "name" | "client">;

const model: Model<number | null, Input, RegisterOutput> = { ...registerModel, part: ({ key }) => key };
const readsAtOnce = 50;

/** V3: waits until a write succeeds at every member. Returns null, or the member that did not respond and the error. */
export async function awaitResponses(
  members: readonly LiveMember[],
  prefix: string,
  limitMs: number,
  signal: AbortSignal,
): Promise<string | null> {
  const untilMs = performance.now() + limitMs;
  for (const member of members) {
    for (;;) {
      try {
        await member.client.put(`${prefix}probe`, member.name, { timeoutMs: 1000, signal });
        break;
      } catch (error) {
        if (!(error instanceof ClientError)) throw error;
        const crashed = members.find(({ crash }) => crash !== null);
        if (crashed !== undefined) return `${crashed.name} exited with ${crashed.crash}`;
        const isForbidden = error.code === "unauthenticated" || error.code === "permission-denied";
        if (isForbidden || signal.aborted || performance.now() > untilMs)
          return `no response from ${member.name}: ${error.message}`;
        await pause(50, signal);
      }
    }
  }
  return null;
}

/** S12: checks that every acknowledged write exists at its revision, unless compacted. Describes any loss. @throws ClientError */
export async function findLost(client: Client, writes: readonly Acknowledged[]): Promise<string | null> {
  const isKept = async ({ key, value, revision }: Acknowledged): Promise<boolean> => {
    try {
      return (await client.get(key, { revision }))?.text() === `${value}`;
    } catch (error) {
      if (error instanceof ClientError && (error.code === "compacted" || error.code === "future-revision"))
        return error.code === "compacted";
      throw error;
    }
  };
  const kept: boolean[] = [];
  while (kept.length < writes.length)
    kept.push(...(await Promise.all(writes.slice(kept.length, kept.length + readsAtOnce).map(isKept))));
  const lost = writes.filter((_, place) => kept[place] === false);
  const [first] = lost;
  return first === undefined
    ? null
    : `${lost.length} of ${writes.length} acknowledged writes were lost; the first had revision ${first.revision}, at ${(first.atMs / 1000).toFixed(3)} s`;
}

/** For S5: a SHA-256 of the lab's keys at one revision, as each member holds them itself; by name. @throws ClientError */
export async function digestsOf(
  members: readonly CheckedMember[],
  prefix: string,
): Promise<ReadonlyMap<string, string>> {
  const digests = new Map<string, string>();
  let revision = 0;
  for (const { name, client } of members) {
    // After a linearizable read, the member has applied all earlier writes.
    const present = await client.range({ prefix }, { countOnly: true });
    revision ||= present.revision;
    const hash = createHash("sha256");
    if (present.revision >= revision)
      for (const row of await client.getAll(prefix, { revision, serializable: true }))
        hash.update(
          JSON.stringify([row.keyText(), row.text(), row.createRevision, row.modRevision, row.version]),
        );
    digests.set(name, hash.digest("hex"));
  }
  return digests;
}

/** Checks that a history is linearizable. If it is not, also returns a page that shows the violation. */
export function judgeHistory(
  name: string,
  history: readonly Operation<Input, RegisterOutput>[],
): { readonly verdict: RunVerdict; readonly page: string | null } {
  const report = checkHistory(model, history, { stepsMax: 20_000_000 });
  if (report.verdict === "ok") return { verdict: { kind: "pass" }, page: null };
  if (report.verdict === "unknown")
    return {
      verdict: {
        kind: "unknown",
        text: `the history of ${report.part} is too expensive to check; use more keys or fewer clients`,
      },
      page: null,
    };
  const culprit = history[report.positions[report.evidence.culprit] ?? -1];
  const text = `no linearization explains ${culprit === undefined ? "the responses" : model.describe(culprit.input, culprit.output)} of ${report.part}`;
  const atUs = (culprit?.calledAt ?? 0) * 1000;
  return {
    verdict: { kind: "violation", invariant: "linearizability", node: "", atUs, text },
    page: historyPage(name, model, history, report),
  };
}
