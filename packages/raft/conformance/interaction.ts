/**
 * Interaction scripts: the commands that set up, look at or prod single nodes, and those that move work between them.
 */

import {
  CommandError,
  type Directive,
  Fault,
  needBoolean,
  needKey,
  needValue,
  pairs,
  parseBoolean,
  parseNumber,
  plainIds,
} from "@quorate/testkit/transcript";
import {
  type ConfChange,
  ConfChangeTransition,
  type ConfChangeV2,
  MessageType,
  makeMessage,
  type NodeId,
  noData,
  type Outcome,
  unlimited,
} from "../src/index.ts";
import { Cluster, electionTicks, heartbeatTicks, latest, type Node, type NodeSettings } from "./cluster.ts";
import { logLevels, Output } from "./output.ts";
import {
  checkAlive,
  parseChanges,
  renderEntries,
  renderMessage,
  renderProgressMap,
  renderRole,
  stepErrorText,
} from "./text.ts";

/** The nodes and the buffer for what commands have to say. */
type Stage = { readonly cluster: Cluster; readonly output: Output };

/** Carries out a directive; what it has to say goes to the stage's output. */
type Command = (stage: Stage, directive: Directive) => void;

/** Sets the level from which on logs are shown. @throws CommandError for a name that is none. */
function setLogLevel(output: Output, name: string): void {
  const level = logLevels.find((known) => known === name.toUpperCase());
  if (level === undefined) throw new CommandError(`log levels must be either of [${logLevels.join(" ")}]`);
  output.level = level;
}

/** More rounds than any script needs: a core that never comes to rest must not hang the harness. */
const roundsMax = 10_000;

const commands = new Map<string, Command>([
  ["_breakpoint", () => {}],
  ["add-nodes", addNodes],
  ["campaign", (stage, directive) => report(MessageType.MsgHup, firstNode(stage, directive).raft.campaign())],
  ["compact", compact],
  ["forget-leader", (stage, directive) => checkAlive(firstNode(stage, directive).raft.forgetLeader())],
  ["log-level", (stage, directive) => setLogLevel(stage.output, needKey(directive, 0, "a level"))],
  ["propose", propose],
  ["propose-conf-change", proposeConfChange],
  ["raft-log", (stage, directive) => describeLog(stage, firstNode(stage, directive))],
  ["raft-state", describeStates],
  ["report-unreachable", reportUnreachable],
  ["send-snapshot", sendSnapshot],
  ["set-randomized-election-timeout", setElectionTimeout],
  ["status", describeStatus],
  ["tick-election", (stage, directive) => tick(firstNode(stage, directive), electionTicks)],
  ["tick-heartbeat", (stage, directive) => tick(firstNode(stage, directive), heartbeatTicks)],
  ["transfer-leadership", transferLeadership],
  // These move work along, one step or until nothing is left.
  ["deliver-msgs", deliverMessages],
  [
    "process-append-thread",
    eachNode("processing append thread", (stage, node) => stage.cluster.processAppendThread(node)),
  ],
  [
    "process-apply-thread",
    eachNode("processing apply thread", (stage, node) => stage.cluster.processApplyThread(node)),
  ],
  ["process-ready", eachNode("handling Ready", (stage, node) => stage.cluster.processReady(node))],
  ["stabilize", stabilize],
]);

/** The commands of interaction scripts. */
export const interactionCommands: ReadonlySet<string> = new Set(commands.keys());

/** Starts an interaction script: gives the function that carries out one directive after another. */
export function startInteraction(): (directive: Directive) => string {
  const output = new Output();
  const stage: Stage = { cluster: new Cluster(output), output };
  return (directive) => {
    const command = commands.get(directive.command);
    if (command === undefined) {
      const known = [...interactionCommands].sort().join(", ");
      throw new Fault(`unknown command ${directive.command}; interaction scripts have ${known}`);
    }
    output.take();
    try {
      command(stage, directive);
    } catch (error) {
      if (!(error instanceof CommandError)) throw error;
      // Silence does not hide a refusal.
      if (output.quiet) return error.message;
      output.write(error.message);
    }
    const text = output.take();
    return text === "" ? "ok" : text;
  };
}

