/**
 * Users, roles and permissions (A1, A2).
 */

import type { NodeId } from "@quorate/raft";
import {
  type AuthChangeCommand,
  type Command,
  decodeAttributed,
  encodeCommand,
  type Principal,
} from "@quorate/store";
import { type AccessRequest, denials, LeasedKeys, PermissionModel, spanOf } from "@quorate/testkit/models";
import type { Ghost } from "../observe/ghost.ts";
import { textKeyOf } from "../observe/log-chain.ts";
import { MemberMap } from "../observe/member-map.ts";
import type { Observation } from "../observe/observation.ts";
import type { Checker } from "./checker.ts";
import { historyOf, type Step } from "./revision-history.ts";

/** Two clocks that drift apart by twice this stay within the margin of lease reads (10 %). */
const driftPpmMax = 45_000;

/** Users and roles from an entry on. */
type Version = { readonly index: number; readonly model: PermissionModel };

/** An entry's expected result: why it is denied (empty if permitted), and the whole outcome of an auth command. */
type Due = { readonly denial: string; readonly outcome: string | null };

/** A command's actual result. */
type Came = { readonly index: number; readonly data: Uint8Array; readonly code: string };

/** A read, or a question about users, that a member has taken up. */
type OpenRead = {
  readonly node: NodeId;
  readonly principal: Principal | null;
  /** The expected response under these users and roles: an error code, or if permitted, the result or an empty string. */
  readonly due: (model: PermissionModel) => string;
  /** It was decided behind this entry or a later one. */
  readonly low: number;
};

/**
 * A1: every command was allowed or denied, with the same reason, as the users, roles and permissions at its log entry
 * require. A read must match some entry between request and response at which the store had the returned revision. For a
 * linearizable read, that entry is not before the commit index at the request; for other reads, not before the member's
 * applied index. Auth queries return the state at such an entry too.
 */
export function makePermissionChecker(): Checker {
  const book = new PermissionIndex();
  return {
    id: "A1",
    title: "permissions are enforced",
    kinds: [
      ...(["setup", "life", "applied", "restored"] as const),
      ...(["permission-asked", "permission-told", "users-asked", "users-told"] as const),
      "command-told",
    ],
    see: (observation, ghost) => book.see(observation, ghost),
  };
}

class PermissionIndex {
  private isLeaseSafe = true;
  private readonly versions: Version[] = [{ index: 0, model: PermissionModel.blank }];
  private readonly leased = new LeasedKeys();
  /** The last entry that any member applied. */
  private last = 0;
  /** Of entries that are denied, or about users. */
  private readonly dues = new Map<number, Due>();
  /** Where a revision of the keys began. */
  private readonly begins: { readonly revision: number; readonly index: number }[] = [];
  private readonly applied = new MemberMap<number>();
  private readonly reads = new Map<number, OpenRead>();
  /** The results of entries, indexed on demand by command bytes, without the caller. */
  private readonly entries: Came[] = [];
  private readonly codes = new Map<string, string>();
  private looked = 0;

  see(observation: Observation, ghost: Ghost): string | null {
    const { node } = observation;
    switch (observation.kind) {
      case "setup":
        this.isLeaseSafe = !observation.leaseReads || observation.driftPpm <= driftPpmMax;
        return null;
      case "life":
        if (observation.what === "started") this.begin(node);
        return null;
      case "restored":
        this.applied.set(node, observation.index);
        return null;
      case "applied":
        return this.seeApplied(observation, ghost);
      case "command-told":
        return this.seeTold(observation);
      case "permission-asked":
        this.ask(observation, ghost);
        return null;
      case "permission-told":
        return this.seeRead(observation);
      case "users-asked":
        this.askAboutUsers(observation, ghost);
        return null;
      case "users-told":
        return this.seeUsers(observation);
      default:
        return null;
    }
  }

  /** A dead process sends no more responses. */
  private begin(node: NodeId): void {
    this.applied.delete(node);
    for (const [call, read] of this.reads) if (read.node === node) this.reads.delete(call);
  }

  // --- commands

