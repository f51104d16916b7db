/**
 * The final checks of a shared machine, on a cluster that is healed or was restored.
 */

import { MachineTools } from "@quorate/client/machine-tools";
import type { Round } from "../../run/round.ts";
import { untilHealed } from "../../run/until-healed.ts";
import { describeState, migratingVersion, replay } from "./machine-code.ts";
import { isStop, type MachineDeploys, machineName, type Session } from "./machine-deploys.ts";
import type { MachineLedger } from "./machine-ledger.ts";
import type { MachineTasks } from "./machine-tasks.ts";
import type { Replica, WallTime } from "./replica.ts";

/** A checkpoint is due once the log has this size, and that of the latest checkpoint. */
const dueBytesMin = 256 * 1024;
/** Fits the smallest `--max-request-bytes` of a run. */
const paddingBytesMax = 200_000;
/** The checks wait this long for a task, and skip the rest of its time. */
const taskWaitMsMax = 600;

/** A change of `originMs` moves the wall clocks of all replicas. */
export type MovableWall = Pick<WallTime, "skewMsMax"> & { originMs: number };

type Scene = {
  readonly round: Round;
  readonly ledger: MachineLedger;
  readonly deploys: MachineDeploys;
  readonly tasks: MachineTasks;
  readonly wall: MovableWall;
};

type Head = {
  readonly shape: number;
  readonly checkpoint: { readonly bytes: number; readonly totals: { readonly logBytes: number } };
};

/** `idle` gets each replica's session once its users have finished. */
export async function checkHealedMachine(
  scene: Scene,
  replicas: readonly Replica[],
  idle: ReadonlyMap<Replica, Session>,
): Promise<void> {
  const { round } = scene;
  // Waiting for a handler's timeout costs several times as much as the rest of a run.
  if (round.random.chance(970_000)) scene.tasks.endHangs();
  await untilHealed(round, "XP76", async () => {
    const late = replicas.find((one) => !idle.has(one));
    return late === undefined ? null : `${late.name} has not opened the machine, or a call has not ended`;
  });
  const mixed = replicas.map((one) => idle.get(one) as Session);
  await Promise.all(mixed.map((one) => checkServing(scene, one)));
  const { checkpoint } = await readHead(round, round.random.pick(replicas));
  if (round.isRolledBack) round.mark("served after a restore");
  else if (checkpoint.totals.logBytes > 0) round.mark("checkpoints and trims under faults");
  const sessions = await completeDeploy(scene, mixed);
  const session = round.random.pick(sessions);
  await finishTasks(scene, sessions, session);
  await checkTrimmed(scene, session);
  await checkStates(scene, sessions, session.replica);
  if (round.nextOf("last rollback", [true, false]))
    await checkServing(scene, await open(scene, session.replica, false));
}

async function open(
  { round, deploys }: Scene,
  replica: Replica,
  hasMigrate: boolean,
  isComplete = false,
): Promise<Session> {
  for (; ; await round.sleep(200)) {
    const session = await deploys.open(replica, deploys.draw(hasMigrate, isComplete), isComplete);
    if (session !== null) return session;
  }
}

async function readHead(round: Round, { client }: Replica): Promise<Head> {
  for (; ; await round.sleep(200)) {
    const { keyValues } = await round.insist(() => client.range({ key: `${prefixOf(round)}head` }));
    // After a restore from before its creation, a replica creates the machine again.
    if (keyValues[0] !== undefined) return JSON.parse(keyValues[0].text()) as Head;
  }
}

function prefixOf(round: Round): string {
  return `${round.prefix}machine/${machineName}/`;
}

/** Resolves to the command's index, or to null if the replica's code lacks the store's migration. */
async function append(scene: Scene, session: Session, paddingBytes: number): Promise<number | null> {
  const { round, ledger, deploys } = scene;
  const { replica, release, copy } = session;
  const command = ledger.create("append", { padding: new Uint8Array(paddingBytes) }, true);
  let index: number | null = null;
  await untilHealed(round, "XP76", async () => {
    const outcome = await ledger.call(replica.name, command, () =>
      round.attempt(copy.propose(command.name, command.input, { id: command.id })),
    );
    if (outcome.kind === "ok") {
      index = outcome.value.index;
      return null;
    }
    deploys.checkFailure(replica, release, outcome.error);
    if (isStop(outcome.error) && (await readHead(round, replica)).shape > release.version) return null;
    return `a command of ${replica.name} fails: ${outcome.error.message}`;
  });
  deploys.checkVersion(session);
  return index;
}

/** A replica serves if its code fits the store, also one that has outlived the former cluster, and indexes go on rising. */
async function checkServing(scene: Scene, session: Session): Promise<void> {
  const { round, ledger } = scene;
  const { highestIndex } = ledger;
  const index = await append(scene, session, 0);
  if (index !== null && index <= highestIndex && !round.reissuesRevisions)
    round.fail("XP74", `${session.replica.name} gets the index ${index}; it was ${highestIndex} before`);
}