/** The node that the first argument names. */
function firstNode(stage: Stage, directive: Directive): Node {
  return stage.cluster.node(parseNumber(needKey(directive, 0, "a node"), "a node"));
}

function report(type: MessageType, outcome: Outcome): void {
  checkAlive(outcome);
  const text = stepErrorText(type, outcome);
  if (text !== null) throw new CommandError(text);
}

// --- setting up

function addNodes(stage: Stage, directive: Directive): void {
  const count = parseNumber(needKey(directive, 0, "the number of nodes"), "the number of nodes");
  const settings: { -readonly [Key in keyof NodeSettings]: NodeSettings[Key] } = {};
  const voters: NodeId[] = [];
  const learners: NodeId[] = [];
  let index = 0;
  let data = noData;
  for (const [key, value] of pairs(directive.args.slice(1))) {
    switch (key) {
      case "voters":
        voters.push(parseNumber(value, "a voter"));
        break;
      case "learners":
        learners.push(parseNumber(value, "a learner"));
        break;
      case "index":
        index = parseNumber(value, key);
        settings.applied = index;
        break;
      case "content":
        data = new TextEncoder().encode(value);
        break;
      default:
        applySetting(settings, key, value);
    }
  }
  const isBootstrapped = voters.length > 0 || learners.length > 0 || index > 0 || data.length > 0;
  const confState = { voters, votersOutgoing: [], learners, learnersNext: [], autoLeave: false };
  const bootstrap = isBootstrapped ? { metadata: { index, term: 1, confState }, data } : null;
  stage.cluster.addNodes(count, settings, bootstrap);
}

function applySetting(
  settings: { -readonly [Key in keyof NodeSettings]: NodeSettings[Key] },
  key: string,
  value: string,
): void {
  switch (key) {
    case "inflight":
      settings.inflightMessagesMax = parseNumber(value, key);
      break;
    case "async-storage-writes":
      settings.asyncStorageWrites = needBoolean(value, key);
      break;
    case "prevote":
      settings.preVote = needBoolean(value, key);
      break;
    case "checkquorum":
      settings.checkQuorum = needBoolean(value, key);
      break;
    case "max-committed-size-per-ready":
      // Zero means "as a message", and messages are not limited here.
      settings.applyBytesMax = parseNumber(value, key) || unlimited;
      break;
    case "disable-conf-change-validation":
      settings.disableConfChangeValidation = needBoolean(value, key);
      break;
    case "step-down-on-removal":
      settings.stepDownOnRemoval = needBoolean(value, key);
      break;
    case "read-only":
      if (value !== "safe" && value !== "lease-based") {
        throw new CommandError(`invalid read-only option ${JSON.stringify(value)}`);
      }
      settings.readMode = value === "safe" ? "safe" : "lease";
      break;
    default:
      throw new Fault(`add-nodes has no setting ${key}`);
  }
}

// --- prodding

function compact(stage: Stage, directive: Directive): void {
  const node = firstNode(stage, directive);
  if (!node.disk.compact(parseNumber(needKey(directive, 1, "an index"), "an index"))) {
    throw new CommandError("requested index is unavailable due to compaction");
  }
  describeLog(stage, node);
}

function propose(stage: Stage, directive: Directive): void {
  const node = firstNode(stage, directive);
  if (directive.args.length !== 2 || directive.args[1]?.values.length !== 0) {
    throw new Fault("propose takes a node and one word");
  }
  const data = new TextEncoder().encode(needKey(directive, 1, "a word"));
  report(MessageType.MsgProp, node.raft.propose(data));
}

const transitions = new Map<string, ConfChangeTransition>([
  ["auto", ConfChangeTransition.auto],
  ["implicit", ConfChangeTransition.jointImplicit],
  ["explicit", ConfChangeTransition.jointExplicit],
]);

