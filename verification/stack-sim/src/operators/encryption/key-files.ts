/**
 * The operator's record of encryption keys: every key that was created, and what each machine's key file holds.
 */

import type { RandomStream } from "@quorate/sim";
import type { ServerMachine } from "@quorate/testkit/testbed";
import type { Round, RunContext } from "../../run/round.ts";

/** A key, with its secret as it is written in a key file. */
export type Key = { readonly name: string; readonly secret: string };

export class KeyFiles {
  /** Every key that was created, newest first. */
  readonly all: Key[] = [];
  /** The keys that belong in every file, newest first. */
  current: readonly Key[] = [];
  /** Whether every running server has been started with the prefixes, so that none may store a protected value unencrypted. */
  isEnforced = false;
  /** The last round in which a rescue or a restore has asked for all keys. No key is withheld or removed for the rest of it. */
  frozenInRound = -1;
  private readonly machines: readonly ServerMachine[];
  private readonly writes = new Map<ServerMachine, Promise<void>>();

  constructor(machines: readonly ServerMachine[]) {
    this.machines = machines;
  }

  /** Creates a key without writing it anywhere. */
  create(random: RandomStream): Key {
    const key = { name: `key-${this.all.length + 1}`, secret: randomSecret(random) };
    this.all.unshift(key);
    return key;
  }

  /** Replaces a machine's key file. Writes to one machine take effect in the order of the calls. */
  write(machine: ServerMachine, keys: readonly Key[] | string): Promise<void> {
    const text =
      typeof keys === "string"
        ? keys
        : `# newest first\n${keys.map(({ name, secret }) => `${name} ${secret}\n`).join("")}`;
    const earlier = this.writes.get(machine) ?? Promise.resolve();
    const done = earlier.then(() => machine.writeFile(keyFilePath(machine), text));
    this.writes.set(machine, done);
    return done;
  }

  /** Replaces the key files of all machines, including the spare ones. */
  async writeEverywhere(keys: readonly Key[]): Promise<void> {
    this.current = keys;
    await Promise.all(this.machines.map((machine) => this.write(machine, keys)));
  }
}

export function keyFilePath({ directory }: ServerMachine): string {
  return `${directory}/encryption-keys`;
}

/** 32 bytes in base64 or hex. */
export function randomSecret(random: RandomStream): string {
  const bytes = Buffer.from(Array.from({ length: 32 }, () => random.below(256)));
  return bytes.toString(random.pick(["base64", "hex"] as const));
}

const memoryName = "encryption key files";

/** Starts the record of a run. */
export function createKeyFiles({ testbed, memory }: RunContext): KeyFiles {
  const files = new KeyFiles(testbed.machines);
  memory.set(memoryName, files);
  return files;
}

/** The record of a run. It has no keys if the run does not use encryption. */
export function keyFilesOf(round: Round): KeyFiles {
  return round.remember(memoryName, () => new KeyFiles(round.testbed.machines));
}

/**
 * Gives every machine every key that was ever used, and keeps them there for the rest of the round. Call it before a rescue or a
 * restore, whose data may need keys that have been retired since.
 */
export async function provideAllKeys(round: Round): Promise<void> {
  const files = keyFilesOf(round);
  files.frozenInRound = round.number;
  if (files.all.length === 0) return;
  await files.writeEverywhere([...files.all]);
  for (const machine of round.enabledMachines) machine.reload();
}
