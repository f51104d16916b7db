/**
 * Serves `/dashboard`: the page and its JSON data. The page reads and changes keys, leases, users and members through
 * the JSON gateway, which enforces permissions.
 */

import { finished } from "node:stream/promises";
import type { SourcedEvent } from "@quorate/member";
import {
  closeAfter,
  type HttpRequest,
  type HttpResponse,
  isTrustedSocket,
  peerOf,
  RpcCode,
  RpcError,
  respondJson,
  respondStatus,
  respondText,
  respondWrongMethod,
} from "@quorate/rpc";
import type { Callers, Instruments, MetricSet, ServerCore } from "@quorate/server";
import {
  credentialsOf,
  getRoutes,
  type HttpPlugIn,
  type HttpRoute,
  type PlugIn,
  toRpcError,
} from "@quorate/server";
import { snapshotBlobs } from "@quorate/store-member/node";
import { dashboardPage, lazyPage, type Page } from "../page-file.ts";
import { type ClusterHistory, type ClusterView, type FindingView, type ReadableView } from "../view.ts";
import { ClusterViewCache } from "./cluster-view-cache.ts";
import { LockFinder } from "./lock-finder.ts";
import { idText, MemberHistory } from "./member-history.ts";
import { configurations, ownView } from "./own-view.ts";
import { PeerQueries, type Query } from "./peer-queries.ts";
import { examineAll, ownReading } from "./reading.ts";

const prefix = "/dashboard";
const staticPages = ["/dashboard", "/dashboard/", "/dashboard/playground"];
/** The doctor's findings are cached for this long, for all viewers. */
const findingsFreshMs = 4000;

/** The user of the dashboard. */
type Viewer = Pick<ClusterView, "user" | "mayAdminister">;

/** The state that exists once the member has started. */
type Attached = {
  readonly core: ServerCore;
  readonly callers: Callers;
  readonly peers: PeerQueries;
  readonly clusterView: ClusterViewCache;
  readonly locks: LockFinder;
};

type Admitted = { readonly viewer: Viewer; readonly mayRead: (key: Uint8Array) => boolean };

type RequestScope = Attached & Admitted & { readonly query: URLSearchParams };

const playgroundPage = lazyPage(() => import("./playground-asset.ts"));

/** The dashboard's routes, and the access that each requires. */
export const dashboardRoutes: readonly HttpRoute[] = [
  ...getRoutes("public", ...staticPages),
  ...getRoutes(
    "user",
    "/dashboard/cluster",
    "/dashboard/history",
    "/dashboard/findings",
    "/dashboard/configurations",
    "/dashboard/locks",
    "/dashboard/readable",
    "/dashboard/coordination",
  ),
  { path: "/dashboard/logout", methods: ["POST"], access: "user" },
  { path: "/dashboard/snapshot", methods: ["POST"], access: "root" },
];

/** The options of a {@link Dashboard}. */
export type DashboardOptions = {
  /** Whether the routes are served. Queries from other members' dashboards are served in any case. */
  readonly isEnabled: boolean;
  /** Returns the `coordination.prefix` of an embedding application. */
  readonly prefixOf: () => string | undefined;
};

/** The dashboard of one member, as its server's plug-in. */
export class Dashboard implements PlugIn {
  readonly http: HttpPlugIn;
  private readonly prefixOf: DashboardOptions["prefixOf"];
  private readonly history: MemberHistory;
  private attached: Attached | null = null;
  private findings: { readonly atMs: number; readonly found: Promise<readonly FindingView[]> } | null = null;

  constructor(instruments: Instruments, { isEnabled, prefixOf }: DashboardOptions) {
    this.prefixOf = prefixOf;
    this.history = new MemberHistory(instruments);
    this.http = {
      name: "dashboard",
      routes: dashboardRoutes,
      staticPages,
      handles: (path, query, request, response) => isEnabled && this.handles(path, query, request, response),
    };
  }

  /** Records an event of the member. */
  onEvent(event: SourcedEvent): void {
    this.history.note(event);
  }

  /** Starts recording history and serving other members' queries. */
  open(core: ServerCore, callers: Callers, metricSet: MetricSet): void {
    const { storeMember } = core;
    this.history.attach(storeMember);
    const peers = new PeerQueries(storeMember, (question) => this.answer(core, metricSet, question));
    this.attached = {
      core,
      callers,
      peers,
      clusterView: new ClusterViewCache(core, peers),
      locks: new LockFinder(core),
    };
  }

  /** Stops all measurements. */
  close(): void {
    this.history.close();
  }

