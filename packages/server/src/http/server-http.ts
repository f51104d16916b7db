/**
 * Assembles a server's HTTP handlers and metrics from its settings.
 */

import { hostname } from "node:os";
import { TLSSocket } from "node:tls";
import type { Archiver } from "@quorate/archive";
import { channelBindingHeader, channelBindingOf } from "@quorate/foundation";
import { packagedBuild } from "@quorate/foundation/packaged-build";
import type { HttpContext, HttpHandlers, RpcEventSink, RpcServer } from "@quorate/rpc";
import {
  Gateway,
  type HttpHandler,
  type HttpRequest,
  isTrustedSocket,
  peerOf,
  RpcCode,
  RpcError,
  respondText,
} from "@quorate/rpc";
import { OriginGuard } from "../auth/origin-guard.ts";
import { BackupMetrics } from "../backups/backup-metrics.ts";
import { HealthChecks } from "../health/health-checks.ts";
import type { MemberHealth } from "../health/member-health.ts";
import { exportArchive } from "../metrics/archive-metrics.ts";
import { exportBudget } from "../metrics/budget-metrics.ts";
import { CallMetrics } from "../metrics/call-metrics.ts";
import type { Instruments } from "../metrics/instruments.ts";
import { MemberMetrics } from "../metrics/member-metrics.ts";
import { MetricSet } from "../metrics/metric-set.ts";
import { ProcessMetrics } from "../metrics/process-metrics.ts";
import { collectDefaultMetrics, Registry } from "../metrics/prometheus.ts";
import { type AdmittedRequest, OperatorRoutes } from "../operator/operator-routes.ts";
import type { OperatorService } from "../operator/operator-service.ts";
import { resourceLimits } from "../operator/resource-limits.ts";
import type { PlugIn } from "../plug-in.ts";
import { etcdError } from "../protocol/error-table.ts";
import type { Callers, OutsideRequest } from "../services/callers.ts";
import type { ServerCore } from "../services/core.ts";
import { clusterVersion, serverVersion, storageVersion } from "../services/version.ts";
import type { ServerSettings } from "../settings.ts";
import { shownCommandLine, shownStatus } from "./debug-variables.ts";
import { HttpRouteTable } from "./http-route-table.ts";
import { clientHttp, clientUpgrade, gatewaySpellings, type HttpDeps, metricsHttp } from "./http-routes.ts";
import { Profiles } from "./profiles.ts";

/** The HTTP side of one server. */
export class ServerHttp {
  readonly metricSet = new MetricSet();
  readonly calls: CallMetrics;
  readonly member: MemberMetrics;
  readonly backups: BackupMetrics;
  /** Set if the server has an archive. @internal */
  archive: Archiver | null = null;
  private readonly instruments: Instruments;
  private readonly settings: ServerSettings;
  private readonly health: MemberHealth;
  private readonly recentLog: () => readonly string[];
  private readonly plugIns: readonly PlugIn[];
  /** The customary metrics of a Node process. */
  private readonly register = new Registry();
  private readonly process: ProcessMetrics;
  private readonly stopDefaultMetrics: (() => void) | null;
  /** Set once the RPC server listens. */
  private rpc: RpcServer | null = null;
  /** Set once requests can be authorized. */
  private callers: Callers | null = null;
  private operator: OperatorService | null = null;
  private core: ServerCore | null = null;
  private profiles: Profiles | null = null;

