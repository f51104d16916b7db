/**
 * The final checks of a shared machine, on a cluster that is healed or was restored.
 */

import type { Round } from "../../run/round.ts";
import { untilHealed } from "../../run/until-healed.ts";
import { describeState, migratingVersion, replay } from "./machine-code.ts";
import { isStop, type MachineDeploys, machineName, type Session } from "./machine-deploys.ts";
import type { MachineLedger } from "./machine-ledger.ts";
import type { Replica } from "./replica.ts";

/** A checkpoint is due once the log has this size, and that of the latest checkpoint. */
const dueBytesMin = 256 * 1024;
/** Fits the smallest `--max-request-bytes` of a run. */
const paddingBytesMax = 200_000;

type Scene = { readonly round: Round; readonly ledger: MachineLedger; readonly deploys: MachineDeploys };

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
  await checkTrimmed(scene, session);
  await checkStates(scene, sessions, session.replica);
  if (round.nextOf("last rollback", [true, false]))
    await checkServing(scene, await open(scene, session.replica, false));
}

async function open({ round, deploys }: Scene, replica: Replica, hasMigrate: boolean): Promise<Session> {
  for (; ; await round.sleep(200)) {
    const session = await deploys.open(replica, deploys.draw(hasMigrate));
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
  const expected = describeState(stored);
  const compare = (invariant: string, who: string, own: string): void => {
    if (own !== expected) round.fail(invariant, `${who} has the state ${own}, and a new replica ${expected}`);
  };
  compare("XP70", "plain JavaScript", describeState(replay(stored)));
  for (const session of sessions) compare("XP76", session.replica.name, describeState(await read(session)));
}
