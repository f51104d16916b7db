/**
 * The application's handle of its member's thread.
 */

import { Worker, type WorkerOptions } from "node:worker_threads";
import type { MeterReport } from "@quorate/coordination/meter-report";
import { setDeadline } from "@quorate/foundation";
import { platformCauseOf } from "@quorate/foundation/platform-problems";
import { systemClock } from "@quorate/foundation/system-clock";
import type { ServerLog } from "@quorate/server";
import { ThreadChannel } from "./calls/thread-channel.ts";
import { keepUntilExit } from "./directory/closed-copy.ts";
import { ThreadPipes } from "./pipes/thread-pipes.ts";
import { type ClusterStatus, withoutMember } from "./protocol/cluster-status.ts";
import { JoinError, type JoinErrorCode } from "./protocol/join-error.ts";
import type { FromThread, Ready, ScheduleSample, ThreadData, ToThread } from "./protocol/messages.ts";
import { messagesOf, Outbox } from "./protocol/outbox.ts";
import { isWaiting, standardErrorLog } from "./standard-error-log.ts";

/** A graceful stop takes less, even if its last upload times out, unless the disk hangs. The time for which the member stays for others does not count. */
const stopTimeoutMs = 35_000;

/**
 * By default, a burst leaves the thread with up to 128 MiB of young generation. With 3 MiB, concurrent locks took a fifth more CPU time
 * and no less memory. The V8 flags of `quorate serve` are not used, because they would change the whole application.
 */
const youngGenerationMiB = 12;

/**
 * Node's flags for proxies and certificates that apply to each thread separately; the others of that kind apply to the whole process.
 * The thread must not inherit the rest (inspector, loaders, test runners).
 */
const inheritedFlags = /^--(?:no[-_])?use[-_](?:env[-_]proxy|system[-_]ca)(?:=|$)/;

/** The remedies in terms of `join`'s options. */
const remedies: Partial<Record<JoinErrorCode, string>> = {
  "address-in-use":
    "Each replica on a machine needs its own port and clientPort, unless the processes share one dataDir or have the same options. A script can use clientOnly",
  "data-locked":
    "Processes share a member only if they run this release with the same name and port; a separate replica needs its own dataDir",
};

/** A member in a worker thread. The thread keeps the process alive until it is stopped. */
export class MemberHandle {
  readonly channel: ThreadChannel;
  readonly pipes: ThreadPipes = new ThreadPipes((request) => this.outbox.send(request));
  /** Resolves when the member has caught up with its leader. */
  readonly ready: Promise<Ready>;
  /** Resolves as soon as the member has failed or its thread has died. */
  readonly failed: Promise<JoinError>;
  /** The latest warning, or line that says what a start is waiting for. */
  lastWarning = "";
  status: ClusterStatus = withoutMember("this replica is starting");
  /** Called after each change of `status`. */
  onStatus = (): void => undefined;
  onHolds: (notice: ClusterStatus["holds"]) => void = () => undefined;
  /** Set at the stop: why the member has kept its vote. */
  handoverFailure: string | null = null;
  /** Set at the stop: a temporary directory that may have the only copy of writes that belong in the archive, and why. */
  unsaved: { readonly dataDir: string; readonly message: string } | null = null;
  private readonly ended = new Int32Array(new SharedArrayBuffer(8));
  private readonly destination: ServerLog;
  private readonly worker: Worker;
  private readonly outbox: Outbox<ToThread>;
  private readonly exited: Promise<unknown>;
  private stopping: Promise<void> | null = null;
  private cancelTermination = (): void => undefined;

  constructor(
    threadFile: string | URL,
    data: Omit<ThreadData, "ended">,
    log: ServerLog = standardErrorLog(),
  ) {
    const worker = startThread(threadFile, withoutPreloads(process.env["NODE_OPTIONS"] ?? ""), {
      name: "quorate",
      workerData: { ...data, ended: this.ended },
      execArgv: process.execArgv.filter((flag) => inheritedFlags.test(flag)),
      resourceLimits: { maxYoungGenerationSizeMb: youngGenerationMiB },
    });
    const [ready, failed] = [Promise.withResolvers<Ready>(), Promise.withResolvers<JoinError>()];
    this.destination = log;
    this.worker = worker;
    this.outbox = new Outbox(worker);
    this.channel = new ThreadChannel((request) => this.outbox.send(request));
    this.ready = ready.promise;
    this.failed = failed.promise;
    this.exited = new Promise((resolve) => worker.once("exit", resolve));
    worker.on("message", (batch: unknown) => {
      // Under `node --watch`, Node reports the thread's imports on the same port.
      if (!Array.isArray(batch)) return;
      for (const message of messagesOf(batch) as readonly FromThread[]) {
        if (message.kind === "pipe") this.pipes.receive(message);
        else if (message.kind === "ready") ready.resolve(message);
        else if (message.kind === "failed") failed.resolve(failure(message.reason, message.message));
        else if (message.kind === "log") this.write(message);
        else if (message.kind === "health") this.noteStatus(message.status);
        else if (message.kind === "kept-vote") this.handoverFailure = message.message;
        else if (message.kind === "staying") this.terminateLater();
        else if (message.kind === "unsaved") this.unsaved = message;
        else if (message.kind === "closed") keepUntilExit(message.dataDir, message.closedDir);
        else this.channel.receive(message);
      }
    });
    worker.on("error", (cause: Error) =>
      failed.resolve(
        new JoinError(
          "crashed",
          platformCauseOf(cause) ?? `the member's thread has crashed: ${cause.message}`,
          { cause },
        ),
      ),
    );
    worker.on("exit", (code) => {
      Atomics.store(this.ended, 0, 1);
      if (this.stopping === null)
        failed.resolve(new JoinError("crashed", `the member's thread has exited with code ${code}`));
      this.pipes.end();
    });
  }

