/**
 * The health checks `/health`, `/livez` and `/readyz`: whether this member is alive, and whether it should receive
 * clients.
 */

import { errorMessage } from "@quorate/foundation";
import { type HttpRequest, type HttpResponse, respondText, respondWrongMethod } from "@quorate/rpc";

/** The member state that health checks read. A failed read throws an Error with a readable message. */
export type HealthSource = {
  /** Why no calls are served (starting, stopping), or null while they are. */
  readonly refusal: string | null;
  /** Whether an operator isolated the member. It is then alive but not ready. */
  readonly isIsolated: boolean;
  /** Which of its archive's settings keeps the member from serving; null if none does. It is then alive but not ready. @internal */
  readonly archiveProblem?: string | null;
  /** Why the client ports reject anonymous callers; null if they do not. The member is then alive but not ready. @internal */
  readonly portsProblem?: string | null;
  readonly hasLeader: boolean;
  readonly isLearner: boolean;
  /** The names of the active alarms: NOSPACE, CORRUPT. Writes that are rejected for a full volume count as NOSPACE. */
  readonly alarms: readonly string[];
  readLinearizable(): Promise<void>;
  readSerializable(): Promise<void>;
};

/** Receives the result of each check. */
export type HealthObserver = (kind: "health" | "livez" | "readyz", name: string, isOk: boolean) => void;

const isolatedText = "an operator isolated this member; undo that with quorate member reinstate";

type Check = (source: HealthSource) => Promise<void> | void;

const checks: Readonly<Record<string, Check>> = {
  serializable_read: (source) => source.readSerializable(),
  linearizable_read: (source) => source.readLinearizable(),
  data_corruption: ({ alarms }) => {
    if (alarms.includes("CORRUPT")) throw new Error("alarm activated: CORRUPT");
  },
  non_learner: ({ isLearner }) => {
    if (isLearner) throw new Error("this member is a learner");
  },
};

/** The checks of `/livez` and `/readyz`. */
export const checkNames = {
  livez: ["serializable_read"],
  readyz: ["data_corruption", "serializable_read", "linearizable_read", "non_learner"],
} as const;

/** Serves the health-check routes. */
export class HealthChecks {
  private readonly source: HealthSource;
  private readonly observe: HealthObserver;

  constructor(source: HealthSource, observe: HealthObserver) {
    this.source = source;
    this.observe = observe;
  }

  /** Handles the request if its path is a health check. Returns false otherwise. */
  handles(path: string, query: URLSearchParams, request: HttpRequest, response: HttpResponse): boolean {
    const match = /^\/(health|livez|readyz)(?:\/([a-z_]+))?$/.exec(path);
    const kind = match?.[1] as "health" | "livez" | "readyz" | undefined;
    const single = match?.[2];
    if (kind === undefined || (kind === "health" && single !== undefined)) return false;
    if (kind !== "health" && single !== undefined && !isIn(checkNames[kind], single)) return false;
    if (request.method !== "GET" && request.method !== "HEAD") {
      respondWrongMethod(response, "GET");
      return true;
    }
    const answered =
      kind === "health" ? this.health(query, response) : this.run(kind, single, query, response);
    answered.catch((error: unknown) => respondText(response, 500, `${textOf(error)}\n`));
    return true;
  }

  private async health(query: URLSearchParams, response: HttpResponse): Promise<void> {
    const reason = await this.healthReason(query.getAll("exclude"), query.get("serializable") === "true");
    this.observe("health", "health", reason === "");
    const body = JSON.stringify({ health: reason === "" ? "true" : "false", reason });
    respondText(response, reason === "" ? 200 : 503, body);
  }

  /** Empty: healthy. */
  private async healthReason(excluded: readonly string[], isSerializable: boolean): Promise<string> {
    const { source } = this;
    const refusal =
      source.refusal ?? (isSerializable ? null : (source.archiveProblem ?? source.portsProblem)) ?? null;
    if (refusal !== null) return refusal;
    if (source.isIsolated) return isolatedText;
    const alarm = source.alarms.find((name) => !excluded.includes(name));
    if (alarm !== undefined) return `ALARM ${alarm}`;
    if (!isSerializable && !source.hasLeader) return "RAFT NO LEADER";
    try {
      await (isSerializable ? source.readSerializable() : source.readLinearizable());
      return "";
    } catch (error) {
      return `RANGE ERROR:${textOf(error)}`;
    }
  }

  private async run(
    kind: "livez" | "readyz",
    single: string | undefined,
    query: URLSearchParams,
    response: HttpResponse,
  ): Promise<void> {
    const excluded = query.getAll("exclude");
    const names =
      single === undefined ? checkNames[kind].filter((name) => !excluded.includes(name)) : [single];
    const lines: string[] = [];
    let isOk = true;
    const { isIsolated, archiveProblem, portsProblem = null } = this.source;
    const notReady = isIsolated ? isolatedText : (archiveProblem ?? portsProblem);
    const refusal = this.source.refusal ?? (kind === "readyz" ? notReady : null);
    // A starting member is alive but not ready: it may wait a long time for its peers.
    if (refusal !== null && kind === "readyz") {
      isOk = false;
      lines.push(`[-]serving failed: ${refusal}`);
    } else if (refusal === null) {
      for (const name of names) {
        const failure = await this.check(name);
        this.observe(kind, name, failure === null);
        lines.push(failure === null ? `[+]${name} ok` : `[-]${name} failed: ${failure}`);
        if (failure !== null) isOk = false;
      }
    }
    const details = `${lines.join("\n")}${lines.length === 0 ? "" : "\n"}`;
    if (!isOk) respondText(response, 503, details);
    else respondText(response, 200, query.has("verbose") ? `${details}ok\n` : "ok\n");
  }

  /** Null if the check passed. */
  private async check(name: string): Promise<string | null> {
    try {
      await checks[name]?.(this.source);
      return null;
    } catch (error) {
      return textOf(error);
    }
  }
}

function isIn(names: readonly string[], name: string): boolean {
  return names.includes(name);
}

function textOf(error: unknown): string {
  return errorMessage(error);
}
