/**
 * One temporary replica of an application: what `join()` runs, without the thread.
 */

import type { Client } from "@quorate/client";
import { applyHoldNotice, createEmbeddedClient } from "@quorate/client/embedded";
import { startSimulatedServer } from "@quorate/daemon/assembly";
import { completeSettings } from "@quorate/daemon/embedded";
import { pause } from "@quorate/foundation";
import { autopilotTimingDefault, type Member } from "@quorate/member";
import {
  CallRouter,
  type ClusterStatus,
  Replica,
  serverSettingsOf,
  ThreadChannel,
} from "@quorate/quorate/simulation";
import { type Application, infrastructureOf } from "@quorate/testkit/testbed";
import type { Round } from "../../run/round.ts";

/** The DNS name that stands for all pods. */
const serviceName = "app.default.svc";

/** Short enough that a recovery ends within the time that a pod has to become ready. */
const podArchive = { url: "s3://memory/pods", autoRecover: true, outageLimitMs: 15_000 };

/** How long `join()` holds up an exit. */
const exitTimeoutMs = 5000;

type PodOptions = {
  /** Default: a new process at a new address. */
  readonly application?: Application | undefined;
  /** Resolves the name of the pods. Default: the testbed's name server. */
  readonly lookUp?: (pod: Pod) => Promise<readonly string[]>;
  readonly recoverAfterMs?: number | undefined;
  /** Addresses in place of that name. */
  readonly peers?: readonly string[] | undefined;
};

export class Pod {
  readonly name: string;
  readonly application: Application;
  readonly address: string;
  readonly client: Client;
  readonly isTemporary: boolean;
  isReady = false;
  isClosing = false;
  /** Its latest warning or decision. */
  lastLine = "";
  /** The revision of its copy of the data; 0 if it has none. */
  revision = (): number => 0;
  status: ClusterStatus | null = null;
  /** Null while it starts or acts as a client. */
  member: Member<unknown> | null = null;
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
    const { application = round.startApplication(name), lookUp, recoverAfterMs, peers } = more;
    const { clock, ip } = application;
    const host = { ...application.host, ...(lookUp && !peers && { resolveName: () => lookUp(this) }) };
    this.isTemporary = isTemporary;
    this.name = name;
    this.application = application;
    this.address = `${ip}:2380`;
    // Simulated links have no TLS.
    const { peerSecret: _, ...given } = serverSettingsOf({
      peers: peers ?? serviceName,
      expect,
      name,
      host: ip,
      secret: "-".repeat(16),
      archive: hasArchive ? podArchive : undefined,
      ...(recoverAfterMs !== undefined && {
        server: { autopilot: { recoverAfterMs } },
      }),
    });
    const bucket = infrastructureOf(round.testbed).bucketFor(host, podArchive.url);
    const settings = completeSettings({ ...given, dataDir: application.directory });
    const log = {
      write: (level: string, text: string): void => {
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
      wallNow: host.wallNow,
    };
    const options = {
      ...seams,
      clock: clientClock,
      coordination: { replica: name },
      onEvent: () => undefined,
    };
    this.client = createEmbeddedClient(channel, options, () => "");
    this.replica = new Replica({
      ...{
        name,
        clock,
        router,
        isTemporary,
        asClient: isTemporary ? "enough" : "full",
        stableMs: autopilotTimingDefault.stableMs,
      },
      start: async (own) => {
        const onEvent: typeof own.onEvent = (sourced) => {
          const { event } = sourced;
          if (event.kind === "autopilot" || event.kind === "join-waiting") log.write("warn", event.reason);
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

  /** Like the `exit` event, during which the application runs no more, and releases nothing. */
  async exit(): Promise<void> {
    this.isClosing = true;
    this.client.destroy();
    this.replica.exit();
    await Promise.race([
      this.running,
      pause(this.application.clock, exitTimeoutMs, new AbortController().signal),
    ]);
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
