/**
 * The core's data in the words of the scripts: configurations, membership changes, entries, messages, Readys and refusals.
 */

import { CommandError, Fault, parseNumber } from "@quorate/testkit/transcript";
import {
  appendThread,
  applyThread,
  type ConfChange,
  type ConfChangeSingle,
  ConfChangeTransition,
  ConfChangeType,
  type ConfChangeV2,
  type ConfState,
  decodeConfChange,
  decodeConfChangeV2,
  type Entry,
  EntryType,
  type HardState,
  isSingleChange,
  type Message,
  MessageType,
  messageName,
  type NodeId,
  none,
  type Outcome,
  ProgressState,
  type ProgressView,
  type ReadState,
  type Ready,
  type RefusalCode,
  Role,
  type Snapshot,
} from "../src/index.ts";

/** An id as log lines and addresses show it: hexadecimal. */
export function renderId(id: NodeId): string {
  return id.toString(16);
}

/** A list as Go prints it: `[1 2 3]`. */
function renderList(values: readonly (number | string)[]): string {
  return `[${values.join(" ")}]`;
}

/** A set of members, by rising id: `(1 2 3)`. */
function renderMembers(ids: readonly NodeId[]): string {
  return `(${ids.toSorted((one, other) => one - other).join(" ")})`;
}

/** A configuration: `voters=(1 2)&&(3) learners=(4) learners_next=(3) autoleave`. */
export function renderConfig(config: ConfState): string {
  let text = `voters=${renderMembers(config.voters)}`;
  if (config.votersOutgoing.length > 0) text += `&&${renderMembers(config.votersOutgoing)}`;
  if (config.learners.length > 0) text += ` learners=${renderMembers(config.learners)}`;
  if (config.learnersNext.length > 0) text += ` learners_next=${renderMembers(config.learnersNext)}`;
  return config.autoLeave ? `${text} autoleave` : text;
}

/** A configuration as snapshots show it: every field, lists in the order given. */
function renderConfState(state: ConfState): string {
  return [
    `Voters:${renderList(state.voters)}`,
    `VotersOutgoing:${renderList(state.votersOutgoing)}`,
    `Learners:${renderList(state.learners)}`,
    `LearnersNext:${renderList(state.learnersNext)}`,
    `AutoLeave:${state.autoLeave}`,
  ].join(" ");
}

const progressStateNames = new Map<ProgressState, string>([
  [ProgressState.probe, "StateProbe"],
  [ProgressState.replicate, "StateReplicate"],
  [ProgressState.snapshot, "StateSnapshot"],
]);

/** One follower's progress: `StateReplicate match=5 next=6 …`. */
export function renderProgress(progress: ProgressView): string {
  let text = `${progressStateNames.get(progress.state)} match=${progress.match} next=${progress.next}`;
  if (progress.isLearner) text += " learner";
  if (progress.isPaused) text += " paused";
  if (progress.pendingSnapshot > 0) text += ` pendingSnap=${progress.pendingSnapshot}`;
  if (!progress.recentActive) text += " inactive";
  if (progress.inflightCount > 0) {
    text += ` inflight=${progress.inflightCount}${progress.inflightFull ? "[full]" : ""}`;
  }
  return text;
}

/** Every follower's progress, one per line, by rising id. */
export function renderProgressMap(progress: ReadonlyMap<NodeId, ProgressView>): string {
  const rows = [...progress].sort(([one], [other]) => one - other);
  return rows.map(([id, view]) => `${id}: ${renderProgress(view)}\n`).join("");
}

const roleNames = new Map<Role, string>([
  [Role.follower, "StateFollower"],
  [Role.preCandidate, "StatePreCandidate"],
  [Role.candidate, "StateCandidate"],
  [Role.leader, "StateLeader"],
]);

/** A role: `StateFollower` and so on. */
export function renderRole(role: Role): string {
  return roleNames.get(role) ?? `State(${role})`;
}

// --- membership changes: `v1 l2 r3 u4` in scripts, protobuf's text form in log lines

const letters = new Map<string, ConfChangeType>([
  ["v", ConfChangeType.addNode],
  ["l", ConfChangeType.addLearnerNode],
  ["r", ConfChangeType.removeNode],
  ["u", ConfChangeType.updateNode],
]);

const typeLetters = new Map([...letters].map(([letter, type]) => [type, letter]));

const typeNames = new Map<ConfChangeType, string>([
  [ConfChangeType.addNode, "ConfChangeAddNode"],
  [ConfChangeType.removeNode, "ConfChangeRemoveNode"],
  [ConfChangeType.updateNode, "ConfChangeUpdateNode"],
  [ConfChangeType.addLearnerNode, "ConfChangeAddLearnerNode"],
]);

const transitionNames = new Map<ConfChangeTransition, string>([
  [ConfChangeTransition.auto, "ConfChangeTransitionAuto"],
  [ConfChangeTransition.jointImplicit, "ConfChangeTransitionJointImplicit"],
  [ConfChangeTransition.jointExplicit, "ConfChangeTransitionJointExplicit"],
]);