/** Replaces the releases that lack the migration, and requests it. */
async function completeDeploy(scene: Scene, mixed: readonly Session[]): Promise<readonly Session[]> {
  const { round, deploys } = scene;
  const replace = async (session: Session): Promise<Session> => {
    if (session.release.version >= migratingVersion) return session;
    await session.copy.close();
    return open(scene, session.replica, true);
  };
  const sessions = await Promise.all(mixed.map(replace));
  await untilHealed(round, "XP77", () => deploys.activate(round.random.pick(sessions), 3000));
  await untilHealed(round, "XP77", async () => {
    const late = sessions.find(({ release, copy }) => copy.version < release.version);
    return late === undefined
      ? null
      : `version ${late.release.version} is not active on ${late.replica.name}`;
  });
  return sessions;
}

/**
 * Waits until the machine has no task, while broken replicas go on running. It deploys the code that the healthy ones lack, and moves the
 * clocks past long delays and lost claims.
 */
async function finishTasks(scene: Scene, sessions: readonly Session[], session: Session): Promise<void> {
  const { round, tasks, wall } = scene;
  const { replica } = session;
  const tools = new MachineTools(replica.client, round.prefix, machineName);
  const known = new Set(
    sessions.flatMap(({ release, replica: one }) => [
      ...release.names,
      ...(tasks.isBroken(one) ? [] : release.handlers),
    ]),
  );
  let isComplete = false;
  await untilHealed(round, "XP81", async () =>
    tasks.hasRunningHandler ? "a handler's signal is not aborted" : null,
  );
  await untilHealed(round, "XP81", async () => {
    const left = await round.insist(() => tools.readTasks());
    const last = left.at(-1);
    if (last === undefined) return null;
    if (!isComplete && left.some(({ name }) => !known.has(name))) {
      round.mark("task waited for its code");
      await open(scene, replica, true, true);
      isComplete = true;
    }
    const waitMs = last.dueMs - Math.max(...sessions.map((one) => one.replica.wallMs()));
    if (waitMs > taskWaitMsMax) {
      wall.originMs += waitMs - taskWaitMsMax / 3;
      // An entry makes the replicas read their clocks.
      await append(scene, session, 0);
    }
    return `the machine has the tasks ${left.map(({ key }) => key).join(" ")}`;
  });
}

/** Once commands have made a checkpoint due, only that checkpoint is left: no entry, no part and no turn. */
async function checkTrimmed(scene: Scene, session: Session): Promise<void> {
  const { round } = scene;
  const { replica } = session;
  const prefix = prefixOf(round);
  // What a writer that has died leaves behind goes with the next checkpoint. A delayed request can add to it once more.
  for (let checkpoints = 1; ; checkpoints++) {
    await fillLog(scene, session);
    const { keyValues } = await round.insist(() => replica.client.range({ prefix }, { keysOnly: true }));
    const keys = keyValues.map((keyValue) => keyValue.keyText().slice(prefix.length));
    const chunks = keys.filter((key) => key.startsWith("checkpoint/"));
    const isAlone = new Set(chunks.map((key) => key.split("/")[1])).size === 1;
    if (isAlone && chunks.length > 1) round.mark("checkpoint of several chunks");
    if (isAlone && keys.every((key) => /^(checkpoint\/|head$|pass$|running\/peer\/|tip$)/.test(key))) return;
    if (checkpoints === 2) return round.fail("XP75", `the idle machine has the keys ${keys.join(" ")}`);
  }
}

/** Adds just enough to the log to make a checkpoint due, and waits until the log is empty. */
async function fillLog(scene: Scene, session: Session): Promise<void> {
  const { round } = scene;
  const { replica } = session;
  let paddingBytes = 0;
  await append(scene, session, 0);
  await untilHealed(round, "XP75", async () => {
    for (;;) {
      const dueBytes = Math.max(dueBytesMin, (await readHead(round, replica)).checkpoint.bytes);
      const { keyValues } = await round.insist(() =>
        replica.client.range({ prefix: `${prefixOf(round)}log/` }),
      );
      if (keyValues.length === 0) return null;
      const logBytes = keyValues.reduce((sum, { value }) => sum + value.length, 0);
      if (logBytes >= dueBytes || paddingBytes > 4 * dueBytes)
        return `the log has ${keyValues.length} entries with ${logBytes} bytes`;
      const bytes = Math.min(paddingBytesMax, dueBytes - logBytes);
      paddingBytes += bytes;
      await append(scene, session, bytes);
      if (logBytes + bytes >= dueBytes) return "the log is not trimmed";
    }
  });
}

/** Every replica has the state that a new one loads. It has what each command's caller was told, and nothing else. */
async function checkStates(scene: Scene, sessions: readonly Session[], replica: Replica): Promise<void> {
  const { round, ledger } = scene;
  const lengthMin = ledger.length;
  const read = ({ copy }: Session) => round.insist(() => copy.read((state) => state));
  const fresh = await open(scene, replica, true);
  const stored = await read(fresh);
  ledger.noteState("a new replica", stored.tokens, lengthMin);
  ledger.checkSteps(stored.steps);
  scene.tasks.check(stored);
  const expected = describeState(stored);
  const compare = (invariant: string, who: string, own: string): void => {
    if (own !== expected) round.fail(invariant, `${who} has the state ${own}, and a new replica ${expected}`);
  };
  compare("XP70", "plain JavaScript", describeState(replay(stored)));
  for (const session of sessions) compare("XP76", session.replica.name, describeState(await read(session)));
}
