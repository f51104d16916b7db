/**
 * Switches a cluster to the newest version of a typed machine that all its members have.
 *
 * The members are polled, learners included, and every one must respond: a record of what a member once had would be wrong after a rollback.
 * The poll only protects availability. A member that gets older code after it has responded stops at the switch entry. So does a standby
 * that has stopped in order and returns with older code: no quorum needs it, so it is not polled.
 *
 * A migration that throws in the log must stop its member: if the entry were skipped, a replay with a fixed migration would switch where the
 * others have not. So it is kept out of the log. The members pause their commands, each tries its own code on its own state, and the entry
 * names that state. If a command has changed it after all, every member skips the entry.
 */

import type { CancelTimer } from "@quorate/foundation";
import { ByteWriter } from "@quorate/foundation/bytes";
import { definiteError, MemberError } from "@quorate/foundation/member-error";
import { ByteReader, FormatError } from "@quorate/foundation/record-reader";
import { type MachineOutcome, type MachineRunner, MigrationQueue, messageOf } from "@quorate/machine";
import { versionsOf } from "@quorate/machine/define";
import {
  describeMember,
  type Member,
  type MemberClock,
  type MemberInfo,
  nextIteration,
} from "@quorate/member";
import type { CommandGate } from "./command-gate.ts";

const pollEveryMs = 250;
const responseTimeoutMs = 1000;
/** A trial migration copies the whole state, so a failed one is not repeated at every poll. */
const retryMigrationMs = 5000;
/** Leaves time for commands between two pauses. */
const retrySwitchMs = 1000;
/** A pause times out, in case the member that requested it has failed. */
const pauseMs = 2500;
const trialTimeoutMs = 20_000;
/** A trial may also take this many times as long as the requesting member's own migration. */
const trialSlowness = 5;

/** A request is one of these numbers and a version. `ClockCheck` has the number 5. */
const requestKind = { version: 0, pause: 1, trial: 2, resume: 3, commands: 4 } as const;

/** The state on which a migration was tried, and a digest of its result. It is the same on all members that may switch. */
type MigrationTrial = { readonly changeCount: number; readonly digest: string };

/** Why a switch did not happen, and how long to wait before the next attempt. */
type Obstacle = { readonly reason: string; readonly retryMs: number };

const changedMeanwhile: Obstacle = {
  reason: "commands changed the state while the migration was tried",
  retryMs: retrySwitchMs,
};

/** Responds to the other members' polls and, while its code is newer than the active version, tries to switch. */
export class VersionSwitch {
  /** Reads share their migrations with the trials. */
  readonly migrations: MigrationQueue;
  private readonly member: Member<MachineOutcome>;
  private readonly runner: MachineRunner;
  private readonly clock: MemberClock;
  private readonly gate: CommandGate | null;
  private attempt: Promise<readonly string[]> | null = null;
  private lastObstacle: { readonly reason: string; readonly untilMs: number } | null = null;
  private snapshotSwitchCount = 0;

  /** Without a gate, only this member tries the migration and the entry has no condition. The simulator thus exposes a faulty one. */
  constructor(
    member: Member<MachineOutcome>,
    runner: MachineRunner,
    clock: MemberClock,
    gate: CommandGate | null = null,
  ) {
    this.gate = gate;
    this.member = member;
    this.runner = runner;
    this.clock = clock;
    this.migrations = new MigrationQueue(
      { isRunning: () => member.isRunning, nextIteration: () => nextIteration(clock) },
      runner,
      clock,
    );
  }

  /** Takes the member's handler for application requests, and polls until the member stops or nothing is left to do. */
  start(): void {
    this.member.onRequest((_, request) => this.respond(request));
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
    // A replay must get to the logged checksums first.
    await this.member.read(() => undefined, { consistency: "stale" });
    // The first call may join a snapshot that began before the switch.
    await this.member.snapshot();
    await this.member.snapshot();
    this.snapshotSwitchCount = switchCount;
  }

