/**
 * An operator who enables encryption at rest and rotates its keys, beside users of encrypted values.
 */

import type { Client } from "@quorate/client";
import type { RandomStream } from "@quorate/sim";
import type { Testbed } from "@quorate/testkit/testbed";
import type { Round, Workload } from "../../run/round.ts";
import { createKeyFiles, type KeyFiles, keyFilePath, keyFilesOf } from "./key-files.ts";
import { KeyOperator } from "./key-operator.ts";
import { searchBackup } from "./plaintext.ts";
import { Secrets } from "./secrets.ts";

/** Prefixes that together cover the keys of every workload. */
const initials = "/abcdefghijklmnopqrstuvwxyz".split("");
/** Limits the cost of the puts that race with one re-encryption. */
const racingPutsMax = 200;

export const encryptionOperator: Workload = {
  name: "encryption",
  percent: 100,
  invariants: {
    XE1: "a new key waits for every member",
    XE2: "values are readable without retired keys",
    XE3: "encrypted values read back unchanged",
    XE4: "encrypted values compare as plaintext",
    XE5: "no protected value is stored in plaintext",
    XE6: "the encryption status is true",
    XE7: "no member serves without a needed key",
  },
  async prepare(context) {
    const { features, testbed } = context;
    if (features.encryption === "off") return;
    const random = context.streams.stream("encryption setup");
    const files = createKeyFiles(context);
    await files.writeEverywhere([files.create(random)]);
    files.isEnforced = features.encryption === "on";
    if (files.isEnforced) setFlags(testbed, drawPrefixes(random));
    else if (random.chance(500_000)) setFlags(testbed, []);
  },
  async run(round) {
    if (round.features.encryption === "off") return;
    const files = keyFilesOf(round);
    const secrets = new Secrets(round, files);
    const client = round.client(round.startApplication("user"), "root");
    await Promise.all([
      round.operate(() => operate(round, files, secrets, client)),
      secrets.watch(client),
      secrets.use("1"),
      secrets.use("2"),
    ]);
    await round.healed;
    await secrets.readBack(client, "the cluster");
    await searchBackup(round, client);
    await round.insist(() => client.delete({ prefix: round.prefix }));
  },
};

async function operate(round: Round, files: KeyFiles, secrets: Secrets, client: Client): Promise<void> {
  const { random } = round;
  const operator = new KeyOperator(round, files, secrets);
  const racing = async (work: () => Promise<void>): Promise<void> => {
    let isDone = false;
    const puts = secrets.keepUntil(client, () => isDone, random.pick([0, racingPutsMax, racingPutsMax]));
    await Promise.all([puts, work().finally(() => (isDone = true))]);
  };
  await secrets.seed(client);
  if (!files.isEnforced) {
    await round.think(random.below(round.activeMs / 4));
    const prefixes = drawPrefixes(random);
    await operator.restartAll(() => setFlags(round.testbed, prefixes));
    files.isEnforced = true;
    round.mark("enabled by a rolling restart");
  }
  await operator.untilActive();
  round.noteEffect("encryption");
  // A round that follows a rescue only checks the recovered cluster.
  for (
    let rotations = 0;
    rotations < 2 && (round.isActive || (rotations === 0 && round.number === 1));
    rotations++
  ) {
    await round.think(random.below(round.activeMs / 8));
    await operator.addKey(random.chance(900_000));
    await racing(() => operator.untilReencrypted());
    if (random.chance(400_000)) await operator.breakKeyFile();
    // Sometimes the next rotation begins before this one has ended.
    if (rotations === 0 && random.chance(750_000)) break;
  }
  await operator.checkExportedValue();
  await operator.retireOldKeys();
  await operator.restartAndRead();
}

function drawPrefixes(random: RandomStream): readonly string[] {
  return ["encryption/", ...random.sample(initials, random.pick([0, 13, initials.length, initials.length]))];
}

function setFlags({ machines }: Testbed, prefixes: readonly string[]): void {
  for (const machine of machines) {
    machine.flags.set("encryption-keys-file", keyFilePath(machine));
    if (prefixes.length > 0) machine.flags.set("encrypted-prefixes", prefixes.join(","));
  }
}
