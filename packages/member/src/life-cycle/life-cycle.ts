/**
 * The evidence of one member, from before its start to its end. The start, the polls of the peers and the archive each report what they
 * see, and all take their next step from here. Evidence that permits a step expires; a verdict is on disk, and does not.
 */

import { lifeCycleReasons } from "@quorate/foundation/log-events";
import type { DataDirectory, RecoveryNote, Verdict, Waits } from "@quorate/storage";
import type { MemberClock } from "../clock.ts";
import { initCommand } from "../terms.ts";
import {
  type ArchiveFinding,
  decide,
  type Evidence,
  exclusion,
  type PeerFinding,
  type Step,
} from "./decide.ts";
import type { FoundingWindow } from "./founding-window.ts";

/** What a start needs from the archive. @internal */
export type Recovery = {
  readonly isAutomatic: boolean;
  /** False until the node has read its archive. A client is ready at once, whereas a member is not while its settings are wrong. */
  readonly mayActAsClient: boolean;
  /** Reports the archive's head until `signal` is aborted. Resolves after the first report, or after a few seconds. */
  watch(life: LifeCycle, signal: AbortSignal): Promise<void>;
  /** Reports whether the head is still the one that this note expects. */
  confirm(life: LifeCycle, note: RecoveryNote, signal: AbortSignal): Promise<void>;
  /** Claims the head that was last reported as expired, and begins a successor cluster. Does nothing if another node is first. */
  takeOver(source: "continue" | "restore", signal: AbortSignal): Promise<void>;
  /** Logs the paths to which a recovery has moved the old data. */
  reportSetAside(paths: readonly string[]): void;
};

/** One read of the archive's head. @internal */
export type ArchiveReport = {
  readonly finding: ArchiveFinding;
  /** What the finding means for the operator. */
  readonly text?: string;
  readonly validMs: number;
  /** The cluster incarnation in the head, and for how long contact with that cluster's leader prevents a claim. */
  readonly owner?: {
    readonly incarnation: number;
    readonly leaseMs: number;
    readonly isClaimUnfinished?: boolean;
  };
  /** Why the archive is unusable. */
  readonly error?: Error;
};

/** A step, with its reason in words. @internal */
export type Decision = Step & { readonly text: string };

/** The revisions of a store, which are its fencing tokens. @internal */
export type Tokens = {
  readonly latest: () => number;
  /** Raises the cluster's revision to at least `revision`, and by default compacts the history. Never rejects. */
  readonly raise: (revision: number, history?: "keep") => Promise<void>;
};

/** What a replica knows about the loss of its cluster's temporary members. @internal */
export type Prospects = {
  /** After how long, and on what evidence, lost members may be given up; absent if never. */
  readonly terms?:
    | { readonly graceMs: number; readonly loss: "never" | "address" | "name"; readonly trustsName: boolean }
    | undefined;
  /** Whether a successor cluster could begin without this member, and so without knowing what its clients hold. */
  readonly hasLapsed?: boolean;
  readonly origin?: { readonly kind: "empty" | "survivor"; readonly atMs: number } | undefined;
};

/** What the recovery of temporary replicas means for the application's holds. */
export type HoldRecovery = {
  /** When this member has started, in milliseconds since 1970, if all members had stopped. */
  readonly resumedAtMs: number | undefined;
  prospects(): Prospects;
  beforeServing(): Promise<void>;
};

/** An operator's order to found the cluster. It lasts only while its command waits for the result. @internal */
export type FoundingOrder = {
  /** Listed addresses that need not have said that they are empty. */
  readonly without: readonly string[];
};

/** An address that the names to join stand for, or a name that stands for none. @internal */
export type ListedAddress = {
  readonly address: string;
  readonly state: "empty" | "silent" | "member";
  /** The node's name, or why the address does not respond. */
  readonly detail: string;
};

/** What the last poll of a node without data has shown. @internal */
export type Survey = {
  readonly addresses: readonly ListedAddress[];
  /** Whether the names may stand for further addresses. */
  readonly mayBeTruncated: boolean;
  /** Why the nodes that respond cannot be the founders of a cluster; null if they can. */
  readonly shortage: string | null;
};

/** A member whose log is open. */
type Running = {
  readonly isIsolated: () => boolean;
  readonly isDamaged: () => boolean;
  readonly holds: HoldRecovery | null;
};

/** Longer than the pause between the polls of a node that waits, or that has found a conflict. */
const peersValidMs = 15_000;

