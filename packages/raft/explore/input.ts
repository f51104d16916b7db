/**
 * What can happen to one member in one step, and its text in a script.
 */

import { type Message, messageName, type NodeId } from "../src/index.ts";

export type Input =
  | { readonly kind: "receive"; readonly message: Message }
  /** The oldest write becomes durable. */
  | { readonly kind: "sync" }
  /** The apply thread does its oldest work. */
  | { readonly kind: "apply" }
  /** The member loses all that it has not synced, and starts again. */
  | { readonly kind: "crash" }
  | { readonly kind: "campaign" | "propose" | "heartbeat" | "compact" }
  /** `floor` is the highest index that is committed anywhere. */
  | { readonly kind: "read"; readonly floor: number }
  | { readonly kind: "transfer" | "fail-snapshot"; readonly peer: NodeId }
  /** A joint change that leaves one voter. The old voters without it are a majority too, so the joint phase is needed. */
  | { readonly kind: "change"; readonly voter: NodeId };

/** Equal texts mean equal inputs, except that a read's floor follows from the steps before it. */
export function describeInput(input: Input): string {
  if ("message" in input) return `receive ${describeMessage(input.message)}`;
  if ("peer" in input) return `${input.kind} ${input.peer}`;
  return "voter" in input ? `change ${input.voter}` : input.kind;
}

/** The type, and the fields that are set. An entry is written `term/index`, followed by its data. */
export function describeMessage(message: Message): string {
  const { type, entries, snapshot } = message;
  let text: string = messageName(type);
  for (const name in message) {
    const value = message[name as keyof Message];
    if (name !== "type" && typeof value !== "object" && value) text += ` ${name}=${value}`;
  }
  for (const { term, index, data } of entries) text += ` entry=${term}/${index}:${data.toHex()}`;
  return snapshot === null ? text : `${text} snapshot=${snapshot.metadata.term}/${snapshot.metadata.index}`;
}