  constructor(
    settings: ServerSettings,
    instruments: Instruments,
    health: MemberHealth,
    emit: RpcEventSink,
    plugIns: readonly PlugIn[],
    recentLog: () => readonly string[] = () => [],
  ) {
    this.plugIns = plugIns;
    this.recentLog = recentLog;
    this.instruments = instruments;
    this.settings = settings;
    this.health = health;
    this.member = new MemberMetrics(this.metricSet, instruments, () => this.rpc?.certificateEnds ?? []);
    for (const plugIn of plugIns) plugIn.addMetrics?.(this.metricSet);
    this.backups = new BackupMetrics(this.metricSet);
    exportArchive(this.metricSet, () => this.archive);
    this.calls = new CallMetrics({
      metricSet: this.metricSet,
      isExtensive: settings.metrics === "extensive",
      slowRequestMs: settings.slowRequestMs,
      emit,
    });
    this.process = new ProcessMetrics(
      this.metricSet,
      {
        connections: () => this.rpc?.connectionCount ?? 0,
        bufferedRequestBytes: () => this.rpc?.bufferedRequestBytes ?? 0,
        runningCalls: () => this.calls.runningCalls,
        endings: () => this.calls.endings(),
      },
      instruments.measuresProcess,
    );
    const { listenClientUrls, listenClientHttpUrls = [], listenMetricsUrls } = settings;
    const isScrapable = [listenClientUrls, listenClientHttpUrls, listenMetricsUrls].some(
      (urls) => urls.length > 0,
    );
    this.stopDefaultMetrics =
      instruments.measuresProcess && isScrapable ? collectDefaultMetrics(this.register) : null;
  }

  /** Attaches the RPC server whose statistics are exported. */
  attach(rpc: RpcServer): void {
    this.rpc = rpc;
    exportBudget(this.metricSet, rpc.budget);
  }

  /** Attaches the authorization of root-only routes, and the operator service and core that they use. */
  admitBy(callers: Callers, operator: OperatorService, core: ServerCore): void {
    this.core = core;
    this.callers = callers;
    this.operator = operator;
  }

  /** Creates the HTTP handlers for an RPC server. */
  make({ environment, router, limits }: HttpContext): HttpHandlers {
    const { settings, health } = this;
    const { clock } = this.instruments;
    if (settings.pprof) {
      this.profiles = new Profiles({
        admit: (request) => this.admitRoot(request),
        pendingWorkCounts: () => this.pendingWorkCounts(),
        traced: () => this.core && { member: this.core.storeMember.member, now: () => clock.now() },
      });
    }
    this.calls.foresee(() => router.all());
    const origins = new OriginGuard(settings, (origin) => this.callers?.warnOfForeignPage(origin));
    environment.gate.refusalOfPage = (headers) => origins.refusalOfPage(headers);
    const deps: HttpDeps = {
      now: () => clock.now(),
      health: new HealthChecks(health, this.process.observeHealth),
      version: () => ({
        etcdserver: serverVersion,
        etcdcluster: health.refusal === null ? clusterVersion : "not_decided",
        storage: storageVersion,
      }),
      metrics: async () => ({
        type: this.register.contentType,
        text: `${this.metricSet.text()}\n${await this.register.metrics()}`,
      }),
      variables: () => this.variables(),
      profiles: this.profiles,
      routes: new HttpRouteTable(this.plugIns.flatMap(({ http }) => http ?? [])),
      gateway: settings.gateway ? new Gateway(environment, router, limits, gatewaySpellings) : null,
      operator: new OperatorRoutes({
        clock,
        service: () => this.operator,
        report: () => ({
          log: this.recentLog(),
          limits: this.core === null ? [] : resourceLimits(this.core, this.instruments.measuresProcess),
          release: packagedBuild?.version ?? "checkout",
          process: `${hostname()}:${process.pid}`,
        }),
        admit: (admitted) => this.administer(admitted),
      }),
      checkPreconditions: async (header) => {
        if (this.operator === null) throw new Error("the server is starting; try again");
        await this.operator.admit(header);
      },
      origins,
      needsLogin: () => this.callers?.needsLogin === true,
      isPublicMethod: (path) => this.core?.access.table.rule(path).need === "public",
      isUser: async (request) => (await this.callers?.isUser(outsideRequestOf(request))) === true,
      router,
      refusal: () => environment.gate.refusal,
      observe: this.process.observeRequest,
    };
    const guarded =
      (handle: HttpHandler): HttpHandler =>
      (request, response) => {
        try {
          handle(request, response);
        } catch (error) {
          environment.report(request.url?.replace(/\?.*/s, "") ?? "", error);
          if (response.headersSent) response.destroy();
          else respondText(response, 500, "internal error; see the member's log\n");
        }
      };
    return {
      client: guarded(clientHttp(deps)),
      upgrade: clientUpgrade(deps),
      metrics: guarded(metricsHttp(deps)),
    };
  }

