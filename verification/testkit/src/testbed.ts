/**
 * The machines on which workloads and operators run. The simulator implements this in virtual time, and `ProcessTestbed` with real processes.
 */

import type { Bucket } from "@quorate/archive";
import type { MemoryBudget } from "@quorate/budget";
import type { ClientOptions } from "@quorate/client";
import type { Clock } from "@quorate/foundation";
import type { InitReport, Member, MemberEvent } from "@quorate/member";
import type { StoreHost } from "@quorate/store-member/node";

/** A machine that can run one server. */
export type ServerMachine = {
  /** The machine's name, which is also the default name of its member. */
  readonly name: string;
  /** The URLs have the form `scheme://ip:port`. Real machines share one IP address. */
  readonly peerUrl: string;
  /** A second peer URL on which the machine can listen, for moving its member. */
  readonly otherPeerUrl: string;
  readonly clientUrl: string;
  readonly consulUrl: string;
  /** A directory for data directories, key files and backups. */
  readonly directory: string;
  /** The flags of the next start, without dashes. Operators edit them. */
  readonly flags: Map<string, string>;
  /** True from {@link start} until {@link stop}. While it is true, a supervisor restarts a server that dies. */
  readonly isEnabled: boolean;
  /** Why the server last exited by itself; null if it has not since {@link start}. */
  readonly lastExit: string | null;
  /** Exits that an operator has caused on purpose, by their message. Any other exit that no disk fault explains fails the run. */
  readonly expectedExits: Set<RegExp>;
  /** The address behind the proxy of the advertised peer URL. That proxy accepts connections before the server does. */
  readonly proxiedPeerUrl?: string | undefined;
  /** Enables the server. It does not wait for the server to be ready. */
  start(): void;
  /** Disables the server, and resolves when its process is gone. A real machine treats `power-loss` as `kill`. */
  stop(how: "gracefully" | "kill" | "power-loss"): Promise<void>;
  /** Makes a running server reload its keys, as SIGHUP does. */
  reload(): void;
  /** Passes on the lines of `--audit-log` until the returned function is called. Only simulated machines have this. */
  followAuditLog?(read: (line: string) => void): () => void;
  /** Replaces a small file atomically and durably, whether or not the server runs. */
  writeFile(path: string, text: string): Promise<void>;
  /** The regular files of a directory by name, whether or not the server runs; none if the directory is missing. */
  readFiles(directory: string): Promise<ReadonlyMap<string, Uint8Array>>;
  /**
   * Runs an offline tool, such as a restore, on the disk of this machine, whose server must be stopped. Resolves to null if the tool's
   * process was killed after `killAfterMs`, or by a power failure.
   */
  runTool<Result>(
    tool: (host: StoreHost) => Promise<Result>,
    killAfterMs?: number,
  ): Promise<{ readonly result: Result } | null>;
};

/** A process of a user or an operator, on a machine of its own. Faults can pause it, skew its clock and break its connections. */
export type Application = {
  readonly name: string;
  /** Real applications share one IP address. */
  readonly ip: string;
  /** A directory of its own on `host.disk`. Create it before use. */
  readonly directory: string;
  /** Returns a port on `ip` that nothing else uses for as long as the process lives. */
  reservePort(): number;
  /** Its sockets, disk, clocks and random source. */
  readonly host: StoreHost;
  /** The same clock in the client's form. */
  readonly clock: Clock;
  /** The options that make a client use this process's seams and certificates, with the given keepalive settings. */
  clientSeams(options: Partial<ClientOptions>): Pick<ClientOptions, "clock" | "random" | "dial" | "tls">;
  /** Holds back the timers and responses of the process until the returned function is called. */
  pause(): () => void;
  /** Ends the process without warning: none of its timers fire again, and its calls never settle. */
  kill(): void;
  isAlive(): boolean;
};

type KeyAndValue = readonly [key: Uint8Array, value: Uint8Array];

