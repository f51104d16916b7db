/**
 * One shared machine on every replica: commands, repeats, tasks, reads and a listener, while each replica goes from release to release.
 */

import type { ClientErrorCode } from "@quorate/client";
import type { Outcome, Round } from "../../run/round.ts";
import { checkHealedMachine, type MovableWall } from "./machine-checks.ts";
import { migratingVersion, type Receipt } from "./machine-code.ts";
import { MachineDeploys, type Session } from "./machine-deploys.ts";
import { type Command, MachineLedger } from "./machine-ledger.ts";
import { dropTasksAtTimes } from "./machine-operator.ts";
import { MachineTasks } from "./machine-tasks.ts";
import type { PrimitiveUsers, Replica } from "./replica.ts";

/** `version-inactive` and `machine-stopped` have checks of their own. */
const codes: readonly ClientErrorCode[] = [
  "busy",
  "closed",
  "version-inactive",
  "command-failed",
  "machine-stopped",
];

export class MachineUsers implements PrimitiveUsers {
  readonly survivesRollback = true;
  private readonly round: Round;
  private readonly deploys: MachineDeploys;
  private readonly ledger: MachineLedger;
  private readonly tasks: MachineTasks;
  private readonly wall: MovableWall;
  private readonly paddingBytesMax: number;
  /** Whether the state is still to grow beyond one chunk, by an entry with parts. */
  private needsBallast: boolean;
  /** The sessions whose users have finished. */
  private readonly idle = new Map<Replica, Session>();

  constructor(round: Round, wall: MovableWall) {
    const { random } = round;
    const hasSmallRequests = round.hasFlag("max-request-bytes");
    this.round = round;
    this.wall = wall;
    this.ledger = new MachineLedger(round, wall);
    this.tasks = new MachineTasks(round, this.ledger);
    this.deploys = new MachineDeploys(round, this.tasks);
    this.paddingBytesMax = hasSmallRequests ? 50_000 : random.pick([40_000, 120_000, 250_000]);
    this.needsBallast = random.chance(150_000) && !hasSmallRequests;
  }

  async use(replica: Replica): Promise<void> {
    const { round, deploys, ledger } = this;
    while (!replica.hasEnded) {
      const lengthMin = ledger.length;
      const session = await deploys.open(replica, deploys.next());
      if (session === null) {
        await replica.think(200);
        continue;
      }
      if (lengthMin > 0) round.mark("opened with earlier commands");
      this.listen(session);
      let isOver = false;
      const repeat = async (waitMsMax: number, action: () => Promise<unknown>): Promise<void> => {
        while (!isOver) {
          await replica.think(round.random.below(waitMsMax));
          if (!replica.isBusy || isOver) return;
          await action();
        }
      };
      const deploy = async (): Promise<void> => {
        isOver = deploys.isReplaced(session.release);
        if (isOver) await session.copy.close();
        else if (deploys.isActivating(session))
          await deploys.activate(session, round.random.pick([5, 300, 3000, 3000]));
      };
      const paceMs = Math.min(600, round.activeMs / 5);
      await Promise.all([
        repeat(paceMs, () => this.proposeSeveral(session)),
        repeat(2 * paceMs, () => this.proposeAgain(session)),
        repeat(paceMs, () => this.read(session)),
        repeat(paceMs, deploy),
      ]);
      if (!isOver) return void this.idle.set(replica, session);
    }
  }

  operate(): Promise<void> {
    return dropTasksAtTimes(this.round, this.tasks);
  }

  checkHealed(replicas: readonly Replica[]): Promise<void> {
    const { round, ledger, deploys, tasks, wall } = this;
    return checkHealedMachine({ round, ledger, deploys, tasks, wall }, replicas, this.idle);
  }

  /** Between two changes without a command, the reported commands have no gap, not even at a restore. */
  private listen(session: Session): void {
    const { round, ledger, deploys } = this;
    const { replica, release, copy } = session;
    let last = { position: null as number | null, index: 0, nowMs: 0, version: copy.version };
    copy.onChange(({ command, input, result, index, nowMs }) => {
      const text = `${replica.name} is notified of ${input?.token ?? "a change"} with index ${index} and time ${nowMs}, after ${JSON.stringify(last)}`;
      if (index < last.index || nowMs < last.nowMs) round.failUnlessRolledBack("XP74", text);
      deploys.checkVersion(session);
      if (command === null) {
        const name = ledger.nameAt(index);
        replica.note(`is notified of a change without a command at index ${index}`);
        if (index < last.index) round.mark("reload of an earlier state");
        else if (last.version < migratingVersion && copy.version >= migratingVersion)
          round.mark(round.isActive ? "migration under faults" : "migration");
        else if (name !== null)
          round.mark(release.names.includes(name) ? "reload" : "command of another release");
      } else {
        const isNext = last.position === null || result.position === last.position + 1;
        if (!isNext || result.index !== index || result.nowMs !== nowMs || !release.names.includes(command))
          round.fail("XP73", `${text}; the result of ${command} is ${JSON.stringify(result)}`);
        ledger.noteReceipt(replica.name, input.token, result);
      }
      last = { position: result?.position ?? null, index, nowMs, version: copy.version };
    });
  }