  private seeApplied(observation: Observation & { readonly kind: "applied" }, ghost: Ghost): string | null {
    const { node, entry } = observation;
    const { index, outcome } = entry;
    this.applied.set(node, index);
    if (outcome === null) return null;
    if (index > this.last) {
      this.last = index;
      const step = historyOf(ghost).take(observation);
      if (step !== null) this.execute(step, entry.data);
    }
    const { denial, outcome: due } = this.dues.get(index) ?? permitted;
    const code = outcome.ok ? "" : outcome.code;
    const say = "the users, roles and permissions before it require";
    if (denial !== "" && outcome.ok) return `${node} executed entry ${index}; ${say} ${denial}`;
    if (denials.has(code) && code !== (due ?? denial))
      return `${node} rejected entry ${index} with ${code}; ${say} ${named(due ?? denial)}`;
    return due === null || due === code
      ? null
      : `${node} returned ${named(code)} for auth entry ${index}; ${say} ${named(due)}`;
  }

  /** Users and roles behind everything that was applied. */
  private get now(): PermissionModel {
    return (this.versions.at(-1) as Version).model;
  }

  /** Replays an entry. The first member that gets there speaks for all. */
  private execute(step: Step, data: Uint8Array): void {
    const { index, command, outcome } = step;
    this.entries.push({ index, data, code: outcome.ok ? "" : outcome.code });
    const denial = this.now.refusalOfCommand(step.principal, command, this.leased) ?? "";
    const due = isOfAuth(command) ? denial || this.replay(index, command) : null;
    if (denial !== "" || due !== null) this.dues.set(index, { denial, outcome: due });
    if (outcome.ok) {
      const { revision } = outcome.response;
      if (revision > (this.begins.at(-1)?.revision ?? 1)) this.begins.push({ revision, index });
    }
    this.leased.take(command, outcome);
  }

  /** What becomes of a command about users; empty: it succeeds. */
  private replay(index: number, command: OfAuth): string {
    if (command.kind === "auth-authenticate")
      return this.now.refusalOfLogin(command.name, command.authRevision) ?? "";
    const next = this.now.change(command);
    if (typeof next === "string") return next;
    if (next !== this.now) this.versions.push({ index, model: next });
    return "";
  }

  private seeTold({ call, data, code }: Observation & { readonly kind: "command-told" }): string | null {
    if (code !== "" && !denials.has(code)) return null;
    for (; this.looked < this.entries.length; this.looked++) {
      const entry = this.entries[this.looked] as Came;
      this.codes.set(textKeyOf(encodeCommand(decodeAttributed(entry.data).command)), entry.code);
    }
    const came = this.codes.get(textKeyOf(data));
    if (came === code) return null;
    return `the command of call ${call} returned ${named(code)}; ${came === undefined ? "no entry executed it" : `its entry produced ${named(came)}`}`;
  }

  // --- reads

  private ask(observation: Observation & { readonly kind: "permission-asked" }, ghost: Ghost): void {
    const wishes = observation.ranges.map(
      ({ key, rangeEnd }): AccessRequest => ({ access: "read", span: spanOf(key, rangeEnd) }),
    );
    const principal = principalOf(observation);
    const due = (model: PermissionModel): string => model.refusalOfUser(principal, wishes) ?? "";
    this.open(observation, { principal, due }, ghost);
  }

  private askAboutUsers(observation: Observation & { readonly kind: "users-asked" }, ghost: Ghost): void {
    const { query, name } = observation;
    const principal = principalOf(observation);
    const due = (model: PermissionModel): string => model.answer(principal, query, name);
    this.open(observation, { principal, due }, ghost);
  }

  private open(
    { node, call, read }: PermissionQuery,
    asked: Pick<OpenRead, "principal" | "due">,
    { lastCommitted }: Ghost,
  ): void {
    const isFresh = read === "linearizable" || (read === "lease" && this.isLeaseSafe);
    const applied = this.applied.get(node) ?? 0;
    this.reads.set(call, { node, ...asked, low: isFresh ? Math.max(applied, lastCommitted) : applied });
  }

  private seeRead(observation: Observation & { readonly kind: "permission-told" }): string | null {
    const { node, call, code, revision } = observation;
    if (code !== "" && !denials.has(code)) return this.close(call);
    if (code !== "") return this.judge(node, call, code, `was rejected with ${code}`);
    const told = `was allowed and returned revision ${revision}`;
    return this.judge(node, call, code, told, this.firstOf(revision), this.firstOf(revision + 1) - 1);
  }

  private seeUsers({
    node,
    call,
    code,
    shown,
  }: Observation & { readonly kind: "users-told" }): string | null {
    if (code === "") return this.judge(node, call, shown, `returned ${shown === "" ? "nothing" : shown}`);
    return this.judge(node, call, code, `was rejected with ${code}`);
  }

  private close(call: number): null {
    this.reads.delete(call);
    return null;
  }

