/**
 * The messages between an application and the thread of its embedded member.
 */

import type { MeterReport } from "@quorate/coordination/meter-report";
import type { Server } from "@quorate/daemon";
import type { StartServerSettings } from "@quorate/daemon/embedded";
import type { LogLevel } from "@quorate/server";
import type { ClusterStatus } from "./cluster-status.ts";
import type { JoinErrorCode } from "./join-error.ts";

/** Where a temporary replica finds its directory again. */
export type Place = {
  readonly folder: string;
  /** Everything that two processes must have in common to be the same replica. It includes the secret. */
  readonly key: string;
  /** The same for each further secret. */
  readonly otherKeys?: readonly string[];
  /** The file name of the application's entry, and a hash of its arguments. */
  readonly program: string;
};

/** Where a process keeps its data. */
export type Storage =
  /** In the `dataDir` of the application. */
  | { readonly kind: "disk" }
  /** In a temporary directory that a restart finds again. */
  | { readonly kind: "resumable"; readonly place: Place }
  /** In a temporary directory that ends with the process. */
  | { readonly kind: "random" }
  /** Nowhere: the process is only a client. */
  | { readonly kind: "none" };

/** What the thread is started with. */
export type ThreadData = {
  /** `dataDir` is empty for the storages `none` and `resumable`. */
  readonly settings: StartServerSettings & { readonly dataDir: string; readonly name: string };
  readonly storage: Storage;
  readonly awaitsInit: boolean;
  /** The application's `coordination.prefix`, with its final slash. */
  readonly prefix: string;
  /** Shared memory, in which the thread sets element 0 when it ends, and element 1 if its last upload has failed. */
  readonly ended: Int32Array;
};

/** The application's part of a call. `consumed` returns flow-control credit for responses. `peer` is the origin of a relayed call. */
export type CallRequest = { readonly id: number } & (
  | {
      readonly kind: "start";
      readonly path: string;
      readonly headers: readonly string[];
      /** The call's only request. It stands for a `message` and the `end`. */
      readonly frame: Uint8Array | null;
      readonly peer?: string | undefined;
    }
  | { readonly kind: "message"; readonly frame: Uint8Array }
  | { readonly kind: "consumed"; readonly bytes: number }
  | { readonly kind: "end" | "cancel" }
);

/** The member's part of a call. */
export type CallResponse = { readonly id: number } & (
  | {
      readonly kind: "message";
      readonly frame: Uint8Array;
      /** `consumed` may wait for a later message, which spares the member's thread a wake-up. Links do not carry this. */
      readonly isCreditDeferred?: boolean;
    }
  | {
      readonly kind: "status";
      readonly frame: Uint8Array | null;
      readonly code: number;
      readonly text: string;
    }
);

/** What both ends of a pipe to another process send. */
type PipeTraffic =
  | { readonly step: "data"; readonly id: number; readonly frame: Uint8Array }
  | { readonly step: "close"; readonly id: number };

/** The application's part of its pipes. `consumed` returns flow-control credit. */
export type PipeRequest = { readonly kind: "pipe" } & (
  | PipeTraffic
  | { readonly step: "serve" }
  | { readonly step: "open"; readonly id: number; readonly address: string }
  | { readonly step: "consumed"; readonly id: number; readonly bytes: number }
);

/** The thread's part of them. */
export type PipeEvent = { readonly kind: "pipe" } & (
  | PipeTraffic
  | { readonly step: "accept"; readonly id: number }
  | { readonly step: "address"; readonly address: string | null }
);

/** The thread stops reading a pipe when this much of it has not been consumed. */
export const pipeWindowBytes = 1024 * 1024;

/** What the application's schedules add to the member's metrics. */
export type ScheduleSample = Parameters<Server["schedules"]["note"]>[0];

/** `depart` begins the handover, and `stop` follows when the application has made its last call. `exit` stands for both. `give-up` precedes the stop of a failed start. */
export type ToThread =
  | CallRequest
  | PipeRequest
  | { readonly kind: "depart"; readonly isPermanent: boolean }
  | { readonly kind: "schedule"; readonly sample: ScheduleSample }
  | { readonly kind: "meter"; readonly report: MeterReport }
  | { readonly kind: "stop" }
  | { readonly kind: "exit" }
  | { readonly kind: "give-up" };

/** The member's client URLs, and the folder `share` of its directory if another process can take that over. */
export type Ready = { readonly urls: readonly string[]; readonly shareDir: string | null };

export type FromThread =
  | CallResponse
  | PipeEvent
  | {
      readonly kind: "log";
      readonly level: LogLevel;
      readonly message: string;
      readonly fields: Readonly<Record<string, unknown>>;
    }
  | ({ readonly kind: "ready" } & Ready)
  | { readonly kind: "health"; readonly status: ClusterStatus }
  | { readonly kind: "unsaved"; readonly dataDir: string; readonly message: string }
  | { readonly kind: "closed"; readonly dataDir: string; readonly closedDir: string }
  | { readonly kind: "staying" }
  | { readonly kind: "kept-vote"; readonly message: string }
  | { readonly kind: "failed"; readonly reason: JoinErrorCode; readonly message: string };

/** Bytes before a gRPC message: a compression flag and the length. */
export const prefixBytes = 5;

/** The application acknowledges a call's last message from this size on, and a stream's messages when they add up to it. */
export const acknowledgedBytesMin = 16 * 1024;
