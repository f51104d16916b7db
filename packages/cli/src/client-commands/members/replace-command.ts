/**
 * `member replace`: a new member takes the place of another, dead or alive, without a moment in which the cluster has fewer
 * votes than before.
 *
 * The cluster itself remembers how far it is: each round looks at the members and does what comes next. So the command may be
 * interrupted and given again at any time, from anywhere.
 */

import { setTimeout as sleep } from "node:timers/promises";
import { shellWord } from "@quorate/doctor";
import { clusterService, MemberAddRequest, MemberListRequest, MemberRemoveRequest } from "@quorate/etcd-api";
import type { Command } from "commander";
import type { CommandContext } from "../command-context.ts";
import { defineCommand, refuseSurplus } from "../command-definition.ts";
import { badArguments, CommandFailure, clientExitCode, messageOf } from "../command-failure.ts";
import { type CommandIo, interruptSignal } from "../command-io.ts";
import { text } from "../flags.ts";
import { hex } from "../output/go-text.ts";
import { checkMemberName, readPeerUrls, startHint } from "./joining-member.ts";
import { askOperator, type ClusterNode, readNodes, refusalIn } from "./operator-calls.ts";
import { nameOf } from "./operator-commands.ts";

const details = `Adds the new member as a learner, prints the command that starts it and waits for it, lets it catch up, and swaps the two in
one change. Interrupted, the same command goes on where it was. The old member's process ends by itself.`;

/** Between two looks. */
const lookEveryMs = 500;
/** An election, or an endpoint that is restarted, is sat out. */
const failuresMax = 60;
/** What may pass by itself. */
const passing: ReadonlySet<string> = new Set(["learner-not-ready", "change-pending", "no-leader", "timeout"]);

/** Adds the command to the group `member`. */
export function addReplaceCommand(group: Command, io: CommandIo): void {
  defineCommand(group, io, {
    name: "replace",
    usage: "<old memberID|name> <new name>",
    summary: "put a new member in the place of another, with progress",
    details,
    examples: ["quorate member replace n3 n4 --peer-urls http://10.0.0.4:2380"],
    flags: { "peer-urls": text("urls", "peer URLs of the new member, separated by commas") },
    async run({ args, flags }, context) {
      const [old, name] = args;
      if (old === undefined || name === undefined)
        throw badArguments("member replace takes two: the member to replace, and the name of the new one");
      refuseSurplus(args, 2, "member replace takes two members; separate peer URLs by commas");
      checkMemberName(name);
      const replacement = new Replacement(context, { old, name, peerUrls: readPeerUrls(flags["peer-urls"]) });
      const interrupt = interruptSignal(io);
      try {
        await replacement.run(interrupt.signal);
      } finally {
        interrupt.dispose();
      }
    },
  });
}

/** What was asked for. */
type Wish = { readonly old: string; readonly name: string; readonly peerUrls: readonly string[] };

/** One run of the command. */
class Replacement {
  private readonly context: CommandContext;
  private readonly wish: Wish;
  private told = "";
  private hasHinted = false;
  private failures = 0;
  private hasAdded = false;
  /** Polls since the learner was added in which the endpoint did not list it yet. */
  private lagging = 0;
  /** The old member, once this run has seen the new one as a learner beside it. */
  private replaced: ClusterNode | null = null;

  constructor(context: CommandContext, wish: Wish) {
    this.context = context;
    this.wish = wish;
  }

  /** Resolves when it is done. @throws CommandFailure */
  async run(signal: AbortSignal): Promise<void> {
    while (!(await this.step())) {
      try {
        await sleep(lookEveryMs, undefined, { signal });
      } catch {
        const { old, name } = this.wish;
        const text = `interrupted while ${name} waits to replace ${old}; the same command goes on from here`;
        throw new CommandFailure(clientExitCode.signalled, text);
      }
    }
  }