  /** Begins to hand over. The member serves calls until {@link stop}. */
  depart(isPermanent: boolean): void {
    this.outbox.send({ kind: "depart", isPermanent });
  }

  /** Begins a short handover. It needs no further task of this thread. */
  exit(): void {
    this.worker.unref();
    this.outbox.send({ kind: "exit" });
    this.outbox.flush();
  }

  /** Returns false if the time has run out, or the last upload has failed. */
  blockUntilEnded(timeoutMs: number): boolean {
    return Atomics.wait(this.ended, 0, 0, timeoutMs) !== "timed-out" && Atomics.load(this.ended, 1) === 0;
  }

  /** Like {@link stop}, after a failed start. Data that the member has resumed are kept. */
  giveUp(): Promise<void> {
    this.outbox.send({ kind: "give-up" });
    return this.stop();
  }

  /** Adds to the member's metrics. */
  noteSchedule(sample: ScheduleSample): void {
    this.outbox.send({ kind: "schedule", sample });
  }

  /** Adds to the member's metrics of locks, rate limits and shards. */
  noteMeter(report: MeterReport): void {
    this.outbox.send({ kind: "meter", report });
  }

  /** Stops the member gracefully, and resolves when its thread has ended. */
  stop(): Promise<void> {
    this.stopping ??= this.stopOnce();
    return this.stopping;
  }

  private async stopOnce(): Promise<void> {
    this.outbox.send({ kind: "stop" });
    this.terminateLater();
    await this.exited;
    this.cancelTermination();
    this.status = withoutMember("this replica is closed");
  }

  private terminateLater(): void {
    this.cancelTermination();
    this.cancelTermination = setDeadline(systemClock, () => void this.worker.terminate(), stopTimeoutMs);
  }

  private noteStatus({ holds, ...status }: ClusterStatus): void {
    this.onHolds(holds);
    if (JSON.stringify(status) === JSON.stringify(this.status)) return;
    this.status = status;
    if (status.state === "unavailable" && status.members.length > 0) this.lastWarning = status.message;
    // A listener that throws must not lose the responses behind this message.
    systemClock.afterTask(this.onStatus);
  }

  private write({ level, message, fields }: Extract<FromThread, { kind: "log" }>): void {
    // Every retry with a wrong secret fails a handshake, and that line does not name the cause. Nor does a resumption.
    const isVague =
      fields["event"] === "data-resumed" ||
      (fields["event"] === "handshake-failed" && this.lastWarning !== "");
    // An outage says more than the warnings that it causes.
    const isExplained = this.status.state === "unavailable" && this.status.members.length > 0;
    if (isWaiting(fields) || (level === "warn" && !isVague && !isExplained)) this.lastWarning = message;
    this.log(level, message, fields);
  }

  /** Writes a line to the application's log. Never throws. */
  log(...line: Parameters<ServerLog["write"]>): void {
    try {
      this.destination.write(...line);
    } catch {
      // The responses behind this line must still be delivered.
    }
  }
}

/** Node rejects a flag for the whole process in a thread's own NODE_OPTIONS. Such a flag applies anyway, so it is removed. */
function startThread(file: string | URL, nodeOptions: string, options: WorkerOptions): Worker {
  try {
    return new Worker(file, { ...options, env: { ...process.env, NODE_OPTIONS: nodeOptions } });
  } catch (error) {
    const flag = / (--[\w-]{1,99})=? is not allowed in NODE_OPTIONS/.exec(String(error))?.[1];
    const withValue = new RegExp(`(?<!\\S)${flag}(?:(?:=|\\s+(?![-\\s]))(?:"[^"]*"|\\S)+)?(?!\\S)`);
    if (flag === undefined || !withValue.test(nodeOptions)) throw error;
    return startThread(file, nodeOptions.replace(withValue, ""), options);
  }
}

/** Only Yarn's resolver stays, without which the thread finds no modules. */
function withoutPreloads(options: string): string {
  const preload =
    /(?<=^|\s)(?:-r|--require|--import|--(?:experimental[-_])?loader)(?:=|\s+)(?:"(?:\\.|[^"\\])*"|\S)+/g;
  return options.replaceAll(preload, (flag) => (flag.includes(".pnp.") ? flag : ""));
}

function failure(code: JoinErrorCode, message: string): JoinError {
  const remedy = remedies[code];
  return new JoinError(code, remedy === undefined ? message : `${message.replace(/\.$/, "")}. ${remedy}`);
}