/** @internal */
export class LifeCycle {
  readonly directory: DataDirectory;
  readonly recovery: Recovery | null;
  private readonly needsOrder: boolean;
  private readonly window: FoundingWindow | undefined;
  /** Only the methods below change the evidence. */
  private given: Evidence["settings"];
  private stored: Evidence["directory"] = {
    data: "none",
    verdict: null,
    isIsolated: false,
    isDamaged: false,
    isRecovering: false,
  };
  private storedWaits: Waits | null = null;
  private member: Running | null = null;
  private removal = { isProven: false, pollers: [] as readonly string[] };
  private checking: Evidence["doubt"] = null;
  private doubtText = "";
  private revisions: Tokens | null = null;
  private order: FoundingOrder | null = null;
  private silent: readonly string[] = [];
  private lastSurvey: Survey | null = null;
  private isFounded = false;
  private leaseUntilMs = Number.NEGATIVE_INFINITY;
  private readonly clock: Pick<MemberClock, "now">;
  private peerReport = { finding: "peers-unknown" as PeerFinding, text: "", atMs: 0 };
  private archiveReport: (ArchiveReport & { readonly atMs: number }) | null = null;
  private leader: { readonly incarnation: number; readonly atMs: number } | null = null;

  constructor(
    clock: Pick<MemberClock, "now">,
    directory: DataDirectory,
    settings: Omit<Evidence["settings"], "autoRecover">,
    recovery: Recovery | null,
    needsOrder = false,
    window?: FoundingWindow,
  ) {
    this.needsOrder = needsOrder;
    this.window = window;
    this.clock = clock;
    this.directory = directory;
    this.recovery = recovery;
    this.given = { ...settings, autoRecover: recovery?.isAutomatic ?? false };
  }

  get settings(): Evidence["settings"] {
    return this.given;
  }

  get contents(): Evidence["directory"] {
    return this.stored;
  }

  /** The record that was last read from the disk, or passed to {@link noteWaits}. */
  get waits(): Waits | null {
    return this.storedWaits;
  }

  /** Null for a member without a store. */
  get tokens(): Tokens | null {
    return this.revisions;
  }

  get running(): Running | null {
    return this.member;
  }

  get doubt(): Evidence["doubt"] {
    return this.checking;
  }

  get foundingOrder(): FoundingOrder | null {
    return this.order;
  }

  /** The listed addresses that have not said that they are empty, as of the last poll of a node without data. */
  get silentAddresses(): readonly string[] {
    return this.silent;
  }

  /** Whether, at this moment, this node founds a cluster only on an operator's order. */
  get awaitsInit(): boolean {
    return this.needsOrder && this.window?.isOpen() !== true;
  }

  get lacksOrder(): boolean {
    return this.awaitsInit && this.order === null;
  }

  /** Null for a static member, and before the first poll. */
  get survey(): Survey | null {
    return this.lastSurvey;
  }

  /** Whether a founding that this node has accepted during this start was chosen. */
  get hasFounded(): boolean {
    return this.isFounded;
  }

  get isRemovalProven(): boolean {
    return this.removal.isProven;
  }

  /** Members that have polled this node before it set its data aside. The node joins through those members. */
  get pollers(): readonly string[] {
    return this.removal.pollers;
  }

  /** Until when, on the monotonic clock, a new member may serve on the evidence that let it join or found its cluster. */
  get firstTenureUntilMs(): number {
    return this.leaseUntilMs;
  }

  resumedAtMs(): number | undefined {
    return this.member?.holds?.resumedAtMs;
  }

  prospects(): Prospects | undefined {
    return this.member?.holds?.prospects();
  }

  /** A replica awaits this when its member has caught up. Never rejects. */
  async beforeServing(): Promise<void> {
    await this.member?.holds?.beforeServing();
  }

  noteServingLease(untilMs: number): void {
    this.leaseUntilMs = untilMs;
  }

  useTokens(tokens: Tokens): void {
    this.revisions = tokens;
  }

  /** Records what was read from the data directory. */
  noteContents(contents: Partial<Evidence["directory"]>, waits = this.storedWaits): void {
    this.stored = { ...this.stored, ...contents };
    this.storedWaits = waits;
  }

  /** The operator's order for a new cluster has been carried out. */
  noteForced(): void {
    this.given = { ...this.given, isForced: false };
  }

  /** Null when the log is closed. */
  noteRunning(running: Running | null): void {
    this.member = running;
  }

  noteRemoval(isProven: boolean, pollers = this.pollers): void {
    this.removal = { isProven, pollers };
  }

  /** `text` says what the member waits for. */
  noteDoubt(doubt: Evidence["doubt"], text = ""): void {
    this.checking = doubt;
    this.doubtText = text;
  }

  notePeers(finding: PeerFinding, text = ""): void {
    this.peerReport = { finding, text, atMs: this.clock.now() };
  }

  /** Null withdraws the order. */
  noteFoundingOrder(order: FoundingOrder | null): void {
    this.order = order;
  }

  noteSilent(addresses: readonly string[]): void {
    this.silent = addresses;
  }

  noteSurvey(survey: Survey): void {
    this.lastSurvey = survey;
    this.noteSilent(survey.addresses.flatMap(({ address, state }) => (state === "empty" ? [] : address)));
  }