  /** Does what comes next; true when nothing is left to do. */
  private async step(): Promise<boolean> {
    let nodes: readonly ClusterNode[];
    try {
      nodes = await readNodes(this.context);
    } catch (error) {
      if (refusalIn(error) !== null || ++this.failures > failuresMax || this.told === "") throw error;
      this.tell("no member answers; waiting");
      return false;
    }
    this.failures = 0;
    const { old: wanted, name, peerUrls } = this.wish;
    const old = nodes.find((node) => isCalled(node, wanted));
    const holders = nodes.filter((node) => addressesOf(node.peerURLs).some(isAmong(peerUrls)));
    if (old !== undefined && holders.includes(old)) throw ownUrls(old, name);
    const stranger = holders.find((node) => !this.isNewMember(node));
    if (stranger !== undefined) throw takenUrls(stranger, name);
    const [fresh] = holders;
    if (fresh === undefined) {
      if (this.replaced !== null) throw learnerRemoved(name);
      if (old === undefined) throw unknownMember(wanted, nodes);
      await this.add(old, nodes);
      return false;
    }
    if (fresh.role === "learner") {
      if (old === undefined) throw onlyLearner(wanted, fresh);
      this.replaced = old;
      if (fresh.behind === null) await this.tellWaiting(fresh, nodes);
      else if (await this.swap(old, fresh)) return this.finish({ ...fresh, role: "follower" });
      return false;
    }
    if (old === undefined) return this.finish(fresh);
    // A voter that was there before this run is no replacement: removing the old member would only shrink the cluster.
    if (this.replaced === null) throw alreadyVoter(old, fresh);
    await this.remove(old);
    return this.finish(fresh);
  }

  /** Whether it is the member that was asked for: exactly these peer URLs, and this name once it has started. */
  private isNewMember({ name, peerURLs }: ClusterNode): boolean {
    const { wish } = this;
    const hasUrls = addressesOf(peerURLs).join() === addressesOf(wish.peerUrls).join();
    return hasUrls && (name === "" || name === wish.name);
  }

  private async add(old: ClusterNode, nodes: readonly ClusterNode[]): Promise<void> {
    const { name, peerUrls } = this.wish;
    if (nodes.some((node) => node.name === name)) {
      const text = `a member called ${name} is in the cluster already, at other peer URLs; choose another name`;
      throw new CommandFailure(clientExitCode.failure, text);
    }
    if (this.hasAdded && ++this.lagging <= failuresMax) return;
    const connection = await this.context.connect();
    const request = MemberAddRequest.create({ peerURLs: [...peerUrls], isLearner: true });
    await connection.call(clusterService.methods.memberAdd, request);
    this.hasAdded = true;
    this.tell(`1/4 ${name} is added as a learner; ${nameOf(old)} votes on until it is replaced`);
  }

  private async tellWaiting(fresh: ClusterNode, nodes: readonly ClusterNode[]): Promise<void> {
    const { name } = this.wish;
    if (fresh.status === "active" && fresh.name !== "") {
      const hasLeader = nodes.some(({ role }) => role === "leader");
      this.tell(
        hasLeader ? `3/4 ${nameOf(fresh)} runs, and is being sent the state` : "there is no leader; waiting",
      );
      return;
    }
    this.tell(`2/4 waiting for ${name} to be started`);
    if (this.hasHinted) return;
    this.hasHinted = true;
    const connection = await this.context.connect();
    const { header } = await connection.call(clusterService.methods.memberList, MemberListRequest.create());
    const clusterId = hex(header?.clusterId ?? 0n);
    this.context.io.stderr.write(`${startHint({ id: fresh.id, name, members: nodes, clusterId })}\n`);
  }

  /** True: the swap is committed. False: it is not known to be, and the next poll shows what became of it. */
  private async swap(old: ClusterNode, fresh: ClusterNode): Promise<boolean> {
    this.tell(`3/4 ${nameOf(fresh)} catches up: ${fresh.behind} entries behind`);
    try {
      await askOperator(this.context, `/nodes/${old.id}/replace`, { by: fresh.id });
      return true;
    } catch (error) {
      const refusal = refusalIn(error);
      if (refusal !== null && !passing.has(refusal.code)) throw error;
      if (!(error instanceof CommandFailure) || ++this.failures > failuresMax) throw error;
      return false;
    }
  }

