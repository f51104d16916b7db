/**
 * The subject of a run, which its members replicate: the store or a custom state machine.
 */

import type { Member, MemberSeams, MemberSettings } from "@quorate/member";
import type { LogStoreOptions } from "@quorate/storage";
import type { Backend, StorageTuning, StoreEvent } from "@quorate/store";
import type { StoreMember, StoreMemberSettings } from "@quorate/store-member";
import type { ProcessGate } from "@quorate/testkit/process-gate";
import type { See } from "../observe/witness.ts";

/** What a plan says of all members' logs. */
export type LogSettings = Partial<
  Pick<
    LogStoreOptions,
    "segmentBytes" | "batchBytesMax" | "cacheBytesMax" | "cacheEntriesMax" | "snapshotsKept"
  >
>;

/** What a plan says of all members. */
export type MachineSettings = Partial<
  Omit<StoreMemberSettings, "name" | "peers" | "onEvent" | "onStoreEvent">
> &
  MachineOwnSettings;

/** Those that the member itself is not told, but its log and its transport. */
export type MachineOwnSettings = {
  readonly segmentBytes?: number;
  /** Between the pings of a link; default: the transport's. */
  readonly pingMs?: number;
  readonly log?: LogSettings;
};

/** A member that takes part. */
export type Running = {
  readonly member: Member<unknown>;
  /** Null: what it replicates is not the store. */
  readonly storeMember: StoreMember | null;
  /** Called when the member has failed. Starts another one in the same process, or returns null if the process exits. @internal */
  readonly restart?: () => Promise<Running> | null;
};

/** What a member is told, whatever it replicates. */
export type SubjectSettings = Omit<MachineSettings, keyof MachineOwnSettings> &
  Omit<MemberSettings<unknown>, "stateMachine">;

/** The seams of one life of a member. */
type SubjectSeams = MemberSeams & {
  /** Opens the disk of a machine that keeps its own state; called at most once. */
  readonly attachBackend: () => Backend;
  /** @internal */
  readonly storageTuning?: Partial<StorageTuning>;
  readonly onStoreEvent: (event: StoreEvent) => void;
  /** Told of a member that takes part before it serves, if there is time in between. */
  readonly onMember: (member: Member<unknown>) => void;
  readonly see: See;
  /** Milliseconds of the process that only rise. */
  readonly monotonicNowMs: () => number;
};

/** How to start a member of a run, and how to probe it. */
export type Subject = {
  /**
   * Starts a member on its seams, which it owns from now on.
   * @throws MemberError, and what the state machine throws
   */
  start(settings: SubjectSettings, seams: SubjectSeams): Promise<Running>;
  /** A write and a linearizable read of the runner, in the liveness phase; `name` is the member's. False: it has to be tried again. */
  probe(running: Running, name: string, nowUs: number, timeoutMs: number): Promise<boolean>;
};

/** A whole server in place of a bare member. It opens its own log and connections on the machine, so no wrapper observes them. */
export type ServerSubject = Pick<Subject, "probe"> & {
  /** Starts the server as the process behind `gate`. Rejects if the server exits during its start. */
  launch(machine: { readonly name: string }, gate: ProcessGate): Promise<Running>;
};