  /** Handles the request if its path belongs to the dashboard. Returns false otherwise. */
  private handles(
    path: string,
    query: URLSearchParams,
    request: HttpRequest,
    response: HttpResponse,
  ): boolean {
    if (path !== prefix && !path.startsWith(`${prefix}/`)) return false;
    const name = path.slice(prefix.length + 1);
    const isPosted = name === "snapshot" || name === "logout";
    if (isPosted && request.method === "POST") {
      const served =
        name === "logout" ? this.serveLogout(request, response) : this.serveSnapshot(request, response);
      rejectOnFailure(response, served);
      return true;
    }
    const answer = this.answers.get(name);
    if (name !== "" && name !== "playground" && !isPosted && answer === undefined) return false;
    if (isPosted || (request.method !== "GET" && request.method !== "HEAD")) {
      closeAfter(request, response);
      respondWrongMethod(response, isPosted ? "POST" : "GET");
      return true;
    }
    const served =
      answer === undefined
        ? servePage(response, name === "" ? dashboardPage : playgroundPage)
        : this.serveJson(answer, query, request, response);
    rejectOnFailure(response, served);
    return true;
  }

  private readonly answers = new Map<string, (scope: RequestScope) => Promise<object>>([
    [
      "cluster",
      async ({ clusterView, viewer }) => ({
        ...visibleTo(viewer, await clusterView.look()),
        ...viewer,
        isReplica: this.prefixOf() !== undefined,
      }),
    ],
    ["coordination", async () => ({ prefix: this.prefixOf() })],
    ["history", collectHistory],
    ["findings", (scope) => this.examineOnce(scope)],
    [
      "locks",
      async ({ locks, query, mayRead }) => ({
        ...(await locks.find(query.getAll("except"), mayRead)),
        revisionTimes: this.history.revisionTimes.samples,
      }),
    ],
    ["readable", async (scope) => readableKeys(scope)],
    [
      "configurations",
      async ({ core, viewer }) =>
        configurations(core.storeMember.member).map((one) =>
          viewer.mayAdminister ? one : { ...one, by: "" },
        ),
    ],
  ]);

  private async serveJson(
    answer: (scope: RequestScope) => Promise<object>,
    query: URLSearchParams,
    request: HttpRequest,
    response: HttpResponse,
  ): Promise<void> {
    const attached = this.needMember();
    const admitted = await this.admit(attached, request);
    const json = JSON.stringify(await answer({ ...attached, ...admitted, query }));
    respondText(response, 200, json, { "content-type": "application/json", "cache-control": "no-store" });
  }

  /**
   * Admits any user, or any caller while authentication is disabled and the client ports are open.
   * @throws RpcError
   */
  private async admit({ core, callers }: Attached, request: HttpRequest): Promise<Admitted> {
    const { view, ports } = core.access;
    if (ports.error !== null && !isTrustedSocket(request.socket)) throw ports.error;
    if (!view.enabled) return { viewer: { user: null, mayAdminister: true }, mayRead: () => true };
    const credentials = credentialsOf(request.headers["authorization"]);
    // The page polls before login, which should not fill the audit log.
    if (credentials === null)
      throw new RpcError(RpcCode.unauthenticated, "authentication is enabled: log in");
    const scope = {
      what: `GET ${request.url?.replace(/\?.*/s, "")}`,
      credentials,
      peer: peerOf(request.socket),
    };
    // Login needs a leader, but this member can still check an administrator's password.
    if (credentials.includes(":") && !core.hasLeader) {
      await callers.administer(scope, false, async () => undefined);
      return { viewer: { user: credentials.replace(/:.*/s, ""), mayAdminister: true }, mayRead: () => true };
    }
    const caller = await callers.admit(scope);
    return caller.ask<Admitted>(async ({ principal = null }) => ({
      ok: true,
      response: {
        viewer: { user: caller.user, mayAdminister: view.authorizeAdmin(principal) === null },
        mayRead: (key) => core.access.view.authorizeKeys(principal, [key], "read") === null,
      },
    }));
  }

  /** Ends the token that the request carries. */
  private async serveLogout(request: HttpRequest, response: HttpResponse): Promise<void> {
    closeAfter(request, response);
    const { core } = this.needMember();
    const token = credentialsOf(request.headers["authorization"]);
    if (token === null)
      throw new RpcError(
        RpcCode.unauthenticated,
        "while authentication is enabled, a logout needs the token that it ends",
      );
    await core.logout.end(token, core.requestTimeoutMs);
    respondJson(response, 200, {});
  }

