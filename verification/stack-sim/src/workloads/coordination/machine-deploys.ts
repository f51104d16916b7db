/**
 * The deploys of the simulated application: which release a replica opens, and what it may then see of the migration.
 */

import { ClientError } from "@quorate/client";
import type { Round } from "../../run/round.ts";
import { type Copy, drawRelease, migratingVersion, type Release } from "./machine-code.ts";
import type { MachineTasks } from "./machine-tasks.ts";
import type { Replica } from "./replica.ts";

export const machineName = "list";

/** A copy while a replica has it open. */
export type Session = { readonly replica: Replica; readonly release: Release; readonly copy: Copy };

export class MachineDeploys {
  /** Whether any replica has seen the migration. */
  isMigrated = false;
  private readonly round: Round;
  private readonly tasks: MachineTasks;
  /** From then on, most releases have the `migrate`. Before, only canaries do. */
  private readonly deployMs: number;
  /** Whether replicas request the migration during the faults. */
  private readonly activatesEarly: boolean;
  private releases = 0;
  private hasOpened = false;
  /** Whether the migration was requested, or a release that has it may have found the store empty. */
  private mayBeMigrated = false;

  constructor(round: Round, tasks: MachineTasks) {
    const [share, activatesEarly] = round.nextOf("deploy", [
      [0.2, true],
      [0.5, true],
      [0.3, false],
      [0.35, true],
      [0, true],
    ] as const);
    this.round = round;
    this.tasks = tasks;
    this.deployMs = round.nowMs + round.activeMs * share;
    this.activatesEarly = activatesEarly;
  }

  /** The release for a replica that opens the machine now. */
  next(): Release {
    const isException = this.hasOpened && this.round.random.chance(this.isDeploying ? 150_000 : 400_000);
    if (isException) this.round.mark(this.isDeploying ? "rollback" : "canary");
    return this.draw(this.isDeploying !== isException);
  }

  /** A complete release has every command and handler. */
  draw(hasMigrate: boolean, isComplete = false): Release {
    const { round } = this;
    const version = (hasMigrate ? migratingVersion : 1) + round.random.below(2);
    return drawRelease(round.random, ++this.releases, version, {
      isComplete,
      hasFaults: () => round.isActive,
    });
  }

  /** Draws whether a replica closes its copy now, to open another release. */
  isReplaced({ version }: Release): boolean {
    return this.round.random.chance(this.isDeploying && version < migratingVersion ? 800_000 : 120_000);
  }

  /** Draws whether a replica requests the migration now. A canary's request must fail while older code runs. */
  isActivating({ release, copy }: Session): boolean {
    const isPending = release.version >= migratingVersion && copy.version < migratingVersion;
    return isPending && this.activatesEarly && this.round.random.chance(700_000);
  }

  /** Resolves to null if the cluster has failed. `isRepaired` makes the handlers work even on a broken replica. */
  async open(replica: Replica, release: Release, isRepaired = false): Promise<Session | null> {
    const { round } = this;
    const { number, version, machine, names, idRetentionMs } = release;
    let [isOpen, stops] = [false, 0];
    const onError = (error: Error): void => {
      if (this.tasks.isExpected(error)) return;
      if (!isStop(error)) return replica.checkError("machine", error, []);
      const { leases, failures } = replica.connections;
      const text = `${replica.name} with version ${version} reports: ${error.message}`;
      this.checkFailure(replica, release, error);
      round.mark(isOpen ? "old code stopped" : "opened past the migration");
      if (++stops > 1) round.failUnlessRolledBack("XP78", `${text}, and not for the first time`);
      // A migration may pass old code only while that has lost its record.
      if (isOpen && failures === 0 && !leases.hasAnyLapsed) round.failUnlessRolledBack("XP77", text);
    };
    this.mayBeMigrated ||= !this.hasOpened && version >= migratingVersion;
    const effects = this.tasks.handlersOf(replica, release, !isRepaired && this.tasks.isBroken(replica));
    const opening = replica.client.machine(machineName, machine, { onError, effects, idRetentionMs });
    const opened = await replica.attempt("machine", opening, ["busy", "machine-stopped"]);
    if (opened.kind !== "ok") {
      if (isStop(opened.error))
        round.fail("XP78", `${replica.name} cannot open version ${version}: ${opened.error.message}`);
      return null;
    }
    isOpen = this.hasOpened = true;
    replica.note(
      `has opened release ${number}, of version ${version} with ${[...names, ...release.handlers].join()}`,
    );
    const session = { replica, release, copy: opened.value };
    this.checkVersion(session);
    return session;
  }

  /** Resolves to the reason of a failure, or to null. */
  async activate(session: Session, timeoutMs: number): Promise<string | null> {
    const { replica, copy } = session;
    this.mayBeMigrated = true;
    replica.note("requests the migration");
    const outcome = await replica.attempt("activate", copy.activate({ timeoutMs }), [
      "version-inactive",
      "busy",
      "closed",
    ]);
    if (outcome.kind !== "ok") return outcome.error.message;
    if (copy.version < migratingVersion)
      this.round.failUnlessRolledBack("XP77", `${replica.name} has version ${copy.version} after activate()`);
    this.checkVersion(session);
    return null;
  }

  /** A version without a `migrate` is active at once. */
  checkVersion({ replica, release, copy: { version } }: Session): void {
    const isMigrated = version >= migratingVersion;
    if (isMigrated) this.noteMigrated(replica.name);
    if (version < (isMigrated ? release.version : Math.min(release.version, migratingVersion - 1)))
      this.round.fail(
        "XP77",
        `${replica.name} with version ${release.version} has ${version} as the active one`,
      );
  }

  /** Only code that lacks the migration may fail with `machine-stopped`, and only for that reason. */
  checkFailure(replica: Replica, { version }: Release, error: Error): void {
    if (!isStop(error)) return;
    if (version >= migratingVersion || !error.message.includes(`version ${migratingVersion} is active`))
      this.round.fail("XP78", `${replica.name} with version ${version} has stopped: ${error.message}`);
    this.noteMigrated(replica.name);
  }

  /** A restore can empty the store, which then starts at the newest version again. */
  noteMigrated(who: string): void {
    this.isMigrated = true;
    if (!this.mayBeMigrated)
      this.round.failUnlessRolledBack("XP77", `${who} sees a migration that nobody has requested`);
  }

  private get isDeploying(): boolean {
    return this.round.nowMs >= this.deployMs;
  }
}

export function isStop(error: Error): boolean {
  return error instanceof ClientError && error.code === "machine-stopped";
}
