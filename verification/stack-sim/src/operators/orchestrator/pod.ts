/**
 * One temporary replica of an application: what `join()` runs, without the thread.
 */

import type { Client } from "@quorate/client";
import { applyHoldNotice, createEmbeddedClient } from "@quorate/client/embedded";
import { startSimulatedServer } from "@quorate/daemon/assembly";
import { completeSettings } from "@quorate/daemon/embedded";
import { pause } from "@quorate/foundation";
import { type InitReport, type Member } from "@quorate/member";
import {
  CallRouter,
  type ClusterStatus,
  decideFate,
  deleteData,
  type Fate,
  leaveDirectory,
  newRunRecord,
  ProcessLeases,
  planJoin,
  Replica,
  ThreadChannel,
  tagsMax,
} from "@quorate/quorate/simulation";
import { type Application, infrastructureOf } from "@quorate/testkit/testbed";
import type { Round } from "../../run/round.ts";

/** The DNS name that stands for all pods. */
const serviceName = "app.default.svc";

/** Short enough that a recovery ends within the time that a pod has to become ready. */
const podArchive = { url: "s3://memory/pods", encrypt: false, autoRecover: true, outageLimitMs: 15_000 };

/** How long `join()` holds up an exit. */
const exitTimeoutMs = 5000;

/** Which part of a replica keeps a short history. The other keeps the default, or never compacts. */
export type ShortHistory = { readonly compactor: "member" | "client"; readonly keptRevisions: number };

type PodOptions = {
  readonly history?: ShortHistory | undefined;
  /** Default: a new process at a new address. */
  readonly application?: Application | undefined;
  /** Whether that process finds a member's data. */
  readonly isResumed?: boolean;
  /** The earlier processes of its directory whose end it can prove. */
  readonly endedTags?: readonly number[];
  /** Resolves the name of the pods. Default: the testbed's name server. */
  readonly lookUp?: (pod: Pod) => Promise<readonly string[]>;
  readonly recoverAfterMs?: number | undefined;
  /** Default: `auto`. */
  readonly bootstrap?: "manual" | "auto";
  /** Whether its volume is missing, or its archive has a wrong prefix. */
  readonly isMisplaced?: boolean;
  /** Addresses in place of that name. */
  readonly peers?: readonly string[] | undefined;
};

export class Pod {
  readonly name: string;
  readonly application: Application;
  readonly address: string;
  readonly client: Client;
  readonly isTemporary: boolean;
  readonly leases: ProcessLeases;
  /** The tags in its directory whose holds are not known to be free. */
  readonly endedTags: Set<number>;
  isReady = false;
  isClosing = false;
  /** Its latest warning or decision. */
  lastLine = "";
  /** The revision of its copy of the data; 0 if it has none. */
  revision = (): number => 0;
  status: ClusterStatus | null = null;
  /** Null while it starts or acts as a client. */
  member: Member<unknown> | null = null;
  isResting = false;
  /** Resolves when {@link settleData} has finished. */
  settled: Promise<unknown> = Promise.resolve();
  private readonly round: Round;
  private readonly record = newRunRecord();
  private readonly isResumed: boolean;
  private isUnarchived = false;
  private readonly replica: Replica;
  private readonly running: Promise<string | null>;

