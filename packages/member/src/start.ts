/**
 * The start of a member: reads its data directory, and carries out the steps of the life cycle until the member runs.
 */

import { definiteError } from "@quorate/foundation/member-error";
import type { NodeId } from "@quorate/raft";
import type { DataDirectory, Identity, RecoveryNote } from "@quorate/storage";
import type { MemberSeams } from "./assemble.ts";
import { damageOf } from "./damage.ts";
import type { Host } from "./host.ts";
import { askBeforeStart, awaitPollers } from "./identity/removal-check.ts";
import type { Evidence } from "./life-cycle/decide.ts";
import { type Decision, LifeCycle, type Recovery } from "./life-cycle/life-cycle.ts";
import { RestartRequest } from "./life-cycle/outcome.ts";
import type { LostMajorityPlugIn } from "./lost-majority-plug-in.ts";
import type { NodeSettings } from "./node-settings.ts";
import { readForming } from "./peer-discovery/settings.ts";
import type { RepairSeams } from "./repair/damage-watch.ts";
import { repairData } from "./repair/node-repair.ts";
import { type PendingRepair, RepairHistory } from "./repair/repair-history.ts";
import type { RepairableState } from "./repair/repairable-state.ts";
import { readIntactIdentity, readOwnIdentity } from "./stored-identity.ts";

/** The parts of a start that higher layers add. @internal */
export type StartHooks = {
  /** Returns the settings that depend on the data. Called again after these have become another cluster's. */
  readonly identify?: () => Promise<Pick<NodeSettings, "id" | "clusterId" | "peers" | "join" | "origin">>;
  /** Present if the operator has ordered a new cluster. */
  readonly force?: (() => Promise<void>) | undefined;
  readonly recovery?: Recovery | undefined;
};

/** @internal */
export type StartPlan<Settings extends NodeSettings, Started> = StartHooks & {
  readonly directory: DataDirectory;
  /** Null for a machine that is kept in snapshots. */
  readonly state: RepairableState | null;
  /** Absent if lost members are never given up without an operator. */
  readonly lostMajority?: LostMajorityPlugIn;
  /** Makes the data a cluster of one, whose voters have been gone for `goneMs`. Resolves to its first revision. */
  readonly continueAlone?: (goneMs: number) => Promise<number>;
  /** Assembles the member, and takes ownership of the seams. */
  readonly open: (settings: Settings, seams: MemberSeams) => Promise<Started>;
};

type OpenSeams = (settings: NodeSettings, life: LifeCycle) => Promise<MemberSeams>;

/** A start can find damage in the log first, and then in the state. */
const repairsPerStartMax = 2;

export function makeLifeCycle(
  { clock }: Host,
  settings: NodeSettings,
  directory: DataDirectory,
  hooks: StartHooks = {},
): LifeCycle {
  const forming = readForming(settings);
  const isStatic = forming === null;
  const isTemporary = settings.replica?.isTemporary === true;
  const life = new LifeCycle(
    clock,
    directory,
    { isStatic, isTemporary, isForced: hooks.force !== undefined },
    hooks.recovery ?? null,
    // A node that only joins founds nothing, even on an order.
    settings.awaitsInit === true && forming?.expect !== 0,
    settings.foundingWindow,
  );
  settings.init?.attach(life);
  return life;
}

export class Start<Settings extends NodeSettings, Started> {
  private readonly host: Host;
  private readonly given: Settings;
  private readonly plan: StartPlan<Settings, Started>;
  private readonly openSeams: OpenSeams;
  private readonly life: LifeCycle;
  private readonly signal: AbortSignal;
  private identified: Settings | null = null;
  /** As last read from the directory. */
  private identity: Identity | null = null;
  private note: RecoveryNote | null = null;
  private hasDraft = false;
  private repairs: RepairSeams | undefined;
  /** The damage that the last attempt has run into. */
  private found: { readonly damage: PendingRepair; readonly error: unknown } | null = null;
  private damagedAttempts = 0;
  /** Whether the recorded damage stays, because there is nobody to repair from. */
  private isBeyondRepair = false;

