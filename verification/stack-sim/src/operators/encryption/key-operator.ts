/**
 * The procedures of docs/encryption.md, with the mistakes that it lists. Whatever stops a server or withholds a key holds the lock
 * `membership`, so that the members do not change meanwhile.
 */

import type { Client } from "@quorate/client";
import {
  EncryptionStatusRequest,
  type EncryptionStatusResponse,
  encryptionService,
  OpenRequest,
  SealRequest,
} from "@quorate/etcd-api";
import type { Application, ServerMachine } from "@quorate/testkit/testbed";
import type { Round } from "../../run/round.ts";
import { type Key, type KeyFiles, randomSecret } from "./key-files.ts";
import { searchDisk } from "./plaintext.ts";
import { missingKeyText, protectedMark, type Secrets } from "./secrets.ts";

type Status = EncryptionStatusResponse;

/** How a server exits if its key file is wrong. */
const badFileExit = new RegExp(`${missingKeyText.source}|must be a name and|there is no encryption key`);
const pollMs = 300;

export class KeyOperator {
  private readonly round: Round;
  private readonly files: KeyFiles;
  private readonly secrets: Secrets;
  private readonly application: Application;
  private readonly client: Client;
  /** How long a server may take to start before the operator moves on. */
  private readonly startMs: number;

  constructor(round: Round, files: KeyFiles, secrets: Secrets) {
    this.round = round;
    this.files = files;
    this.secrets = secrets;
    this.application = round.startApplication("operator");
    this.client = round.client(this.application, "root");
    this.startMs = round.testbed.isSimulated ? 2000 : 15_000;
  }

  /**
   * Changes the flags, and restarts one server after the other. Both happen under the lock: a node that recovered the cluster in
   * between would activate a key that the returning members have not loaded, and they would exit.
   */
  restartAll(changeFlags: () => void): Promise<void> {
    return this.withMembers(async (machines) => {
      changeFlags();
      for (const machine of machines) {
        await this.restart(machine);
        await this.round.think(this.round.random.below(300));
      }
    });
  }

  /** Waits until the newest key encrypts. */
  async untilActive(): Promise<void> {
    const name = this.files.current[0]?.name;
    await this.until(`${name} is active`, ({ keys }) => keys.at(-1)?.id === name);
  }

  /** Waits until the newest key encrypts, and then for at most a second until the old values are re-encrypted. */
  async untilReencrypted(): Promise<void> {
    await this.untilActive();
    const endMs = this.round.nowMs + 1000;
    await this.until("all is re-encrypted", ({ complete }) => complete || this.round.nowMs > endMs);
  }

  /** Adds a key to every file, after a while in which some members lack it if `isUneven`. */
  async addKey(isUneven: boolean): Promise<void> {
    const { round, files } = this;
    if (isUneven) return this.withMembers((machines) => this.addKeyUnevenly(machines));
    await this.distribute([files.create(round.random), ...files.current]);
  }

  /** Waits until a member reports that only the newest key is needed, and removes the others as soon as it reports them. */
  async retireOldKeys(): Promise<void> {
    const { round, files } = this;
    const newest = files.current[0]?.name;
    // An archive needs old keys for its retention time, or longer after a jump of a clock.
    const endMs = round.testbed.machines[0]?.flags.has("archive") === true ? round.nowMs + 4000 : Infinity;
    await this.until(`only ${newest} is needed`, async ({ keys, complete }) => {
      const kept = files.current.filter(({ name }) => !keys.some(({ id, needed }) => id === name && !needed));
      // A backup that is being restored may need the old keys.
      if (kept.length < files.current.length && !this.isFrozen) {
        round.mark("key retired");
        await this.distribute(kept);
      }
      const isSettled = round.nowMs > endMs || keys.every(({ id, needed }) => needed === (id === newest));
      return complete && keys.at(-1)?.id === newest && isSettled;
    });
  }

  /** Restarts a member, which makes it forget removed keys, and reads everything from it. */
  restartAndRead(): Promise<void> {
    return this.withMembers(async ([machine]) => {
      if (machine === undefined) return;
      await this.restart(machine, { searchesDisk: true });
      const client = this.round.client(this.application, "root", { endpoints: [machine.clientUrl] });
      for (let tries = 0; tries < 5; tries++) {
        if (await this.secrets.readBack(client, machine.name)) return this.round.mark("read after a restart");
        await this.round.sleep(pollMs);
      }
    });
  }