  constructor(
    round: Round,
    name: string,
    expect: number,
    hasArchive: boolean,
    isTemporary = true,
    more: PodOptions = {},
  ) {
    const { application = round.startApplication(name), lookUp, recoverAfterMs, peers, history } = more;
    const { clock, ip } = application;
    const host = { ...application.host, ...(lookUp && !peers && { resolveName: () => lookUp(this) }) };
    this.isTemporary = isTemporary;
    this.name = name;
    this.round = round;
    this.isResumed = more.isResumed === true;
    this.application = application;
    this.leases = new ProcessLeases(host.random.below(tagsMax));
    this.endedTags = new Set(more.endedTags);
    this.address = `${ip}:2380`;
    const archive = { ...podArchive, ...(more.isMisplaced && { url: `${podArchive.url}-typo` }) };
    const dataDir = `${application.directory}${more.isMisplaced ? "-unmounted" : ""}`;
    const plan = planJoin({
      peers: peers ?? serviceName,
      expect,
      name,
      host: ip,
      secret: "-".repeat(16),
      ...(isTemporary ? { temporary: true } : { dataDir }),
      bootstrap: more.bootstrap ?? "auto",
      ...(hasArchive && { archive }),
      ...(recoverAfterMs !== undefined && {
        server: { autopilot: { recoverAfterMs } },
      }),
    });
    // Simulated links have no TLS.
    const { peerSecret: _, ...given } = plan.server;
    const bucket = infrastructureOf(round.testbed).bucketFor(host, archive.url);
    const settings = completeSettings({
      ...given,
      dataDir,
      ...(history?.compactor === "member" && {
        autoCompaction: { mode: "revision", retention: history.keptRevisions },
      }),
    });
    const log = {
      write: (level: string, text: string, fields: Readonly<Record<string, unknown>> = {}): void => {
        if (fields["event"] === "archive-failed" && fields["lastCopy"] === true) this.isUnarchived = true;
        if (
          !application.isAlive() ||
          (level !== "warn" && !/^(?:autopilot|waiting|the leader|restor)/.test(text))
        )
          return;
        this.lastLine = text;
        round.note(`${name}: ${text}`);
      },
    };
    const router = new CallRouter(clock);
    const caller = router.connect((response) => host.clock.defer(() => channel.receive(response)));
    const channel = new ThreadChannel((request) => host.clock.defer(() => caller.receive(request)));
    const { dial: __, ...seams } = application.clientSeams({});
    const clientClock = {
      now: () => clock.now(),
      setTimer: clock.setTimer.bind(clock),
      defer: clock.defer.bind(clock),
      wallNow: host.wallNow,
    };
    const options = {
      ...seams,
      clock: clientClock,
      coordination: {
        replica: name,
        ...(history?.compactor === "client" && { keepRevisions: history.keptRevisions }),
      },
      onEvent: () => undefined,
    };
    this.client = createEmbeddedClient(channel, options, () => "", {
      nextLeaseId: (kind) => this.leases.next(kind),
    });
    this.replica = new Replica({
      ...{
        name,
        clock,
        router,
        record: this.record,
        isTemporary,
        awaitsInit: plan.awaitsInit,
        asClient: isTemporary ? "enough" : "full",
      },
      start: async (own) => {
        const onEvent: typeof own.onEvent = (sourced) => {
          const { event } = sourced;
          if (event.kind === "autopilot" || event.kind === "join-waiting") log.write("warn", event.reason);
          if (event.kind === "rest-started" || event.kind === "rest-ended")
            this.isResting = event.kind === "rest-started";
          if (event.kind === "rest-started") round.mark("replica rests");
          own.onEvent(sourced);
        };
        const server = await startSimulatedServer(
          host,
          settings,
          { ...own, onEvent, log, exitOnFailure: false },
          {},
          bucket,
        );
        this.member = server.storeMember.member;
        this.revision = () => (this.status?.role === "client" ? 0 : server.storeMember.store.revision);
        return server;
      },
      findEnded: async () =>
        [...this.endedTags].map((tag) => ({ tag, forget: () => void this.endedTags.delete(tag) })),
      onReady: () => (this.isReady = true),
      onStatus: (status) => {
        this.status = status;
        applyHoldNotice(this.client, status.holds);
      },
    });
    this.running = this.replica.run();
    this.running.catch((error: unknown) => {
      if (application.isAlive()) round.fail("X4", `${name} failed: ${(error as Error).stack}`);
    });
  }

  /** Inferred, because a read of the disk would change the run's timing. */
  get hasData(): boolean {
    return this.isResumed || this.member !== null;
  }

  /**
   * Keeps or deletes the directory as `join()` does, and marks each decision. Call when the process has ended, so that the platform does
   * not wait for the disk. `status` is that with which it exits after `close()`.
   */
  settleData(ending: "close" | "exit", status: "success" | "failure" = "success"): void {
    const { round, application, isResumed, isUnarchived } = this;
    const mark = (fate: Fate): Fate => {
      round.mark(`data: ${fate.action} (${fate.reason})`);
      return fate;
    };
    const fate = mark(
      decideFate({
        ...{
          ...this.record,
          ending,
          isResumed,
          isUnarchived,
          isBorrowed: false,
          hasLeftCopy: false,
        },
        kind: "stop",
        directory: this.isTemporary ? "resumable" : "data-dir",
        contents: this.hasData ? "data" : "none",
      }),
    );
    if (fate.action === "keep") return;
    const disk = infrastructureOf(round.testbed).diskAfter(application);
    const moveAway = async (): Promise<string> => {
      await disk.createDirectory(application.directory);
      await disk.rename(application.directory, "closed");
      return "closed";
    };
    this.settled = leaveDirectory(fate, disk, { moveAway })
      .then((closedDir) => {
        if (closedDir === null) return;
        const last = mark(decideFate({ kind: "closed", event: status }));
        return last.action === "keep"
          ? disk.rename(closedDir, application.directory)
          : deleteData(last, disk, closedDir);
      })
      .catch((error: unknown) =>
        round.fail("X4", `${this.name} cannot leave its directory: ${String(error)}`),
      );
  }

  /** Runs `quorate init` in the pod. */
  init(): Promise<InitReport> {
    return this.replica.init.order({ without: [], patienceMs: 20_000 });
  }

  /** Like the `exit` event, during which the application runs no more. */
  async exit(): Promise<void> {
    this.isClosing = true;
    this.client.destroy();
    this.replica.exit();
    await Promise.race([
      this.running,
      pause(this.application.clock, exitTimeoutMs, new AbortController().signal),
    ]);
    await this.round.sleep(5);
  }

  /** Like `close()`. Resolves to null, or to why the handover has failed. */
  async close(): Promise<string | null> {
    this.isClosing = true;
    this.replica.depart(false);
    await this.client.close();
    this.replica.stop();
    return this.running;
  }
}