function proposeConfChange(stage: Stage, directive: Directive): void {
  const node = firstNode(stage, directive);
  let isV1 = false;
  let transition: ConfChangeTransition = ConfChangeTransition.auto;
  for (const [key, value] of pairs(directive.args.slice(1))) {
    if (key === "v1") {
      const parsed = parseBoolean(value);
      if (parsed === null) {
        throw new CommandError(`strconv.ParseBool: parsing ${JSON.stringify(value)}: invalid syntax`);
      }
      isV1 = parsed;
    } else if (key === "transition") {
      const parsed = transitions.get(value);
      if (parsed === undefined) throw new CommandError(`unknown transition ${value}`);
      transition = parsed;
    } else {
      throw new CommandError(`unknown command ${key}`);
    }
  }
  const changes = parseChanges(directive.input);
  const [first] = changes;
  let change: ConfChange | ConfChangeV2 = { transition, changes, context: noData };
  if (isV1) {
    if (changes.length > 1 || transition !== ConfChangeTransition.auto) {
      throw new CommandError("v1 conf change can only have one operation and no transition");
    }
    if (first === undefined) throw new Fault("a v1 change needs one operation, such as v2, as its input");
    change = { type: first.type, nodeId: first.nodeId, context: noData };
  }
  report(MessageType.MsgProp, node.raft.proposeConfChange(change));
}

function tick(node: Node, ticks: number): void {
  for (let count = 0; count < ticks; count++) checkAlive(node.raft.tick());
}

function setElectionTimeout(stage: Stage, directive: Directive): void {
  const ticks = parseNumber(needValue(directive, "timeout"), "timeout");
  if (ticks === 0) throw new Fault("timeout must be at least 1");
  firstNode(stage, directive).raft.setRandomizedElectionTicks(ticks);
}

function transferLeadership(stage: Stage, directive: Directive): void {
  const from = stage.cluster.node(parseNumber(needValue(directive, "from"), "from"));
  const to = stage.cluster.node(parseNumber(needValue(directive, "to"), "to"));
  checkAlive(from.raft.transferLeadership(to.id));
}

function reportUnreachable(stage: Stage, directive: Directive): void {
  const [reporter, peer, ...others] = plainIds(directive);
  if (reporter === undefined || peer === undefined || others.length > 0) {
    throw new CommandError(
      "must specify exactly two node indexes: node on which to report, and reported node",
    );
  }
  checkAlive(stage.cluster.node(reporter).raft.reportUnreachable(stage.cluster.node(peer).id));
}

function sendSnapshot(stage: Stage, directive: Directive): void {
  const [from, to, ...others] = plainIds(directive);
  if (from === undefined || to === undefined || others.length > 0) {
    throw new Fault("send-snapshot takes two nodes: the sender and the receiver");
  }
  const sender = stage.cluster.node(from);
  const { term } = sender.raft.status();
  const message = makeMessage(MessageType.MsgSnap, { from, to, term, snapshot: latest(sender.history) });
  stage.cluster.messages.push(message);
  stage.output.write(renderMessage(message));
}

// --- looking

function describeLog(stage: Stage, node: Node): void {
  const first = node.disk.firstIndex();
  const last = node.disk.lastIndex();
  if (last < first) {
    stage.output.write(`log is empty: first index=${first}, last index=${last}`);
    return;
  }
  const entries = node.disk.entries(first, last + 1, unlimited);
  if (typeof entries === "string") throw new Fault(`the log of node ${node.id} cannot be read: ${entries}`);
  stage.output.write(renderEntries(entries));
}

function describeStates(stage: Stage): void {
  for (const { raft } of stage.cluster.nodes) {
    const { id, role, term, lead, config } = raft.status();
    const isVoter = config.voters.includes(id) || config.votersOutgoing.includes(id);
    const membership = isVoter ? "(Voter)" : "(Non-Voter)";
    stage.output.write(`${id}: ${renderRole(role)} ${membership} Term:${term} Lead:${lead}\n`);
  }
}

function describeStatus(stage: Stage, directive: Directive): void {
  stage.output.write(renderProgressMap(firstNode(stage, directive).raft.status().progress));
}

// --- moving work