  /** The whole state as a file, like that of `quorate snapshot save`. */
  private async serveSnapshot(request: HttpRequest, response: HttpResponse): Promise<void> {
    closeAfter(request, response);
    if (!/^application\/json\s*(?:;|$)/i.test(String(request.headers["content-type"] ?? "")))
      throw new RpcError(RpcCode.invalidArgument, "this needs content-type: application/json");
    const { core, callers } = this.needMember();
    const credentials = credentialsOf(request.headers["authorization"]);
    const scope = {
      what: `download a snapshot`,
      credentials,
      peer: peerOf(request.socket),
      isTrusted: isTrustedSocket(request.socket),
    };
    await callers.administer(scope, true, async () => undefined);
    const givenUp = new AbortController();
    response.once("close", () => givenUp.abort());
    for await (const blob of snapshotBlobs(
      core.storeMember.snapshot(givenUp.signal),
      core.registrySection.read(),
    )) {
      if (givenUp.signal.aborted) return;
      // With the first bytes, so that a download that gets no slot has an error status.
      if (!response.headersSent) {
        response.writeHead(200, {
          "content-type": "application/octet-stream",
          "cache-control": "no-store",
          "x-content-type-options": "nosniff",
        });
      }
      if (!response.write(blob)) await drained(response);
    }
    response.end();
    await finished(response);
  }

  private needMember(): Attached {
    if (this.attached !== null) return this.attached;
    throw new RpcError(
      RpcCode.unavailable,
      "the server is starting: the members of a new cluster are waiting for each other",
    );
  }

  private async answer(core: ServerCore, metricSet: MetricSet, { kind, afterMs }: Query): Promise<object> {
    if (kind === "view") return ownView(core, this.history);
    return kind === "history" ? this.history.since(afterMs) : ownReading(core, metricSet, this.history);
  }

  private examineOnce({ core, peers }: RequestScope): Promise<readonly FindingView[]> {
    const nowMs = core.clock.now();
    if (this.findings === null || nowMs - this.findings.atMs > findingsFreshMs) {
      const found = peers
        .ask(() => ({ kind: "reading", afterMs: 0 }))
        .then((answers) => examineAll(core, answers).findings);
      this.findings = { atMs: nowMs, found };
    }
    return this.findings.found;
  }
}

/** Only an administrator may learn the names of other users. */
function visibleTo<View extends Pick<ClusterView, "members">>(
  { user, mayAdminister }: Viewer,
  cluster: View,
): View {
  if (mayAdminister) return cluster;
  const members = cluster.members.map(({ view, ...member }) => ({
    ...member,
    view: view?.clients ? { ...view, clients: view.clients.filter((one) => one.user === user) } : view,
  }));
  return { ...cluster, members };
}

/** The viewer's own permissions. */
function readableKeys({ core, viewer: { user } }: RequestScope): ReadableView {
  const encode = (key: Uint8Array): string => Buffer.from(key).toString("base64");
  const rangesOf = (access: "read" | "write"): ReadableView["ranges"] => {
    const ranges = user === null ? null : core.access.view.permittedRanges(user, access);
    return ranges?.map(({ low, high }) => ({ low: encode(low), high: high && encode(high) })) ?? null;
  };
  return { ranges: rangesOf("read"), writable: rangesOf("write") };
}

/** Returns the history that the page lacks. `after` holds the time of its last sample of each member: `ID:TIME,…`. */
async function collectHistory({ peers, query }: RequestScope): Promise<ClusterHistory> {
  const after = new Map(
    (query.get("after") ?? "").split(",").map((pair) => {
      const [id = "", atMs = "0"] = pair.split(":");
      return [id, Number(atMs)] as const;
    }),
  );
  const answers = await peers.ask((id) => ({ kind: "history", afterMs: after.get(idText(id)) ?? 0 }));
  const members = [...answers].flatMap(([id, answered]) =>
    answered.ok ? [[idText(id), answered.answer] as const] : [],
  );
  return { members: Object.fromEntries(members) };
}

async function servePage(response: HttpResponse, load: () => Promise<Page>): Promise<void> {
  const { html, headers } = await load();
  respondText(response, 200, html, headers);
}

/**
 * Sends an error response on failure. A started response is aborted, so that it cannot be mistaken for a complete
 * one.
 */
function rejectOnFailure(response: HttpResponse, served: Promise<void>): void {
  served.catch((error: unknown) => {
    const { code, message } = toRpcError(error);
    if (response.headersSent) response.destroy();
    else respondStatus(response, code, message);
  });
}

/** Resolves when the response takes more, or takes nothing any more. */
function drained(response: HttpResponse): Promise<void> {
  return new Promise((resolve) => {
    const done = (): void => {
      response.off("drain", done);
      response.off("close", done);
      resolve();
    };
    response.on("drain", done);
    response.on("close", done);
  });
}