  /** The commands of one replica take effect in the order of the calls, and with its code. */
  private async proposeSeveral(session: Session): Promise<void> {
    const { round, ledger } = this;
    const { random } = round;
    const { replica, release } = session;
    const propose = async (): Promise<number[]> => {
      const hasBallast = this.needsBallast && random.chance(200_000);
      const input = {
        mayThrow: random.chance(200_000),
        tasks: this.tasks.draw(release.names.filter((name) => name !== "reverse")),
        ...(random.chance(400_000) && { padding: new Uint8Array(random.below(this.paddingBytesMax)) }),
        ...(hasBallast && { ballastBytes: 530_000 }),
      };
      if (hasBallast) this.needsBallast = random.chance(500_000);
      const hasId = random.chance(400_000);
      const outcome = await this.propose(session, ledger.create(random.pick(release.names), input, hasId));
      if (outcome.kind === "ok" && hasId && release.idRetentionMs !== undefined)
        round.mark("id with idRetentionMs");
      if (outcome.kind !== "ok" && outcome.error.code === "command-failed" && input.tasks.length > 0)
        round.mark("command with tasks threw");
      if (outcome.kind === "ok" && hasBallast) round.mark("entry with parts");
      // Another replica's call with the same ID may be faster.
      if (outcome.kind !== "ok" || hasId) return [];
      if (outcome.value.release !== release.number)
        round.fail("XP77", `a command of release ${release.number} gets ${JSON.stringify(outcome.value)}`);
      return [outcome.value.position];
    };
    const positions = (await Promise.all(Array.from({ length: random.between(1, 3) }, propose))).flat();
    if (positions.some((position, at) => position <= (positions[at - 1] ?? -1)))
      round.failUnlessRolledBack(
        "XP73",
        `the commands of ${replica.name} ran in the order ${positions.join()}`,
      );
  }

  /** Repeats an ID of any replica and release, preferably one whose outcome nobody knows yet. */
  private async proposeAgain(session: Session): Promise<void> {
    const { random } = this.round;
    const all = this.ledger.commandsWithId.filter(({ name }) => session.release.names.includes(name));
    const open = all.filter(({ outcome }) => outcome === null);
    if (all.length > 0)
      await this.propose(session, random.pick(open.length > 0 && random.chance(700_000) ? open : all));
  }

  private async propose({ replica, release, copy }: Session, command: Command): Promise<Outcome<Receipt>> {
    const { round, ledger, deploys } = this;
    const { name, input, id } = command;
    const timeoutMs = round.random.pick([5, 300, 3000, 3000]);
    const mayBeInactive = name === "reverse" && !deploys.isMigrated;
    const outcome = await ledger.call(replica.name, command, () =>
      replica.attempt(`command ${input.token}`, copy.propose(name, input, { id, timeoutMs }), codes),
    );
    if (outcome.kind === "ok") {
      replica.note(`has run ${input.token} at position ${outcome.value.position}`);
      if (outcome.value.stateShape > 1) deploys.noteMigrated(replica.name);
      return outcome;
    }
    round.mark(`command ${outcome.kind}`);
    deploys.checkFailure(replica, release, outcome.error);
    if (outcome.error.code === "version-inactive" && !mayBeInactive)
      round.failUnlessRolledBack("XP77", `${replica.name} gets: ${outcome.error.message}`);
    return outcome;
  }

  private async read({ replica, release, copy }: Session): Promise<void> {
    const { round, ledger, deploys } = this;
    const isStale = round.random.chance(200_000);
    const lengthMin = isStale ? 0 : ledger.length;
    const mustFail = !isStale && deploys.isMigrated && release.version < migratingVersion;
    const reading = copy.read(
      ({ tokens, shape, tally, totals }) => ({
        tokens,
        shape,
        canCount: tally !== undefined && totals.draws !== undefined,
      }),
      { consistency: isStale ? "stale" : "linearizable" },
    );
    const outcome = await replica.attempt("machine read", reading, codes);
    if (outcome.kind !== "ok") return deploys.checkFailure(replica, release, outcome.error);
    const { tokens, shape, canCount } = outcome.value;
    const text = `${replica.name} with version ${release.version} reads a state`;
    ledger.noteState(replica.name, tokens, lengthMin);
    if (shape !== release.shape) round.fail("XP77", `${text} of the shape ${shape}`);
    if (release.names.includes("count") && !canCount) round.fail("XP77", `${text} without its new fields`);
    if (mustFail) round.failUnlessRolledBack("XP72", `${text} from before the migration`);
  }
}