/**
 * Reads `v1 l2 …`: make a voter, make a learner, remove (r), update (u).
 * @throws CommandError in the scripts' words for a token that is none.
 */
export function parseChanges(text: string): ConfChangeSingle[] {
  const trimmed = text.trim();
  if (trimmed === "") return [];
  return trimmed.split(" ").map((token) => {
    if (token.length < 2) throw new CommandError(`unknown token ${token}`);
    const type = letters.get(token.slice(0, 1));
    if (type === undefined) throw new CommandError(`unknown input: ${token}`);
    const digits = token.slice(1);
    if (!/^\d+$/.test(digits)) {
      throw new CommandError(
        `strconv.ParseUint: parsing ${goQuote(new TextEncoder().encode(digits))}: invalid syntax`,
      );
    }
    return { type, nodeId: parseNumber(digits, "a member's id") };
  });
}

/** Writes changes as `v1 l2 …`. */
export function renderChanges(changes: readonly ConfChangeSingle[]): string {
  return changes.map((change) => `${typeLetters.get(change.type) ?? "unknown"}${change.nodeId}`).join(" ");
}

/** A change in protobuf's text form. */
export function renderProtoText(change: ConfChange | ConfChangeV2): string {
  const fields = isSingleChange(change)
    ? singleFields(change)
    : [
        `transition:${transitionNames.get(change.transition) ?? change.transition}`,
        ...change.changes.map((single) => `changes:{${singleFields(single).join(" ")}}`),
      ];
  if (change.context.length > 0) fields.push(`context:${goQuote(change.context)}`);
  return fields.join(" ");
}

function singleFields(change: ConfChangeSingle): string[] {
  return [`type:${typeNames.get(change.type) ?? change.type}`, `node_id:${change.nodeId}`];
}

// --- entries, snapshots and messages

const entryTypeNames = new Map<EntryType, string>([
  [EntryType.normal, "EntryNormal"],
  [EntryType.confChange, "EntryConfChange"],
  [EntryType.confChangeV2, "EntryConfChangeV2"],
]);

/** An entry: `term/index Type payload`; a membership change that changes nobody has no payload. */
function renderEntry(entry: Entry): string {
  const payload = renderPayload(entry);
  const head = `${entry.term}/${entry.index} ${entryTypeNames.get(entry.type) ?? entry.type}`;
  return payload === "" ? head : `${head} ${payload}`;
}

function renderPayload(entry: Entry): string {
  switch (entry.type) {
    case EntryType.normal:
      return goQuote(entry.data);
    case EntryType.confChange:
      return renderChanges([decodeConfChange(entry.data)]);
    case EntryType.confChangeV2:
      return renderChanges(decodeConfChangeV2(entry.data).changes);
  }
}

/** Entries, one per line. */
export function renderEntries(entries: readonly Entry[]): string {
  return entries.map((entry) => `${renderEntry(entry)}\n`).join("");
}

/** A snapshot's metadata. */
function renderSnapshot(snapshot: Snapshot): string {
  const { index, term, confState } = snapshot.metadata;
  return `Index:${index} Term:${term} ConfState:${renderConfState(confState)}`;
}

/** A message, over several lines if it carries several entries, a snapshot or responses. Without a last newline. */
export function renderMessage(message: Message, indent = ""): string {
  const address = `${renderTarget(message.from)}->${renderTarget(message.to)}`;
  let text = `${indent}${address} ${messageName(message.type)} Term:${message.term}`;
  text += ` Log:${message.logTerm}/${message.index}`;
  if (message.reject) text += ` Rejected (Hint: ${message.rejectHint})`;
  // etcd's vote requests carry no commit index.
  const isVoteRequest = message.type === MessageType.MsgVote || message.type === MessageType.MsgPreVote;
  if (message.commit !== 0 && !isVoteRequest) text += ` Commit:${message.commit}`;
  if (message.vote !== none) text += ` Vote:${message.vote}`;
  const [first] = message.entries;
  if (first !== undefined && message.entries.length === 1) {
    text += ` Entries:[${renderEntry(first)}]`;
  } else if (message.entries.length > 1) {
    const rows = message.entries.map((entry) => `\n${indent}  ${renderEntry(entry)}`);
    text += ` Entries:[${rows.join("")}\n${indent}]`;
  }
  if (message.snapshot !== null && message.snapshot.metadata.index > 0) {
    text += `\n${indent}  Snapshot: ${renderSnapshot(message.snapshot)}`;
  }
  if (message.responses.length > 0) {
    const rows = message.responses.map((response) => `\n${renderMessage(response, `${indent}  `)}`);
    text += ` Responses:[${rows.join("")}\n${indent}]`;
  }
  return text;
}

function renderTarget(id: NodeId): string {
  if (id === none) return "None";
  if (id === appendThread) return "AppendThread";
  if (id === applyThread) return "ApplyThread";
  return renderId(id);
}

// --- Readys

