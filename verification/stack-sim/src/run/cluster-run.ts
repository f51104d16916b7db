/**
 * Drives a run on any testbed: starts the cluster, then runs rounds of workloads and checks that the cluster recovers after each.
 */

import { setMaxListeners } from "node:events";
import type { ServerMachine } from "@quorate/testkit/testbed";
import { Round, RoundState, type RunContext, users, type Workload } from "./round.ts";

/** The invariants of every run. */
export const runInvariants = {
  X1: "a healed cluster serves on every member",
  X2: "workloads finish on a healed cluster",
  X3: "members agree on the stored keys",
  X4: "a server exits, or reports damage, only for a known cause",
  X5: "the pause of an application does not use up the timeout of its call",
};

/** Limits, in milliseconds, for operators to finish, for the cluster to serve, and for the final checks. */
const operationsMsMax = 120_000;
const recoveryMsMax = 60_000;
const checksMsMax = 120_000;

/** Starts and ends the faults of a round. */
export type RoundFaults = { begin(): void; end(): void | Promise<void> };

/** Unwinds a run whose violation has been recorded. */
export class RunAborted extends Error {}

export class ClusterRun {
  private readonly context: RunContext;
  private readonly workloads: readonly Workload[];
  private rounds = 0;
  /** The last note of each workload, which explains where it is stuck. */
  private readonly lastNotes = new Map<string, string>();

  constructor(context: RunContext, workloads: readonly Workload[]) {
    const { recorder } = context;
    const note = (source: string, text: string): void => {
      this.lastNotes.set(source, text);
      recorder.note(source, text);
    };
    this.context = { ...context, recorder: { ...recorder, note } };
    this.workloads = workloads;
  }

  /** Starts the founders and creates the users. @throws RunAborted */
  async start(founders: readonly ServerMachine[]): Promise<void> {
    for (const workload of this.workloads) await workload.prepare?.(this.context);
    const state = new RoundState();
    const round = new Round(this.context, state, "cluster", 0, 0);
    try {
      const setUp = this.setUp(round, founders);
      await this.within(recoveryMsMax, "X1", () => "the new cluster does not serve", setUp);
    } finally {
      await this.release(state);
    }
  }

  /** Runs one round, and returns whether it rolled the data back. @throws RunAborted, and whatever a workload throws */
  async round(activeMs: number, faults: RoundFaults, workloads = this.workloads): Promise<boolean> {
    const state = new RoundState();
    setMaxListeners(0, state.active.signal);
    const number = ++this.rounds;
    const roundOf = (name: string): Round => new Round(this.context, state, name, number, activeMs);
    const own = roundOf("cluster");
    const running = new Set(workloads.map(({ name }) => name));
    const stuck = (): string =>
      [...running].map((name) => `${name} (${this.lastNotes.get(name) ?? "no trace"})`).join("; ");
    faults.begin();
    const works = workloads.map((workload) => ({
      limitMs: workload.checksMsMax ?? checksMsMax,
      done: workload.run(roundOf(workload.name)).then(() => running.delete(workload.name)),
    }));
    const phases = async (): Promise<void> => {
      await own.sleep(activeMs);
      await faults.end();
      own.note("the faults have ended");
      state.active.abort();
      await this.within(
        // The other operators wait for a recovery.
        own.isCombined &&
          workloads.some(({ name }) => ["disaster", "archive-restore", "archive-recovery"].includes(name))
          ? 3 * operationsMsMax
          : operationsMsMax,
        "X2",
        () => `an operator does not finish: ${stuck()}`,
        settle(state),
      );
      await this.within(recoveryMsMax, "X1", () => "a member does not serve", this.untilServing(own));
      own.note("the cluster is healed");
      state.healed.resolve();
      await Promise.all(
        works.map(({ limitMs, done }) =>
          this.within(limitMs, "X2", () => `a workload does not finish: ${stuck()}`, done),
        ),
      );
      await this.within(
        recoveryMsMax,
        "X1",
        () => "the members cannot be compared",
        this.compareMembers(own),
      );
    };
    try {
      await Promise.all([...works.map(({ done }) => done), phases()]);
    } finally {
      state.active.abort();
      await this.release(state);
    }
    return own.isRolledBack;
  }