  /** Breaks the key file of one member and repairs it. The newest key must be active. */
  breakKeyFile(): Promise<void> {
    const { round, files } = this;
    return this.withMembers(async ([machine]) => {
      const [active, ...older] = files.current as [Key, ...Key[]];
      if (machine === undefined || this.isFrozen) return;
      if ((await this.status(machine))?.keys.at(-1)?.id !== active.name) return;
      const mistakes = {
        "invalid file": `${active.name}\n`,
        "empty file": "# no keys\n",
        "changed key": [{ ...active, secret: randomSecret(round.random) }, ...older],
        ...(older.length > 0 ? { "key removed too early": older } : {}),
      };
      const [mistake, content] = round.random.pick(Object.entries(mistakes));
      round.note(`mistake on ${machine.name}: ${mistake}`);
      round.mark(mistake);
      machine.expectedExits.add(badFileExit);
      await files.write(machine, content);
      machine.reload();
      await round.sleep(pollMs);
      await this.checkLoadedKeys(machine, active, mistake === "key removed too early");
      if (round.random.chance(400_000)) await this.checkStartFails(machine, mistake);
      await files.write(machine, files.current);
      machine.reload();
      await round.sleep(pollMs);
      // Unless the running process has the right keys, it may yet exit because of the mistake.
      const status = await this.status(machine);
      if (status?.keys.at(-1)?.here !== true) await machine.stop("kill");
      machine.expectedExits.delete(badFileExit);
      if (!machine.isEnabled) await this.start(machine);
    });
  }

  /** Encrypts a value for an export, and decrypts it under its own key and under another. */
  async checkExportedValue(): Promise<void> {
    const { round, client } = this;
    const { seal, open } = encryptionService.methods;
    const [key, otherKey, plain] = ["key", "other", protectedMark].map((text) => Buffer.from(text)) as [
      Buffer,
      Buffer,
      Buffer,
    ];
    const encrypted = await round.attempt(
      client.rpc(seal, SealRequest.create({ values: [{ key, value: plain }] })),
    );
    if (encrypted.kind !== "ok") return;
    const value = Buffer.from(encrypted.value.values[0] ?? []);
    if (value.includes(plain)) round.fail("XE5", "an encrypted value for an export contains its plaintext");
    const opened = await round.attempt(client.rpc(open, OpenRequest.create({ values: [{ key, value }] })));
    if (opened.kind === "ok" && !plain.equals(opened.value.values[0] ?? new Uint8Array(0)))
      round.fail("XE3", "an exported value decrypts to something else");
    const moved = OpenRequest.create({ values: [{ key: otherKey, value }] });
    if ((await round.attempt(client.rpc(open, moved))).kind === "ok")
      round.fail("XE3", "an encrypted value decrypts under another key's name");
  }

  private get isFrozen(): boolean {
    return this.round.isRolledBack || this.files.frozenInRound === this.round.number;
  }

  private async addKeyUnevenly(machines: readonly ServerMachine[]): Promise<void> {
    const { round, files } = this;
    const old = files.current;
    const key = files.create(round.random);
    const [victim, ...others] = machines;
    if (victim === undefined || others.length === 0 || this.isFrozen) return this.distribute([key, ...old]);
    const withhold = async (
      holders: readonly ServerMachine[],
      mistake: string,
      waitMs: number,
    ): Promise<void> => {
      round.note(`${holders.map(({ name }) => name).join(", ")} get ${key.name}; ${victim.name} ${mistake}`);
      round.mark(`new key: a member ${mistake}`);
      for (const machine of holders) await files.write(machine, [key, ...old]);
      for (const machine of machines) machine.reload();
      await round.sleep(waitMs);
      for (const machine of holders) {
        const status = await this.status(machine);
        if (status?.keys.some(({ id }) => id === key.name) === true && !this.isFrozen)
          round.fail("XE1", `${machine.name} uses ${key.name}, although ${victim.name} ${mistake}`);
      }
    };
    // Members check their keys once a second, and wait two seconds for a response.
    const hasOtherBytes = round.nextOf("other bytes", [true, false, true, false]);
    if (hasOtherBytes) {
      await files.write(victim, [{ ...key, secret: randomSecret(round.random) }, ...old]);
      await withhold(others, "has other bytes", 1200);
    } else {
      await withhold(others.slice(0, round.random.between(1, others.length)), "lacks it", 1200);
    }
    const goesDown = !hasOtherBytes || round.random.chance(300_000);
    // A running server does not accept other bytes under a name that it has seen.
    if (goesDown || hasOtherBytes) await victim.stop("kill");
    if (goesDown) await withhold(others, "lacks it and is down", 3200);
    await this.distribute([key, ...files.current.filter((one) => one !== key)]);
    if (!victim.isEnabled) victim.start();
  }

