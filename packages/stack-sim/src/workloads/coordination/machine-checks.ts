/**
 * The final checks of a shared machine, on a cluster that is healed or was restored.
 */

import { ClientError } from "@quorate/client";
import type { Round } from "../../run/round.ts";
import { untilHealed } from "../../run/until-healed.ts";
import { type Copy, divergingVersion2, version2 } from "./machine-code.ts";
import type { MachineLedger } from "./machine-ledger.ts";
import type { Replica } from "./replica.ts";

export const machineName = "list";

/** Enough to make a checkpoint due, whatever the size of the state. */
const heavyBytes = 700_000;

type Scene = {
  readonly round: Round;
  readonly ledger: MachineLedger;
  readonly copies: ReadonlyMap<Replica, Copy>;
  /** Any of them. */
  readonly replica: Replica;
  readonly copy: Copy;
};

/** `idle` gets each replica's copy of version 2 once its users have finished. */
export async function checkHealedMachine(
  round: Round,
  ledger: MachineLedger,
  replicas: readonly Replica[],
  idle: ReadonlyMap<Replica, Copy>,
): Promise<void> {
  await untilHealed(round, "XP77", async () => {
    const late = replicas.find((one) => idle.get(one)?.version !== 2);
    return late === undefined ? null : `version 2 is not active on ${late.name}`;
  });
  const copies = new Map([...idle].filter(([one]) => replicas.includes(one)));
  const [replica, copy] = round.random.pick([...copies]);
  const scene = { round, ledger, copies, replica, copy };
  if (round.isRolledBack) await checkRestored(scene);
  else await markCheckpoints(scene);
  if (round.nextOf("divergence", [true, false])) await checkDivergence(scene);
  else await append(scene, heavyBytes);
  await checkTrimmed(scene);
  await checkStates(scene);
}

/** Resolves to the command's index. */
async function append({ round, ledger, replica, copy }: Scene, weightBytes: number): Promise<number> {
  const command = ledger.create("appendNew", { weightBytes }, true);
  let index = 0;
  await untilHealed(round, "XP76", async () => {
    const outcome = await ledger.call(replica.name, command, () =>
      round.attempt(copy.propose(command.name, command.input, { id: command.id })),
    );
    if (outcome.kind !== "ok") return `a command of ${replica.name} fails: ${outcome.error.message}`;
    index = outcome.value.index;
    return null;
  });
  return index;
}

/** The keys of the machine, after its prefix. */
async function listKeys({ round, replica }: Scene): Promise<readonly string[]> {
  const prefix = `${round.prefix}machine/${machineName}/`;
  const { keyValues } = await round.insist(() => replica.client.range({ prefix }, { keysOnly: true }));
  return keyValues.map((keyValue) => keyValue.keyText().slice(prefix.length));
}

/** The first checkpoint is the initial state. Each later one has trimmed the log. */
async function markCheckpoints(scene: Scene): Promise<void> {
  const [first = ""] = await listKeys(scene);
  const epoch = Number.parseInt(first.slice("checkpoint/".length), 10);
  if (epoch > 1) scene.round.mark("checkpoints and trims under faults");
}

/** Every replica that has outlived the former cluster serves the new one, and indexes go on rising. */
async function checkRestored(scene: Scene): Promise<void> {
  const { round, ledger, copies } = scene;
  for (const [replica, copy] of copies) {
    const { highestIndex } = ledger;
    const index = await append({ ...scene, replica, copy }, 0);
    if (index <= highestIndex && !round.reissuesRevisions)
      round.fail(
        "XP74",
        `after a restore, ${replica.name} gets the index ${index}; it was ${highestIndex} before`,
      );
  }
  round.mark("served after a restore");
}

/** A further replica with faulty code is the first to report its state at a checkpoint. `onError` shows if another one stops. */
async function checkDivergence(scene: Scene): Promise<void> {
  const { round, copies } = scene;
  // A replica that is alone is a majority, so the leases that the faults have endangered must have expired or been renewed.
  await round.sleep(3500);
  await untilHealed(round, "XP78", async () => {
    const count = (await listKeys(scene)).filter((key) => key.startsWith("running/replica/")).length;
    return count === copies.size ? null : `${count} replicas are listed as running, not ${copies.size}`;
  });
  const reports: Error[] = [];
  const client = round.client(round.startApplication("diverging"), "app", {
    coordination: { prefix: round.prefix },
  });
  const onError = (error: Error): void => void reports.push(error);
  const faulty = await round.insist(() => client.machine(machineName, divergingVersion2, { onError }));
  const undoings = [...copies.keys()].map(({ connections }) => connections.delayWatches(100));
  await append(scene, heavyBytes);
  await untilHealed(round, "XP78", async () => {
    const outcome = await round.attempt(faulty.read(() => null));
    const errors = [outcome.kind === "ok" ? null : outcome.error, reports.at(-1)];
    const hasStopped = errors.every(
      (error) => error instanceof ClientError && error.code === "machine-stopped",
    );
    return hasStopped ? null : "a replica that has diverged has not stopped";
  });
  for (const undo of undoings) undo();
  round.mark("diverging replica stopped");
  await client.close();
}

/** After a command that makes a checkpoint due, only that checkpoint is left. */
async function checkTrimmed(scene: Scene): Promise<void> {
  await untilHealed(scene.round, "XP75", async () => {
    const keys = await listKeys(scene);
    const chunks = keys.filter((key) => key.startsWith("checkpoint/"));
    const checkpoints = new Set(chunks.map((key) => key.split("/")[1]));
    if (checkpoints.size !== 1 || keys.some((key) => key.startsWith("log/") || key === "running/pause"))
      return `the idle machine has the keys ${keys.join(" ")}`;
    if (chunks.length > 1) scene.round.mark("checkpoint of several chunks");
    return null;
  });
}

/** Every replica has the state that a new one loads, with every command that has taken effect. */
async function checkStates({ round, ledger, copies, replica }: Scene): Promise<void> {
  const lengthMin = ledger.length;
  const fresh = await round.insist(() => replica.client.machine(machineName, version2));
  const read = (copy: Copy) =>
    round.insist(() => copy.read((state) => ({ ...state, ballast: state.ballast.length })));
  const stored = await read(fresh);
  ledger.noteState("a new replica", stored.tokens, lengthMin);
  if (stored.scratch !== "") round.fail("XP78", "a new replica loads the state of one that has diverged");
  for (const [{ name }, copy] of copies) {
    const [own, expected] = [JSON.stringify(await read(copy)), JSON.stringify(stored)];
    if (own !== expected) round.fail("XP76", `${name} has the state ${own}, and a new replica ${expected}`);
  }
}