  /** `settings.dataDir` is the log's directory. */
  constructor(host: Host, settings: Settings, plan: StartPlan<Settings, Started>, openSeams: OpenSeams) {
    this.host = host;
    this.given = settings;
    this.plan = plan;
    this.openSeams = openSeams;
    this.life = makeLifeCycle(host, settings, plan.directory, plan);
    this.signal = settings.signal ?? new AbortController().signal;
  }

  /** @throws what `open` and the hooks throw; MemberError, DiskError, StorageError */
  async run(): Promise<Started> {
    const { life, plan } = this;
    await plan.directory.makePrivate();
    for (let step = await this.next(); ;) {
      switch (step.kind) {
        case "stop":
          throw life.archive?.error ?? definiteError("refused", step.text);
        case "ask":
          await this.ask(step);
          step = life.next();
          continue;
        case "discard":
          await plan.directory.discard();
          await this.forgetData();
          break;
        case "set-aside":
          await this.setAside(step);
          break;
        case "force":
          life.noteForced();
          await plan.force?.();
          break;
        case "continue":
        case "restore":
          if (step.reason === "survivor") await this.continueAsSurvivor();
          else await plan.recovery?.takeOver(step.kind, this.signal);
          await this.forgetData();
          break;
        case "repair":
          await this.repair();
          break;
        case "run":
        case "wait":
        case "join":
        case "found":
          if (this.found !== null) throw this.found.error;
          try {
            return await this.open();
          } catch (error) {
            life.noteRunning(null);
            if (error instanceof RestartRequest) {
              step = life.next();
              continue;
            }
            this.noteDamage(error);
          }
      }
      step = await this.next();
    }
  }

  /** Reads the directory, and decides. */
  private async next(): Promise<Decision> {
    const { host, life, given } = this;
    const { directory, state } = this.plan;
    const { hasLog, isRestored, hasDraft, isIsolated, verdict, note, waits } = await directory.read();
    const readData = async (): Promise<Evidence["directory"]["data"]> => {
      if (note?.action === "discard") return "unfinished-download";
      this.identity = await readIntactIdentity(host.disk, directory.paths.logDir);
      if (this.identity === null && verdict !== null)
        this.identity = await readOwnIdentity(host.disk, await this.settings(), state);
      // A static member's ID follows from its name, so an earlier member may have had it too.
      const mayBeSetAside = !life.settings.isStatic || note?.action === "replace";
      if (this.identity !== null && mayBeSetAside && (await directory.isSetAside(this.identity.memberId)))
        return "unfinished-set-aside";
      if (hasLog || isRestored) return "member";
      return hasDraft ? "unfinished-restore" : "none";
    };
    const data = await readData();
    this.note = note;
    this.hasDraft = hasDraft;
    if (given.autoRepair !== false)
      this.repairs = {
        history: await RepairHistory.read(directory.repairRecord, host.wallNow),
        damageOf: (error) => damageOf(error, (one) => state?.isDamage(one) ?? false),
      };
    const hasSuccessor = data === "member" && note?.action === "replace" && note.writeId === "";
    const found = { data, isIsolated, isDamaged: this.damage !== null, isRecovering: note !== null };
    life.noteContents({ ...found, verdict: hasSuccessor ? "outdated" : verdict }, waits);
    return life.next();
  }

  private get damage(): PendingRepair | null {
    return this.found?.damage ?? (this.isBeyondRepair ? null : (this.repairs?.history.pending ?? null));
  }

  private async settings(): Promise<Settings> {
    this.identified ??= { ...this.given, ...(await this.plan.identify?.()) };
    return this.identified;
  }