  /** A member keeps the keys that it has loaded, whatever happens to the file, and warns if it could not restart. */
  private async checkLoadedKeys(machine: ServerMachine, active: Key, isRemoved: boolean): Promise<void> {
    const { round } = this;
    const status = await this.status(machine);
    const reported = status?.keys.find(({ id }) => id === active.name);
    if (reported?.here === false && !(isRemoved && status?.obstacle.includes("put it back") === true))
      round.fail("XE6", `${machine.name} lacks ${active.name} and reports "${status?.obstacle}"`);
    const read = await round.attempt(
      this.client.getAll(round.prefix, { endpoint: machine.clientUrl, once: true, serializable: true }),
    );
    if (read.kind !== "ok" && missingKeyText.test(read.error.message))
      round.fail("XE2", `${machine.name} has dropped a key that it had loaded: ${read.error.message}`);
  }

  /** A server must not serve without the active key. A linearizable read proves that it has applied the key's activation. */
  private async checkStartFails(machine: ServerMachine, mistake: string): Promise<void> {
    const { round } = this;
    await machine.stop("kill");
    machine.start();
    for (let waitedMs = 0; waitedMs < this.startMs && machine.lastExit === null; waitedMs += pollMs) {
      await round.sleep(pollMs);
      const options = { endpoint: machine.clientUrl, once: true, timeoutMs: 500 };
      const read = await round.attempt(this.client.count({ key: "none" }, options));
      if (read.kind === "ok" && !this.isFrozen)
        round.fail("XE7", `${machine.name} serves after a start with this mistake: ${mistake}`);
    }
    if (machine.lastExit !== null) round.mark("start with a wrong key file fails");
  }

  /** Writes the files. Most members get SIGHUP; the others notice the change by themselves. */
  private async distribute(keys: readonly Key[]): Promise<void> {
    const { round } = this;
    round.note(`the key files hold ${keys.map(({ name }) => name).join(", ")}`);
    await this.files.writeEverywhere(keys);
    for (const machine of round.enabledMachines) if (round.random.chance(930_000)) machine.reload();
  }

  private async restart(machine: ServerMachine, { searchesDisk = false } = {}): Promise<void> {
    const { round } = this;
    round.note(`restarting ${machine.name}`);
    await machine.stop(round.random.pick(["gracefully", "kill"] as const));
    if (searchesDisk) await searchDisk(round, machine);
    await this.start(machine);
  }

  private async start(machine: ServerMachine): Promise<void> {
    const { round } = this;
    machine.start();
    const endMs = round.nowMs + this.startMs;
    do await round.sleep(pollMs);
    while ((await this.status(machine)) === null && round.nowMs < endMs);
  }

  /** Polls random members. If the condition never holds, the round's time limit reports the last status. */
  private async until(goal: string, holds: (status: Status) => boolean | Promise<boolean>): Promise<void> {
    const { round } = this;
    for (; ; await round.sleep(pollMs)) {
      const machines = round.enabledMachines;
      const status = machines.length === 0 ? null : await this.status(round.random.pick(machines));
      if (status === null) continue;
      if (await holds(status)) return;
      const keys = status.keys.map(({ id, needed }) => `${id} ${needed ? "needed" : "not needed"}`);
      round.note(`waiting until ${goal}: ${[...keys, status.obstacle].join(", ")}`);
    }
  }

  /** The request of `quorate encryption status`; null if the member does not respond. */
  private async status({ name, clientUrl }: ServerMachine): Promise<Status | null> {
    const { round, client } = this;
    const options = { endpoint: clientUrl, once: true, timeoutMs: 1000 };
    const outcome = await round.attempt(
      client.rpc(encryptionService.methods.status, EncryptionStatusRequest.create(), options),
    );
    if (outcome.kind !== "ok") return null;
    const active = outcome.value.keys.at(-1);
    if (active?.needed === false)
      round.fail("XE6", `${name} reports its active key ${active.id} as not needed`);
    return outcome.value;
  }

  /** Runs work with the enabled machines, starting at a random one, while no other operator changes them. */
  private withMembers(work: (machines: readonly ServerMachine[]) => Promise<void>): Promise<void> {
    const { round } = this;
    return round.exclusively("membership", () => {
      const machines = round.enabledMachines;
      const first = round.random.below(Math.max(1, machines.length));
      return work([...machines.slice(first), ...machines.slice(0, first)]);
    });
  }
}