/** Describes a Ready, each line ended; an empty one is a phrase without a newline. */
export function renderReady(ready: Ready): string {
  let text = "";
  if (ready.softState !== null)
    text += `Lead:${ready.softState.lead} State:${renderRole(ready.softState.role)}\n`;
  if (ready.hardState !== null && !isEmpty(ready.hardState)) text += `${renderHardState(ready.hardState)}\n`;
  if (ready.readStates.length > 0)
    text += `ReadStates ${renderList(ready.readStates.map(renderReadState))}\n`;
  if (ready.entries.length > 0) text += `Entries:\n${renderEntries(ready.entries)}`;
  if (ready.snapshot !== null) text += `Snapshot ${renderSnapshot(ready.snapshot)}\n`;
  if (ready.committedEntries.length > 0)
    text += `CommittedEntries:\n${renderEntries(ready.committedEntries)}`;
  if (ready.messages.length > 0) {
    text += `Messages:\n${ready.messages.map((message) => `${renderMessage(message)}\n`).join("")}`;
  }
  return text === "" ? "<empty Ready>" : `Ready MustSync=${ready.mustSync}:\n${text}`;
}

function isEmpty(state: HardState): boolean {
  return state.term === 0 && state.vote === none && state.commit === 0;
}

function renderHardState(state: HardState): string {
  const vote = state.vote === none ? "" : ` Vote:${state.vote}`;
  return `HardState Term:${state.term}${vote} Commit:${state.commit}`;
}

/** Scripts show a request's context byte by byte; ours is one number. */
function renderReadState(state: ReadState): string {
  return `{${state.index} [${state.requestId}]}`;
}

// --- refused inputs

/**
 * What a refusal adds to a directive's output; null if nothing: the scripts' implementation takes some inputs
 * without a word that this core refuses with a reason.
 */
export function refusalText(code: RefusalCode): string | null {
  switch (code) {
    case "local-message":
      return "raft: cannot step raft local message";
    case "unknown-peer":
      return "raft: cannot step as peer not found";
    case "conf-change-pending":
    case "conf-change-joint":
    case "conf-change-not-joint":
    case "transfer-invalid":
    case "lease-reads":
      return null;
    default:
      return "raft proposal dropped";
  }
}

/** The same for a delivered message: only proposals can be dropped, other refusals of the role are silent. */
export function stepErrorText(type: MessageType, outcome: Outcome): string | null {
  if (outcome.ok) return null;
  const isAboutSender = outcome.code === "local-message" || outcome.code === "unknown-peer";
  return isAboutSender || type === MessageType.MsgProp ? refusalText(outcome.code) : null;
}

/** A core that failed must not pass for one that merely refused. @throws Fault with the core's own words. */
export function checkAlive(outcome: Outcome): void {
  if (!outcome.ok && outcome.code === "storage") throw new Fault(`the core failed: ${outcome.message}`);
}

// --- bytes, quoted as Go does (the `%q` verb)

const shortEscapes = new Map([
  [0x07, "\\a"],
  [0x08, "\\b"],
  [0x09, "\\t"],
  [0x0a, "\\n"],
  [0x0b, "\\v"],
  [0x0c, "\\f"],
  [0x0d, "\\r"],
  [0x22, '\\"'],
  [0x5c, "\\\\"],
]);

/** Letters, marks, numbers, punctuation, symbols and the plain space: what Go counts as printable. */
const printable = /^[\p{L}\p{M}\p{N}\p{P}\p{S} ]$/u;

const strict = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

/** Quotes bytes. What is no valid UTF-8 is shown byte by byte as `\xNN`. */
export function goQuote(bytes: Uint8Array): string {
  let quoted = '"';
  for (let position = 0; position < bytes.length;) {
    const length = characterLength(bytes, position);
    if (length === 0) {
      quoted += `\\x${hex(bytes[position] as number, 2)}`;
      position++;
    } else {
      quoted += quoteCharacter(strict.decode(bytes.subarray(position, position + length)));
      position += length;
    }
  }
  return `${quoted}"`;
}

/** Bytes of the UTF-8 character at `position`; 0 if there is no valid one. */
function characterLength(bytes: Uint8Array, position: number): number {
  const first = bytes[position] as number;
  if (first < 0x80) return 1;
  const length = first >= 0xf0 ? 4 : first >= 0xe0 ? 3 : first >= 0xc2 ? 2 : 0;
  if (length === 0 || position + length > bytes.length) return 0;
  try {
    strict.decode(bytes.subarray(position, position + length));
    return length;
  } catch {
    return 0; // a fatal decoder has no other way to say "invalid"
  }
}

function quoteCharacter(character: string): string {
  const code = character.codePointAt(0) as number;
  const short = shortEscapes.get(code);
  if (short !== undefined) return short;
  if (printable.test(character)) return character;
  if (code < 0x20 || code === 0x7f) return `\\x${hex(code, 2)}`;
  return code < 0x10000 ? `\\u${hex(code, 4)}` : `\\U${hex(code, 8)}`;
}

function hex(value: number, digits: number): string {
  return value.toString(16).padStart(digits, "0");
}