/** Control of the network and the hardware, which only the simulator has. */
export type Infrastructure = {
  /** Sets the `host:port` addresses that a name stands for. */
  publish(name: string, addresses: readonly string[]): void;
  /** Makes every look-up of a name take this long. The host name `IP.test` stands for that IP address. */
  delayLookUps(delayMs: number): void;
  /** Starts a server that is not part of the cluster on a spare machine, which stays disabled. `stop` ends it. */
  startOutsider(machine: ServerMachine, flags: ReadonlyMap<string, string>): void;
  /** Gives a machine a further IP address, which another machine may have had. */
  assignIp(machine: ServerMachine, ip: string): void;
  /** Partitions these machines from the others, until the returned function is called. */
  partition(machines: readonly ServerMachine[]): () => void;
  /** Drops all packets from and to an application, until the returned function is called. */
  disconnect(application: Application): () => void;
  /** Partitions the machines of these applications from all others, until the returned function is called. */
  separate(applications: readonly Application[]): () => void;
  /** Drops all packets between an application and the others, but not the servers, until the returned function is called. */
  isolateFromApplications(application: Application): () => void;
  /** From now on, the machine of a killed process always survives, and closes its connections. */
  closeConnectionsAtDeath(): void;
  /** Kills an application, and starts another at its address, with its files or with an empty disk. */
  restartApplication(application: Application, keepsFiles: boolean, moves?: boolean): Application;
  /** The disk of a process that has been killed. */
  diskAfter(application: Application): Application["host"]["disk"];
  /** Makes an application's monotonic clock run fast by this many parts per million, until a fault changes that. */
  setDrift(application: Application, ppm: number): void;
  isPaused(application: Application): boolean;
  /** Runs `quorate init` on a machine, and resolves to its outcome; null if no server runs there, or it dies meanwhile. */
  init(machine: ServerMachine, without: readonly string[]): Promise<InitReport["outcome"] | null>;
  /** Whether a machine's data directory belongs to a member. */
  hasData(machine: ServerMachine): boolean;
  /** The member of a server that has started; null if there is none. */
  memberOf(machine: ServerMachine): Member<unknown> | null;
  /** The memory budget of a server that has started; null if there is none. */
  budgetOf(machine: ServerMachine): MemoryBudget | null;
  /** Makes writes to a machine's disk fail or hang, until the returned function is called or the faults end. */
  breakDisk(machine: ServerMachine, fault: "full" | "stalled"): () => void;
  /** Sets the size of a machine's volume, which has no limit at first. */
  resizeVolume(machine: ServerMachine, bytes: number): void;
  /** Lets another program take all that is free on a volume that has a size, except `leftBytes`. */
  fillVolume(machine: ServerMachine, leftBytes: number): void;
  /** Deletes the files of that program. */
  freeVolume(machine: ServerMachine): void;
  /** Damages a file, whether or not the server runs. */
  overwrite(machine: ServerMachine, path: string, position: number, bytes: Uint8Array): void;
  /** Damages a record of the database; false if there is none, or a commit is in progress. */
  damageDatabase(
    machine: ServerMachine,
    damage: (records: readonly KeyAndValue[]) => KeyAndValue | null,
  ): boolean;
  /** How often a machine's disk has been damaged. */
  damageCount(machine: ServerMachine): number;
  /** Passes on the events of a machine's members until the returned function is called. */
  followEvents(machine: ServerMachine, read: (event: MemberEvent) => void): () => void;
  /** Pauses a server's process, until the returned function is called. */
  pause(machine: ServerMachine): () => void;
  /** The bucket that an archive's URL names, as the process with this host reaches it. */
  bucketFor(host: StoreHost, url: string): Bucket;
  /** A copy of that bucket as of this instant, which no fault affects. */
  copyBucket(url: string): Bucket;
  /** How often a machine has tried to write an archive's head. */
  headWrites(machine: ServerMachine): number;
  /** Makes the buckets unreachable from these machines, or from everywhere, until the returned function is called. */
  blockBuckets(machines?: readonly ServerMachine[]): () => void;
  /** The true wall time, and the largest error of any time that a server has read so far. */
  wallTime(): { readonly nowMs: number; readonly errorMs: number };
};

export type Testbed = {
  readonly isSimulated: boolean;
  readonly infrastructure?: Infrastructure;
  /** All machines, including the spare ones that no member uses yet. */
  readonly machines: readonly ServerMachine[];
  /** True time, which no fault affects. Checkers use it; the product never sees it. */
  readonly clock: Clock;
  startApplication(name: string): Application;
};

/** The flags with which a machine starts as a founder of a cluster. */
export function founderFlags(
  machine: Pick<ServerMachine, "name" | "peerUrl" | "clientUrl" | "consulUrl" | "directory">,
  founders: readonly Pick<ServerMachine, "name" | "peerUrl">[],
): Map<string, string> {
  return new Map([
    ["name", machine.name],
    ["data-dir", `${machine.directory}/data`],
    ["listen-peer-urls", machine.peerUrl],
    ["initial-advertise-peer-urls", machine.peerUrl],
    ["listen-client-urls", machine.clientUrl],
    ["advertise-client-urls", machine.clientUrl],
    ["listen-consul-urls", machine.consulUrl],
    ["initial-cluster", founders.map(({ name, peerUrl }) => `${name}=${peerUrl}`).join(",")],
    ["bcrypt-cost", "4"],
  ]);
}

/** For workloads that declare `needsInfrastructure`. */
export function infrastructureOf({ infrastructure }: Testbed): Infrastructure {
  if (infrastructure === undefined) throw new Error("this workload runs only in the simulator");
  return infrastructure;
}