  private async setUp(round: Round, founders: readonly ServerMachine[]): Promise<void> {
    const starter = this.workloads.find((workload) => workload.bootstrap !== undefined);
    if (starter === undefined) for (const machine of founders) machine.start();
    else await starter.bootstrap?.(round, founders);
    await this.untilServing(round);
    if (round.hasFlag("join")) round.noteEffect("self-forming");
    if (round.hasFlag("encrypted-prefixes")) round.noteEffect("encryption");
    if (round.features.auth === "off") return;
    const { auth, maintenance } = round.client(round.startApplication("setup"), "root");
    const ensure = async (call: () => Promise<void>): Promise<void> => {
      for (;;) {
        const outcome = await round.attempt(call());
        if (outcome.kind === "ok" || outcome.error.code === "already-exists") return;
        round.note(`retrying after: ${outcome.error.message}`);
        await round.sleep(200);
      }
    };
    for (const { username, password } of Object.values(users)) {
      await ensure(() => auth.addUser(username, password));
      await ensure(() => auth.addRole(username));
      await ensure(() => auth.grantRole(username, username));
    }
    await ensure(() => auth.grantPermission("app", "readwrite", { prefix: "" }));
    if (round.features.auth === "on") {
      await ensure(() => auth.enable());
      round.noteEffect("authentication");
    }
    // Any fault may lead to a recovery, which must not lose the users.
    if (founders.some(({ flags }) => flags.has("archive-auto-recover")))
      await round.insist(() => maintenance.waitForArchive());
  }

  private async untilServing(round: Round): Promise<void> {
    const application = round.startApplication("probe");
    for (const { clientUrl } of round.enabledMachines) {
      const client = round.client(application, "root", { endpoints: [clientUrl] });
      await round.insist(() => client.put(`${round.prefix}probe`, clientUrl));
      await round.insist(() => client.get(`${round.prefix}probe`));
    }
  }

  /** Every member must return the same keys at one revision. Leases that expire meanwhile do not change that revision. */
  private async compareMembers(round: Round): Promise<void> {
    const application = round.startApplication("compare");
    const machines = round.enabledMachines;
    const clients = machines.map(({ clientUrl }) =>
      round.client(application, "root", { endpoints: [clientUrl] }),
    );
    const listings = await round.insist(async () => {
      const texts: string[] = [];
      let revision = 0;
      for (const client of clients) {
        const result = await client.range({ prefix: "" }, { revision });
        revision ||= result.revision;
        texts.push(
          result.keyValues.map((one) => `${one.keyText()}@${one.modRevision}=${one.text()}`).join("\n"),
        );
      }
      return texts;
    });
    const other = listings.findIndex((text) => text !== listings[0]);
    if (other >= 0)
      round.fail(
        "X3",
        `${machines[0]?.name} and ${machines[other]?.name} return different keys at the same revision`,
      );
  }

  private async release({ clients, applications }: RoundState): Promise<void> {
    // A graceful close waits for a response or a timeout, and a killed process gets neither.
    const closing = [...clients].map(async ([client, application]) =>
      application.isAlive() ? client.close() : client.destroy(),
    );
    try {
      await this.within(checksMsMax, "X2", () => "a client does not close", Promise.all(closing));
    } finally {
      for (const application of applications) application.kill();
    }
  }

  private async within(
    limitMs: number,
    invariant: string,
    describe: () => string,
    work: Promise<unknown>,
  ): Promise<void> {
    const { testbed, recorder } = this.context;
    const { promise: expired, reject } = Promise.withResolvers<never>();
    const cancel = testbed.clock.setTimer(() => {
      const exits = testbed.machines.flatMap(({ name, isEnabled, lastExit }) =>
        isEnabled && lastExit !== null ? [`; ${name} exited: ${lastExit}`] : [],
      );
      const last = invariant === "X1" ? ` (${this.lastNotes.get("cluster") ?? "no trace"})` : "";
      recorder.violation(invariant, `after ${limitMs / 1000} s, ${describe()}${last}${exits.join("")}`);
      reject(new RunAborted());
    }, limitMs);
    await Promise.race([work, expired]).finally(cancel);
  }
}

async function settle({ operations }: RoundState): Promise<void> {
  while (operations.size > 0) await Promise.allSettled(operations);
}