  /** Ends the profiles that are being recorded, so that they do not delay a shutdown. */
  endRecordings(): void {
    this.profiles?.endRecordings();
  }

  /** Stops all measurements. */
  close(): void {
    this.member.close();
    this.process.close();
    this.stopDefaultMetrics?.();
    this.profiles?.close();
  }

  private async admitRoot(request: HttpRequest): Promise<void> {
    const { what } = outsideRequestOf(request);
    await this.asRoot(request, what, (callers, outside) => callers.admitRoot(outside));
  }

  private administer<Result>({
    request,
    what,
    isChange,
    endsOutage = false,
    run,
  }: AdmittedRequest<Result>): Promise<Result> {
    return this.asRoot(request, what, (callers, outside) =>
      callers.administer({ ...outside, endsOutage }, isChange, run),
    );
  }

  private async asRoot<Result>(
    request: HttpRequest,
    what: string,
    authorize: (callers: Callers, outside: OutsideRequest) => Promise<Result>,
  ): Promise<Result> {
    if (this.callers === null) {
      throw new RpcError(RpcCode.unavailable, "the server is starting and cannot authorize requests yet");
    }
    const certificateName = this.settings.clientTls?.clientCertAuth ? certificateNameOf(request) : null;
    const outside = outsideRequestOf(request);
    try {
      return await authorize(this.callers, { ...outside, what, certificateName });
    } catch (error) {
      if (outside.credentials !== null || !this.callers.needsLogin || !isDenial(error)) throw error;
      throw new RpcError(
        RpcCode.unauthenticated,
        "authentication is enabled: provide the credentials of a user with the root role",
      );
    }
  }

  /** How much work runs or waits, by kind. */
  private pendingWorkCounts(): ReadonlyMap<string, number> {
    const status = this.health.status();
    return new Map([
      ["running calls", this.calls.runningCalls],
      ["entries to commit", status === null ? 0 : status.lastIndex - status.commit],
      ["entries to apply", status === null ? 0 : status.commit - status.applied],
    ]);
  }

  private variables(): object {
    const { isOpen } = this.health;
    return {
      cmdline: shownCommandLine(process.argv, isOpen),
      node: process.version,
      uptimeSeconds: process.uptime(),
      memory: process.memoryUsage(),
      connections: this.rpc?.connectionCount ?? 0,
      "raft.status": shownStatus(this.health.status(), isOpen),
    };
  }
}

function outsideRequestOf({ method, url, headers, socket }: HttpRequest): OutsideRequest {
  return {
    what: `${method} ${url?.replace(/\?.*/s, "")}`,
    credentials: credentialsOf(headers.authorization),
    peer: peerOf(socket),
    isTrusted: isTrustedSocket(socket),
  };
}

/** The last common name of the client's certificate. Null if a browser or a proxy may have sent the request for someone else. */
function certificateNameOf({ headers, socket }: HttpRequest): string | null {
  const binding = headers[channelBindingHeader];
  if (binding === undefined || !(socket instanceof TLSSocket) || !socket.authorized || socket.destroyed)
    return null;
  if (binding !== channelBindingOf(socket)) return null;
  return [socket.getPeerCertificate().subject?.CN].flat().at(-1) ?? null;
}

/** Whether an error rejects an anonymous caller. */
function isDenial(error: unknown): boolean {
  if (!(error instanceof RpcError)) return false;
  const { code } = error;
  return (
    code === RpcCode.permissionDenied ||
    code === RpcCode.unauthenticated ||
    error === etcdError("userNameEmpty")
  );
}

/** Returns a token, or `name:password` from HTTP Basic authentication. Null without credentials. */
export function credentialsOf(header: string | string[] | undefined): string | null {
  if (typeof header !== "string") return null;
  const basic = /^basic (.*)/i.exec(header);
  return basic === null
    ? header.replace(/^bearer +/i, "")
    : Buffer.from(basic[1] as string, "base64").toString();
}