  noteFounded(): void {
    this.isFounded = true;
  }

  noteLeader(incarnation: number): void {
    this.leader = { incarnation, atMs: this.clock.now() };
  }

  /** Null withdraws the last report. */
  noteArchive(report: ArchiveReport | null): void {
    this.archiveReport = report && { ...report, atMs: this.clock.now() };
  }

  /** Records a verdict, which takes effect at once. Resolves when the verdict is durable. @throws DiskError */
  async noteVerdict(verdict: Verdict): Promise<void> {
    const former = this.contents.verdict;
    if (former === verdict || (verdict === "replaced" && former !== null)) return;
    this.noteContents({ verdict });
    await this.directory.setVerdict(verdict, lifeCycleReasons[verdict]);
  }

  /** @throws DiskError */
  async noteWaits(waits: Waits | null): Promise<void> {
    if (JSON.stringify(waits) === JSON.stringify(this.waits)) return;
    this.storedWaits = waits;
    await this.directory.writeWaits(waits);
  }

  /** Clears the verdict `replaced`, because the member's own cluster has a leader after all. @throws DiskError */
  async revokeReplacement(): Promise<void> {
    if (this.contents.verdict !== "replaced") return;
    this.noteContents({ verdict: null });
    await this.directory.clearVerdicts(["replaced"]);
  }

  get peers(): PeerFinding {
    const { finding, atMs } = this.peerReport;
    return this.clock.now() - atMs > peersValidMs ? "peers-unknown" : finding;
  }

  /** Null if the last report has expired. */
  get archive(): ArchiveReport | null {
    const report = this.archiveReport;
    return report !== null && this.clock.now() - report.atMs <= report.validMs ? report : null;
  }

  /** Whether the member must stay away from its peers. */
  get isExcluded(): boolean {
    return exclusion({ directory: this.contents, doubt: this.doubt }) !== null;
  }

  /** Whether a leader of the cluster that owns the archive was heard within one lease. */
  hasHeard(owner: ArchiveReport["owner"]): boolean {
    const { leader } = this;
    if (leader === null || owner === undefined) return false;
    return leader.incarnation === owner.incarnation && this.clock.now() - leader.atMs < owner.leaseMs;
  }

  next(): Decision {
    const { running, settings, peers, isRemovalProven, doubt, archive } = this;
    const isClaimUnfinished = archive?.owner?.isClaimUnfinished ?? false;
    const step = decide({
      ...{ settings, peers, isRemovalProven, doubt, isClaimUnfinished, isRunning: running !== null },
      directory: {
        ...this.contents,
        ...(running && { data: "member", isIsolated: running.isIsolated(), isDamaged: running.isDamaged() }),
      },
      archive: this.recovery === null ? "archive-empty" : (archive?.finding ?? "archive-unknown"),
      isOwnerAlive: this.hasHeard(archive?.owner),
      lacksOrder: this.lacksOrder,
    });
    return { ...step, text: this.explain(step.reason) };
  }

  explain(reason: Step["reason"]): string {
    const { directory, peerReport, archiveReport } = this;
    if (reason === "copy")
      return `another process runs or ran with this member's ID, so this data directory is a copy, and takes no part in the cluster. To add this machine, empty the directory; to copy a cluster, restore a snapshot; to move the member here, stop the other process, delete ${directory.verdictFile(reason)} and restart this one`;
    if (reason === "replaced")
      return `a member that was rescued, or forced to be a new cluster, reports that this one was removed. This member keeps its data and ${this.settings.isStatic ? "stops" : "waits"}. ${this.settings.autoRecover ? "If that cluster continues this archive, no action is needed. Otherwise, if" : "If"} the other cluster is the right one, move this member's data directory away; otherwise stop the other cluster, and delete ${directory.verdictFile(reason)}. Then restart this member`;
    if (reason === "unfinished-restore")
      return `${directory.paths.dataDir} was being restored, or rescued from a survivor, and that was interrupted: run it again, which removes the partial data, or remove ${directory.paths.draftDir}`;
    if (reason === "awaits-init" && this.awaitsInit) {
      const places = [
        ...(this.settings.isTemporary
          ? []
          : [`that the volumes are mounted (${directory.paths.dataDir} has no data)`]),
        ...(this.recovery === null ? [] : ["the archive's URL (the archive is empty)"]),
      ];
      return `no cluster was found. If this is the first start, run "${initCommand()}" once; if not, check ${places.join(", and ")}${this.window ? `. ${this.window.describe()}` : ""}`;
    }
    if (reason === this.doubt && this.doubtText !== "") return this.doubtText;
    const meaning = lifeCycleReasons[reason];
    const text = [peerReport, archiveReport].find((report) => report?.finding === reason)?.text;
    return text || meaning.charAt(0).toLowerCase() + meaning.slice(1);
  }
}