  /** The commands of a version that a responding member lacks, each with the text of an error. */
  async findLacking(version: number): Promise<ReadonlyMap<string, string>> {
    const { member } = this;
    const lacking = new Map<string, string>();
    const compare = async (peer: MemberInfo): Promise<void> => {
      const response = await this.request(peer, requestKind.commands, version, responseTimeoutMs);
      response.varint();
      if (response.remaining === 0) return;
      const names = JSON.parse(response.exactText()) as readonly string[];
      for (const name of Object.keys(this.runner.codeOf(version).commands))
        if (!names.includes(name))
          lacking.set(
            name,
            `member ${describeMember(peer)} lacks the command ${name} in version ${version} of the machine; finish the deploy, and add commands with upgrade() in future`,
          );
    };
    await Promise.allSettled(
      member
        .members()
        .filter(({ id }) => id !== member.id && !member.hasDeparted(id))
        .map(compare),
    );
    return lacking;
  }

  private get isBehind(): boolean {
    return this.runner.activeVersion < this.runner.machine.version;
  }

  /** Like {@link start}, for an owner that passes the requests to {@link respond}. */
  schedule(): void {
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
    const { member, runner, clock } = this;
    const members = await member.read(() => member.members().filter(({ id }) => !member.hasDeparted(id)));
    if (!this.isBehind) return [];
    const responses = await Promise.all(members.map((one) => this.askVersion(one)));
    const version = Math.min(runner.machine.version, ...responses.map((response) => response.version));
    if (version > runner.activeVersion) {
      if (this.lastObstacle !== null && clock.now() < this.lastObstacle.untilMs)
        return [this.lastObstacle.reason];
      const obstacle = await this.switchTo(version, members);
      // Another member may have switched meanwhile.
      if (obstacle !== null && (await member.read(() => runner.activeVersion < version))) {
        this.lastObstacle = { reason: obstacle.reason, untilMs: clock.now() + obstacle.retryMs };
        return [obstacle.reason];
      }
    }
    const lagging = responses.filter((response) => response.version < runner.machine.version);
    return this.isBehind ? lagging.map(({ reason }) => reason) : [];
  }

  private async switchTo(version: number, members: readonly MemberInfo[]): Promise<Obstacle | null> {
    const { member, runner, clock } = this;
    const startedMs = clock.now();
    try {
      // Most faulty migrations fail here, before any command is paused.
      await this.migrations.migrate(runner.codeOf(version));
    } catch (error) {
      return { reason: describeFailure(version, error), retryMs: retryMigrationMs };
    }
    // Another member may have switched meanwhile.
    if (runner.activeVersion >= version) return null;
    const timeoutMs = Math.max(trialTimeoutMs, trialSlowness * (clock.now() - startedMs));
    if (this.gate === null) {
      await member.propose(runner.encode({ kind: "switch", version }));
      return null;
    }
    const requestAll = (kind: number): Promise<unknown> =>
      Promise.allSettled(members.map((peer) => this.request(peer, kind, version, responseTimeoutMs)));
    try {
      await requestAll(requestKind.pause);
      const agreed = agreementOf(
        version,
        await Promise.all(members.map((peer) => this.askForTrial(peer, version, timeoutMs))),
      );
      if ("reason" in agreed) return agreed;
      await member.propose(runner.encode({ kind: "switch", version, changeCount: agreed.changeCount }));
      return runner.activeVersion < version ? changedMeanwhile : null;
    } finally {
      await requestAll(requestKind.resume);
    }
  }

  private async askVersion(peer: MemberInfo): Promise<{ readonly version: number; readonly reason: string }> {
    try {
      const version = (await this.request(peer, requestKind.version, 0, responseTimeoutMs)).varint();
      return { version, reason: `member ${describeMember(peer)} has version ${version}` };
    } catch (error) {
      if (!(error instanceof MemberError || error instanceof FormatError)) throw error;
      return { version: 0, reason: `member ${describeMember(peer)} does not respond; start or remove it` };
    }
  }

