/**
 * One shared machine on every replica: commands, repeats, reads and a listener, and in most runs a rolling deploy of its second version.
 */

import { ClientError, type ClientErrorCode } from "@quorate/client";
import type { Outcome, Round } from "../../run/round.ts";
import { checkHealedMachine, machineName } from "./machine-checks.ts";
import { type Copy, type Receipt, version1, version2 } from "./machine-code.ts";
import { type Command, MachineLedger } from "./machine-ledger.ts";
import type { PrimitiveUsers, Replica, WallTime } from "./replica.ts";

/** A copy while a replica has it open. */
type Session = {
  readonly replica: Replica;
  readonly copy: Copy;
  readonly codeVersion: number;
  /** Aborted when the replica is to close the copy. */
  readonly over: AbortController;
};

/** `machine-stopped` is judged where `onError` gets it. */
const codes: readonly ClientErrorCode[] = ["busy", "version-inactive", "command-failed", "machine-stopped"];

export class MachineUsers implements PrimitiveUsers {
  readonly survivesRollback = true;
  private readonly round: Round;
  private readonly ledger: MachineLedger;
  /** When the deploy of version 2 begins. It ends on the healed cluster at the latest. */
  private readonly deployMs: number;
  private readonly weightBytesMax: number;
  /** Whether the state is still to grow beyond one chunk of a checkpoint. */
  private needsBallast: boolean;
  /** The copies of version 2 whose users have finished. */
  private readonly idle = new Map<Replica, Copy>();

  constructor(round: Round, wall: WallTime) {
    const { random } = round;
    this.round = round;
    this.ledger = new MachineLedger(round, wall);
    this.deployMs = round.nowMs + round.activeMs * round.nextOf("deploy", [0.2, 0.5, 0.35, 0]);
    this.weightBytesMax = random.pick([20_000, 60_000, 200_000]);
    this.needsBallast = random.chance(150_000) && !round.hasFlag("max-request-bytes");
  }

  async use(replica: Replica): Promise<void> {
    const { round } = this;
    while (!replica.hasEnded) {
      const session = await this.open(replica, round.isActive && round.nowMs < this.deployMs ? 1 : 2);
      if (session === null) {
        await replica.think(200);
        continue;
      }
      const { copy, codeVersion, over } = session;
      const repeat = async (waitMsMax: number, action: () => Promise<unknown>): Promise<void> => {
        for (;;) {
          await replica.think(round.random.below(waitMsMax));
          if (!replica.isBusy || over.signal.aborted) return;
          await action();
        }
      };
      const closeForDeploy = async (): Promise<void> => {
        await round.think(Math.max(0, this.deployMs - round.nowMs) + round.random.below(round.activeMs / 5));
        await replica.sleep(0);
        over.abort();
        await copy.close();
      };
      const paceMs = Math.min(600, round.activeMs / 5);
      await Promise.all([
        repeat(paceMs, () => this.proposeSeveral(session)),
        repeat(2 * paceMs, () => this.proposeAgain(session)),
        repeat(paceMs, () => this.read(session)),
        codeVersion === 1 ? closeForDeploy() : null,
      ]);
      if (codeVersion === 2) return void this.idle.set(replica, copy);
    }
  }

  checkHealed(replicas: readonly Replica[]): Promise<void> {
    return checkHealedMachine(this.round, this.ledger, replicas, this.idle);
  }

  private async open(replica: Replica, codeVersion: number): Promise<Session | null> {
    const { round } = this;
    const over = new AbortController();
    const onError = (error: Error): void => {
      if (!(error instanceof ClientError && error.code === "machine-stopped"))
        return replica.checkError("machine", error, []);
      over.abort();
      this.checkStop(replica, codeVersion, error);
    };
    const lengthMin = this.ledger.length;
    const code = codeVersion === 1 ? (version1 as unknown as typeof version2) : version2;
    const opened = await replica.attempt(
      "machine",
      replica.client.machine(machineName, code, { onError }),
      codes,
    );
    if (opened.kind !== "ok") {
      if (opened.error.code === "machine-stopped" && codeVersion === 2) onError(opened.error);
      return null;
    }
    replica.note(`has opened the machine with version ${codeVersion}`);
    if (lengthMin > 0) round.mark("opened with earlier commands");
    const session = { replica, copy: opened.value, codeVersion, over };
    this.listen(session);
    return session;
  }