  /** Somebody promoted the new one by itself. */
  private async remove(old: ClusterNode): Promise<void> {
    const connection = await this.context.connect();
    const request = MemberRemoveRequest.create({ id: BigInt(`0x${old.id}`) });
    await connection.call(clusterService.methods.memberRemove, request).catch((error: unknown) => {
      // A second run of this command was faster.
      if (!messageOf(error).includes("member not found")) throw error;
    });
  }

  private finish({ id, name, role }: ClusterNode): true {
    const { replaced, wish } = this;
    const { output } = this.context;
    const shown = nameOf({ id, name: name || wish.name });
    const old = replaced === null ? wish.old : nameOf(replaced);
    if (replaced !== null) this.tell(`4/4 ${old} is no member any more`);
    output.show({
      simple() {
        if (replaced !== null) output.line(`Member ${shown} votes in the place of ${old}`);
        else output.line(`Nothing was changed: ${shown} votes already, and there is no member ${old}`);
      },
      json: () => ({ id, name, role, replaced: replaced?.id ?? wish.old, changed: replaced !== null }),
      table: () => ({ headings: ["ID", "Name", "Role", "Replaced"], rows: [[id, name, role, old]] }),
    });
    return true;
  }

  /** On standard error, once. */
  private tell(line: string): void {
    if (line === this.told) return;
    this.told = line;
    this.context.io.stderr.write(`${line}\n`);
  }
}

function isCalled({ id, name }: ClusterNode, wanted: string): boolean {
  return (name !== "" && name === wanted) || id === wanted.toLowerCase().replace(/^(0x)?0*/, "");
}

/** `host:port` of each, sorted. The scheme is the cluster's, whichever was typed. */
function addressesOf(urls: readonly string[]): readonly string[] {
  return [...new Set(urls.map((url) => url.replace(/^https?:\/\//, "").toLowerCase()))].toSorted();
}

function isAmong(urls: readonly string[]): (address: string) => boolean {
  return (address) => addressesOf(urls).includes(address);
}

function takenUrls(holder: ClusterNode, name: string): CommandFailure {
  return new CommandFailure(
    clientExitCode.failure,
    `Peer URLs already exist: ${nameOf(holder)} has ${holder.peerURLs.join(",")}, so ${name} needs others. No member was removed`,
  );
}

function alreadyVoter(old: ClusterNode, fresh: ClusterNode): CommandFailure {
  return new CommandFailure(
    clientExitCode.failure,
    `${nameOf(fresh)} is already a voting member at these peer URLs, so ${nameOf(old)} was not removed. To remove it without a replacement: quorate member remove ${old.id}`,
  );
}

function onlyLearner(wanted: string, fresh: ClusterNode): CommandFailure {
  return new CommandFailure(
    clientExitCode.failure,
    `there is no member ${wanted}, and ${nameOf(fresh)} is still a learner. Name the member to replace, or let the learner vote: quorate member promote ${fresh.id}`,
  );
}

function learnerRemoved(name: string): CommandFailure {
  return new CommandFailure(
    clientExitCode.failure,
    `the learner ${name} was removed while this command waited for it; nobody was replaced`,
  );
}

function ownUrls(old: ClusterNode, name: string): CommandFailure {
  return new CommandFailure(
    clientExitCode.failure,
    `these are the peer URLs of ${nameOf(old)} itself, and both are there for a while: give ${name} a port of its own. If the old one is dead and its address must stay: quorate member remove ${old.id}, then quorate member add ${shellWord(name)} --peer-urls ${shellWord(old.peerURLs.join(","))}`,
  );
}

function unknownMember(wanted: string, nodes: readonly ClusterNode[]): CommandFailure {
  return new CommandFailure(
    clientExitCode.failure,
    `there is no member ${wanted}, and nobody at these peer URLs; members are ${nodes.map(nameOf).join(", ")}`,
  );
}