  /** Whether a response was correct at some point between the request and now, after one of these entries. */
  private judge(
    node: NodeId,
    call: number,
    answer: string,
    told: string,
    first = 0,
    last = Number.POSITIVE_INFINITY,
  ): string | null {
    const read = this.reads.get(call);
    this.reads.delete(call);
    if (read === undefined) return null;
    // An entry without a command changes nothing and is not reported as applied.
    const low = this.entries.findLast(({ index }) => index <= read.low)?.index ?? 0;
    const from = Math.max(low, first);
    const to = Math.min(this.applied.get(node) ?? 0, last);
    const said = new Set<string>();
    for (const { model } of this.versionsIn(from, to)) {
      const due = read.due(model);
      if (due === answer) return null;
      said.add(named(due));
    }
    const { principal } = read;
    const who =
      principal?.kind === "user"
        ? `${principal.name} as of ${principal.authRevision}`
        : "an anonymous caller";
    return `read ${call} by ${who} at ${node} ${told}; the users, roles and permissions after entries ${from} to ${to} require ${[...said].join(", or ") || "nothing"}`;
  }

  /** The entry behind which the keys have this revision or a later one. */
  private firstOf(revision: number): number {
    if (revision <= 1) return 0;
    return this.begins.find((one) => one.revision >= revision)?.index ?? Number.POSITIVE_INFINITY;
  }

  /** The versions that were current after any entry from `from` to `to`, inclusive. */
  private versionsIn(from: number, to: number): readonly Version[] {
    const { versions } = this;
    return versions.filter(
      ({ index }, position) =>
        from <= to && index <= to && (versions[position + 1]?.index ?? Number.POSITIVE_INFINITY) > from,
    );
  }
}

type PermissionQuery = Observation & { readonly kind: "permission-asked" | "users-asked" };

function principalOf({ user, authRevision }: PermissionQuery): Principal | null {
  return user === null ? null : { kind: "user", name: user, authRevision };
}

type OfAuth = AuthChangeCommand | Extract<Command, { readonly kind: "auth-authenticate" }>;

const permitted: Due = { denial: "", outcome: null };

function isOfAuth(command: Command): command is OfAuth {
  return command.kind.startsWith("auth-");
}

function named(code: string): string {
  return code === "" ? "success" : code;
}

/** Of a store without users. */
const blank = 0;

/** What users are from an entry on. */
type Change = { readonly index: number; readonly digest: number };

/**
 * A2: users, roles and permissions are the same on all members after the same entry, also after restoring a snapshot or
 * restarting from disk. Their digest covers the state, whereas the running digest of S5 covers only the commands.
 */
export function makeAuthStateChecker(): Checker {
  /** As of each member's last applied entry, in its current incarnation. */
  const current = new MemberMap<number>();
  /** Reported digests that belong to each member's next observation. */
  const told = new MemberMap<number>();
  /** Behind entries that changed it, in the order of the log, as the first member came there; up to `known` there are no others. */
  const expected: Change[] = [];
  let known = 0;
  const judge = (node: NodeId, index: number, place: string, digest: number): string | null => {
    const due = dueAt(index, expected);
    if (index > known) {
      known = index;
      if (digest !== due) expected.push({ index, digest });
      return null;
    }
    return digest === due
      ? null
      : `${node} ${place} ${index} with auth digest ${digest}; other members had ${due} at that index`;
  };
  return {
    id: "A2",
    title: "auth state is the same on all members",
    kinds: ["auth-state", "applied", "restored", "life"],
    see(observation) {
      const { node } = observation;
      switch (observation.kind) {
        case "life":
          if (observation.what === "started") {
            current.delete(node);
            told.delete(node);
          }
          return null;
        case "auth-state":
          told.set(node, observation.digest);
          return null;
        case "restored": {
          // A state without users reports no digest.
          const digest = told.get(node) ?? blank;
          told.delete(node);
          current.set(node, digest);
          return judge(node, observation.index, "restored the state at", digest);
        }
        case "applied": {
          const { index } = observation.entry;
          const digest = told.get(node) ?? current.get(node) ?? blank;
          told.delete(node);
          current.set(node, digest);
          return judge(node, index, "applied entry", digest);
        }
        default:
          return null;
      }
    },
  };
}

/** O(changes behind the index): nearly always the last one is it, and in most runs there are none. */
function dueAt(index: number, changes: readonly Change[]): number {
  for (let at = changes.length - 1; at >= 0; at--) {
    const change = changes[at] as Change;
    if (change.index <= index) return change.digest;
  }
  return blank;
}
