/**
 * Switches a cluster to the newest version of a typed machine that all its members have.
 *
 * The members are asked, learners included, and every one must respond: a record of what a member once had would be wrong after a
 * rollback. The poll only protects availability. A member that gets older code after it has responded stops at the switch entry.
 */

import { ByteWriter } from "@quorate/bytes";
import type { MemberClock } from "../clock.ts";
import { ByteReader, FormatError } from "../format.ts";
import type { Member } from "../member.ts";
import { MemberError } from "../member-error.ts";
import { describeMember, type MemberInfo } from "../replica/roster.ts";
import { type MachineOutcome, type MachineRunner, messageOf } from "./machine-runner.ts";

const pollEveryMs = 250;
const responseTimeoutMs = 1000;
/** A trial migration copies the whole state, so a failed one is not repeated at every poll. */
const retryMigrationMs = 5000;

/** Responds to the other members' polls and, while its code is newer than the active version, tries to switch. */
export class VersionSwitch {
  private readonly member: Member<MachineOutcome>;
  private readonly runner: MachineRunner;
  private readonly clock: MemberClock;
  private attempt: Promise<readonly string[]> | null = null;
  private failedMigration: { readonly reason: string; readonly atMs: number } | null = null;
  private snapshotSwitchCount = 0;

  constructor(member: Member<MachineOutcome>, runner: MachineRunner, clock: MemberClock) {
    this.member = member;
    this.runner = runner;
    this.clock = clock;
  }

  /** Takes the member's handler for application requests, and polls until the member stops or nothing is left to do. */
  start(): void {
    this.member.onRequest(async () => new ByteWriter().varint(this.runner.machine.version).copy());
    this.schedule();
  }

  /**
   * Switches as far as possible. Returns what keeps this member's own version from being active; empty if it is.
   * @throws MemberError without a quorum
   */
  trySwitch(): Promise<readonly string[]> {
    this.attempt ??= this.switchOnce().finally(() => {
      this.attempt = null;
    });
    return this.attempt;
  }

  /** Takes a snapshot after a switch, so that the next start does not need the earlier versions' code. */
  async saveSwitch(): Promise<void> {
    const { switchCount } = this.runner;
    if (switchCount === this.snapshotSwitchCount) return;
    // The first call may join a snapshot that began before the switch.
    await this.member.snapshot();
    await this.member.snapshot();
    this.snapshotSwitchCount = switchCount;
  }

  private get isBehind(): boolean {
    return this.runner.activeVersion < this.runner.machine.version;
  }

  private schedule(): void {
    const { member, runner } = this;
    if (!member.isRunning || (!this.isBehind && runner.switchCount === this.snapshotSwitchCount)) return;
    this.clock.setTimer(() => void this.poll(), pollEveryMs);
  }

  private async poll(): Promise<void> {
    try {
      if (this.isBehind && this.member.isLeader) await this.trySwitch();
      await this.saveSwitch();
    } catch (error) {
      if (!(error instanceof MemberError))
        this.member.fail("the machine's version could not be switched", error);
    }
    this.schedule();
  }

  private async switchOnce(): Promise<readonly string[]> {
    const { member, runner } = this;
    const members = await member.read(() => member.members());
    if (!this.isBehind) return [];
    const responses = await Promise.all(members.map((one) => this.ask(one)));
    const version = Math.min(runner.machine.version, ...responses.map((response) => response.version));
    if (version > runner.activeVersion) {
      const failure = this.tryMigration(version);
      if (failure !== null) return [failure];
      await member.propose(runner.encode({ kind: "switch", version }));
    }
    const lagging = responses.filter((response) => response.version < runner.machine.version);
    return this.isBehind ? lagging.map(({ reason }) => reason) : [];
  }

  private async ask(peer: MemberInfo): Promise<{ readonly version: number; readonly reason: string }> {
    try {
      const version = new ByteReader(
        await this.member.request(peer.id, new Uint8Array(), responseTimeoutMs),
      ).varint();
      return { version, reason: `member ${describeMember(peer)} has version ${version}` };
    } catch (error) {
      if (!(error instanceof MemberError || error instanceof FormatError)) throw error;
      return { version: 0, reason: `member ${describeMember(peer)} does not respond; start or remove it` };
    }
  }

  /** A migration that fails in the log stops every member, so it first runs on a copy. Returns the failure, or null. */
  private tryMigration(version: number): string | null {
    const { failedMigration, runner, clock } = this;
    if (failedMigration !== null && clock.now() - failedMigration.atMs < retryMigrationMs)
      return failedMigration.reason;
    try {
      runner.stateFor(runner.codeOf(version));
      return null;
    } catch (error) {
      const reason = `the migration to version ${version} fails: ${messageOf(error)}`;
      this.failedMigration = { reason, atMs: clock.now() };
      return reason;
    }
  }
}