  /** Only old code may stop, at a switch that has happened while the replica had lost its record. */
  private checkStop(replica: Replica, codeVersion: number, { message }: Error): void {
    const { round } = this;
    const { leases, failures } = replica.connections;
    const text = `${replica.name} with version ${codeVersion} reports: ${message}`;
    round.mark("old code stopped");
    if (codeVersion === 2 || !message.includes("version 2 is active")) round.fail("XP78", text);
    else if (failures === 0 && !leases.hasAnyLapsed) round.failUnlessRolledBack("XP77", text);
  }

  /** Without a reload between them, the reported commands have no gap, not even at a restore. */
  private listen({ replica, copy }: Session): void {
    const { round, ledger } = this;
    let last = { position: null as number | null, index: 0, nowMs: 0, version: copy.version };
    copy.onChange(({ command, input, result, index, nowMs }) => {
      const text = `${replica.name} is notified of ${input?.token ?? "a reload"} with index ${index} and time ${nowMs}, after ${JSON.stringify(last)}`;
      if (index < last.index || nowMs < last.nowMs) round.failUnlessRolledBack("XP74", text);
      if (command === null) {
        replica.note(`has reloaded the machine at index ${index}`);
        if (index < last.index) round.mark("reload of an earlier state");
        else if (copy.version === last.version) round.mark("reload");
        else round.mark(round.isActive ? "switch under faults" : "switch");
      } else {
        const isNext = last.position === null || result.position === last.position + 1;
        if (!isNext || result.index !== index || result.nowMs !== nowMs)
          round.fail("XP73", `${text}; its result is ${JSON.stringify(result)}`);
        ledger.noteReceipt(replica.name, input.token, result);
      }
      last = { position: result?.position ?? null, index, nowMs, version: copy.version };
    });
  }

  /** The commands of one replica take effect in the order of the calls. */
  private async proposeSeveral(session: Session): Promise<void> {
    const { round, ledger } = this;
    const { random } = round;
    const propose = async (): Promise<number[]> => {
      const name = session.codeVersion === 2 && random.chance(150_000) ? "appendNew" : "append";
      const input = {
        weightBytes: random.below(this.weightBytesMax),
        mayThrow: random.chance(200_000),
        ...(this.needsBallast && { ballastBytes: 530_000 }),
      };
      this.needsBallast = false;
      const hasId = random.chance(400_000);
      const outcome = await this.propose(session, ledger.create(name, input, hasId));
      // Another replica's call with the same ID may be faster.
      return outcome.kind === "ok" && !hasId ? [outcome.value.position] : [];
    };
    const positions = (await Promise.all(Array.from({ length: random.between(1, 3) }, propose))).flat();
    if (positions.some((position, at) => position <= (positions[at - 1] ?? -1)))
      round.failUnlessRolledBack(
        "XP73",
        `the commands of ${session.replica.name} ran in the order ${positions.join()}`,
      );
  }

  /** Repeats an ID of any replica, preferably one whose outcome nobody knows yet. */
  private async proposeAgain(session: Session): Promise<void> {
    const { random } = this.round;
    const all = this.ledger.commandsWithId.filter(
      ({ name }) => name === "append" || session.codeVersion === 2,
    );
    const open = all.filter(({ outcome }) => outcome === null);
    if (all.length > 0)
      await this.propose(session, random.pick(open.length > 0 && random.chance(700_000) ? open : all));
  }

  private async propose({ replica, copy }: Session, command: Command): Promise<Outcome<Receipt>> {
    const { name, input, id } = command;
    const timeoutMs = this.round.random.pick([5, 300, 3000, 3000]);
    const outcome = await this.ledger.call(replica.name, command, () =>
      replica.attempt(`command ${input.token}`, copy.propose(name, input, { id, timeoutMs }), [
        ...codes,
        "closed",
      ]),
    );
    if (outcome.kind === "ok") replica.note(`has run ${input.token} at position ${outcome.value.position}`);
    else this.round.mark(`command ${outcome.kind}`);
    return outcome;
  }

  private async read({ replica, copy, codeVersion }: Session): Promise<void> {
    const { round, ledger } = this;
    const isStale = round.random.chance(200_000);
    const lengthMin = isStale ? 0 : ledger.length;
    const reading = copy.read(({ tokens, version }) => ({ tokens, version }), {
      consistency: isStale ? "stale" : "linearizable",
    });
    const outcome = await replica.attempt("machine read", reading, [...codes, "closed"]);
    if (outcome.kind !== "ok") return;
    const { tokens, version } = outcome.value;
    ledger.noteState(replica.name, tokens, lengthMin);
    if (version !== codeVersion)
      round.fail("XP77", `${replica.name} with version ${codeVersion} reads a state of version ${version}`);
  }
}