  private async ask({ reason }: Decision): Promise<void> {
    const { life, note, identity } = this;
    if (reason === "archive-unknown" && note !== null) await life.recovery?.confirm(life, note, this.signal);
    else if (identity === null) life.notePeers("no-cluster");
    else await this.askPeers(identity);
  }

  private async askPeers(identity: Identity): Promise<void> {
    const { host, life } = this;
    const isProven = await askBeforeStart(host, this.given, identity, life);
    life.noteRemoval(isProven);
    if (life.contents.verdict !== "removed" || isProven) return;
    const seams = await this.openSeams({ ...(await this.settings()), id: identity.memberId }, life);
    const pollers = await awaitPollers(seams, this.signal, (event) =>
      this.given.onEvent?.({ source: "member", event }),
    );
    // An archive does not count: the cluster may have left it, and a restore would then begin a second one.
    life.noteRemoval(pollers.length > 0, pollers);
  }

  private async setAside({ reason }: Decision): Promise<void> {
    const { note, life, plan } = this;
    const id = note?.action === "replace" ? note.memberId : (this.identity?.memberId ?? 0);
    // A removed member joins the cluster of its data again, whose ID may not follow from the token.
    const settings = life.settings.isStatic ? null : await this.settings();
    const paths = await plan.directory.setAside(id);
    await this.forgetData();
    this.identified = settings;
    if (note !== null) life.recovery?.reportSetAside(paths);
    else this.given.onEvent?.({ source: "member", event: { kind: "data-set-aside", paths, cause: reason } });
  }

  private async continueAsSurvivor(): Promise<void> {
    const { plan, given, life } = this;
    await life.noteWaits(null);
    const goneMs = readForming(given, life.recovery !== null)?.placement.recoverAfterMs;
    if (goneMs === undefined || plan.continueAlone === undefined)
      return plan.directory.clearVerdicts(["survivor"]);
    const message = `most voters are gone, so this replica continues from its own data at revision ${await plan.continueAlone(goneMs)}; the last writes before the outage may be missing`;
    given.onEvent?.({ source: "member", event: { kind: "members-given-up", message } });
  }

  /** Ends a step that has replaced the data, to which the evidence so far does not apply. */
  private async forgetData(): Promise<void> {
    const { life } = this;
    await this.plan.directory.writeNote(null);
    this.identified = null;
    this.found = null;
    life.noteRemoval(false);
    life.notePeers("peers-unknown");
    life.noteArchive(null);
  }

  private async repair(): Promise<void> {
    const { host, life, found, damage, repairs } = this;
    const { state: machine } = this.plan;
    const settings = await this.settings();
    const identity = await readOwnIdentity(host.disk, settings, machine);
    const openSeams = (id: NodeId): Promise<MemberSeams> => this.openSeams({ ...settings, id }, life);
    this.isBeyondRepair = !(
      identity &&
      repairs &&
      damage &&
      (await repairData({ host, settings, machine, identity, openSeams }, repairs.history, damage))
    );
    if (this.isBeyondRepair && found !== null) throw found.error;
    this.found = null;
  }

  private async open(): Promise<Started> {
    const { host, plan, life, repairs } = this;
    if (this.note !== null) await plan.directory.writeNote(null);
    if (this.hasDraft) await host.disk.removeTree(plan.directory.paths.draftDir);
    this.note = null;
    life.noteArchive(null);
    const settings = await this.settings();
    const seams = await this.openSeams(settings, life);
    return plan.open(settings, { ...seams, repairs, lostMajority: plan.lostMajority });
  }

  /** Throws the error unless a repair may remedy it. */
  private noteDamage(error: unknown): void {
    const recorded = this.repairs?.history.pending ?? null;
    const damage = recorded ?? this.repairs?.damageOf(error) ?? null;
    if (damage === null || (recorded === null && this.damagedAttempts++ === repairsPerStartMax)) throw error;
    this.found = { damage, error };
  }
}