/** A command that does `work` on each named node; with several, under a header for each. */
function eachNode(title: string, work: (stage: Stage, node: Node) => void): Command {
  return (stage, directive) => {
    const ids = plainIds(directive);
    for (const id of ids) {
      const node = stage.cluster.node(id);
      if (ids.length > 1) underHeader(stage, `${id} ${title}`, () => work(stage, node));
      else work(stage, node);
    }
  };
}

function underHeader(stage: Stage, title: string, work: () => void): void {
  stage.output.write(`> ${title}\n`);
  stage.output.indented(work);
}

type Recipient = { readonly id: NodeId; readonly isDrop: boolean };

function deliverMessages(stage: Stage, directive: Directive): void {
  const recipients: Recipient[] = [];
  let type: MessageType | null = null;
  for (const { key, values } of directive.args) {
    if (values.length === 0) {
      recipients.push({ id: parseNumber(key, "a node"), isDrop: false });
    }
    for (const value of values) {
      if (key === "type") {
        type = parseType(value);
      } else if (key === "drop") {
        const id = parseNumber(value, "a node");
        if (recipients.some((recipient) => recipient.id === id)) {
          throw new Fault(`messages to ${id} cannot be both delivered and dropped`);
        }
        recipients.push({ id, isDrop: true });
      } else {
        throw new Fault(`deliver-msgs has no argument ${key}`);
      }
    }
  }
  let delivered = 0;
  for (const recipient of recipients) delivered += deliver(stage, recipient, type);
  if (delivered === 0) stage.output.write("no messages\n");
}

function parseType(name: string): MessageType {
  const type = new Map<string, MessageType>(Object.entries(MessageType)).get(name);
  if (type === undefined) throw new Fault(`there is no message type ${name}`);
  return type;
}

/** Delivers or drops what is on its way to one node, and tells how many messages it were. */
function deliver(stage: Stage, { id, isDrop }: Recipient, type: MessageType | null): number {
  const { cluster, output } = stage;
  const messages = cluster.takeMessages(id, type, isDrop);
  for (const message of messages) {
    output.write(`${isDrop ? "dropped: " : ""}${renderMessage(message)}\n`);
    if (isDrop) continue; // also to nodes that are not there yet
    const outcome = cluster.node(id).raft.step(message);
    checkAlive(outcome);
    const error = stepErrorText(message.type, outcome);
    if (error !== null) output.write(`${error}\n`);
  }
  return messages.length;
}

function stabilize(stage: Stage, directive: Directive): void {
  const { cluster, output } = stage;
  const ids = plainIds(directive);
  const before = output.level;
  try {
    for (const { key, values } of directive.args) {
      if (values.length > 0 && key !== "log-level") throw new Fault(`stabilize has no argument ${key}`);
      for (const value of values) setLogLevel(output, value);
    }
    const nodes = ids.length === 0 ? cluster.nodes : ids.map((id) => cluster.node(id));
    let rounds = 0;
    while (stabilizeOnce(stage, nodes)) {
      if (++rounds > roundsMax) throw new Fault(`no rest after ${roundsMax} rounds`);
    }
  } finally {
    output.level = before;
  }
}

/** One round over all nodes: every Ready, then every delivery, then the append work, then the apply work. */
function stabilizeOnce(stage: Stage, nodes: readonly Node[]): boolean {
  const { cluster } = stage;
  let isBusy = false;
  const work = (title: string, action: () => void): void => {
    isBusy = true;
    underHeader(stage, title, action);
  };
  for (const node of nodes) {
    if (node.raft.hasReady()) work(`${node.id} handling Ready`, () => cluster.processReady(node));
  }
  for (const { id } of nodes) {
    if (!cluster.hasMessages(id)) continue;
    work(`${id} receiving messages`, () => deliver(stage, { id, isDrop: false }, null));
  }
  for (const node of nodes) {
    if (node.appendWork.length === 0) continue;
    work(`${node.id} processing append thread`, () => {
      while (node.appendWork.length > 0) cluster.processAppendThread(node);
    });
  }
  for (const node of nodes) {
    if (node.applyWork.length === 0) continue;
    work(`${node.id} processing apply thread`, () => {
      while (node.applyWork.length > 0) cluster.processApplyThread(node);
    });
  }
  return isBusy;
}