  private async askForTrial(
    peer: MemberInfo,
    version: number,
    timeoutMs: number,
  ): Promise<MigrationTrial | Obstacle> {
    try {
      const response = await this.request(peer, requestKind.trial, version, timeoutMs);
      return { changeCount: response.varint(), digest: response.exactText() };
    } catch (error) {
      if (!(error instanceof MemberError || error instanceof FormatError)) throw error;
      const hasFailed = error instanceof MemberError && error.code === "version-inactive";
      return {
        reason: `on member ${describeMember(peer)}, ${hasFailed ? "" : "the migration could not be tried: "}${error.message}`,
        retryMs: hasFailed ? retryMigrationMs : retrySwitchMs,
      };
    }
  }

  private async request(
    peer: MemberInfo,
    kind: number,
    version: number,
    timeoutMs: number,
  ): Promise<ByteReader> {
    const request = new ByteWriter().varint(kind).varint(version).copy();
    return new ByteReader(await this.member.request(peer.id, request, timeoutMs));
  }

  async respond(request: Uint8Array): Promise<Uint8Array> {
    const reader = new ByteReader(request);
    const [kind, version] = [reader.varint(), reader.varint()];
    if (kind === requestKind.trial) {
      const { changeCount, digest } = await this.runTrial(version);
      return new ByteWriter().varint(changeCount).text(digest).copy();
    }
    if (kind === requestKind.pause) {
      this.gate?.pause(pauseMs);
      await this.gate?.drain();
    } else if (kind === requestKind.resume) this.gate?.resume();
    const response = new ByteWriter().varint(this.runner.machine.version);
    const code = versionsOf(this.runner.machine).find((one) => one.version === version);
    if (kind === requestKind.commands && code !== undefined)
      response.text(JSON.stringify(Object.keys(code.commands)));
    return response.copy();
  }

  /** @throws MemberError `version-inactive`, and the errors of a read */
  private async runTrial(version: number): Promise<MigrationTrial> {
    const { clock, gate } = this;
    await this.member.read(() => undefined);
    const startedMs = clock.now();
    const prolong = (): void => {
      gate?.prolong(pauseMs);
      cancel = clock.setTimer(prolong, pauseMs / 2);
    };
    let cancel: CancelTimer = () => undefined;
    prolong();
    try {
      const migration = await this.migrations.migrate(this.runner.codeOf(version));
      // A large state takes long, and perhaps longer on the other members.
      gate?.prolong(pauseMs + clock.now() - startedMs);
      const { changeCount } = migration;
      // Until the first entry, the members may have different initial states.
      return { changeCount, digest: changeCount === 0 ? "" : migration.finish().digest };
    } catch (error) {
      throw this.member.isRunning
        ? definiteError("version-inactive", describeFailure(version, error))
        : error;
    } finally {
      cancel();
    }
  }
}

/** The trial that all members have in common, or why there is none. */
function agreementOf(
  version: number,
  responses: readonly (MigrationTrial | Obstacle)[],
): MigrationTrial | Obstacle {
  const obstacle = responses.find((response) => "reason" in response);
  if (obstacle !== undefined) return obstacle;
  const [first, ...others] = responses as readonly [MigrationTrial, ...MigrationTrial[]];
  if (others.some(({ changeCount }) => changeCount !== first.changeCount)) return changedMeanwhile;
  if (others.every(({ digest }) => digest === first.digest)) return first;
  return {
    reason: `the migration to version ${version} has different results on the members; it must be deterministic, and the same on all`,
    retryMs: retryMigrationMs,
  };
}

function describeFailure(version: number, error: unknown): string {
  return `the migration to version ${version} fails: ${messageOf(error)}`;
}
