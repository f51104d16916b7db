/**
 * The operator's HTTP routes, on the client URLs:
 *
 * ```
 *   GET  /nodes                                          every member, as this one knows it
 *   GET  /nodes/ID/status                                reasons not to isolate or stop the member
 *   POST /nodes/ID/status   {"status": "isolated"}       or "active"; "force": true
 *   POST /nodes/ID/replace  {"by": "ID"}                 a learner that has caught up takes its place
 *   GET  /autopilot                                      voters, standbys, failure tolerance and latest decisions
 *   POST /autopilot         {"isPaused": true}           or "voters": N
 *   GET  /raft/stepdown?to=ID                            the effect of a step-down, and reasons against it
 *   POST /raft/stepdown     {"to": "ID", "force": true}  both fields are optional
 *   GET  /state/sha256?revision=N                        a hash of the keys that exist at a revision
 *   GET  /debug/report                                   recent log lines and resource usage, for the doctor
 * ```
 *
 * A POST may state preconditions; see `precondition-header.ts`.
 *
 * With authentication enabled, the routes require root, and changes are recorded in the audit log. A foreign web page
 * cannot trigger a change: the request needs a JSON body and must pass the origin check.
 */

import { errorMessage, preconditionsHeader } from "@quorate/foundation";
import { type MemberClock, MemberError } from "@quorate/member";
import {
  closeAfter,
  type HttpRequest,
  type HttpResponse,
  httpStatusOf,
  RpcError,
  respondJson,
  respondWrongMethod,
} from "@quorate/rpc";
import { type ActionTerms, OperatorError, type OperatorService } from "./operator-service.ts";

/** The dependencies of {@link OperatorRoutes}. */
export type OperatorDeps = {
  readonly clock: MemberClock;
  /** Null while the server starts. */
  readonly service: () => OperatorService | null;
  /** The body of `/debug/report`. */
  readonly report: () => object;
  /**
   * Authorizes a request and runs it with the caller's description. A change is audited with its outcome.
   * @throws RpcError if it is rejected
   */
  readonly admit: <Result>(admitted: AdmittedRequest<Result>) => Promise<Result>;
};

/** A request that only root may make. */
export type AdmittedRequest<Result> = {
  readonly request: HttpRequest;
  /** Describes the request in the audit log. */
  readonly what: string;
  readonly isChange: boolean;
  /** See `OutsideRequest`. */
  readonly endsOutage?: boolean;
  readonly run: (by: string) => Promise<Result>;
};

/** A change, parsed from its request body. */
type Change = {
  readonly what: string;
  readonly endsOutage?: boolean;
  readonly run: (service: OperatorService, terms: ActionTerms) => Promise<object>;
};

type Fields = Readonly<Record<string, unknown>>;

/** Longest body: a few names. */
const bodyBytesMax = 4096;
/** How long a client may take to send it. */
const bodyMs = 10_000;

/** Serves the routes. */
export class OperatorRoutes {
  private readonly deps: OperatorDeps;

  constructor(deps: OperatorDeps) {
    this.deps = deps;
  }

  /** Handles the request if its path is an operator route. Returns false otherwise. */
  handles(path: string, query: URLSearchParams, request: HttpRequest, response: HttpResponse): boolean {
    const node = /^\/nodes\/([^/]+)\/(status|replace)$/.exec(path);
    if (path === "/state/sha256") {
      this.serveDigest(query.get("revision") ?? "", request, response);
      return true;
    }
    if (path === "/debug/report") {
      this.serveReport(request, response);
      return true;
    }
    if (path === "/autopilot") {
      this.serveAutopilot(request, response);
      return true;
    }
    const isStepDown = path === "/raft/stepdown";
    if (path !== "/nodes" && node === null && !isStepDown) return false;
    const isRead = request.method === "GET" || request.method === "HEAD";
    if (isRead && node?.[2] !== "replace") {
      this.respondWith(request, response, () =>
        this.inspect(request, path, (service) => {
          if (node !== null) return service.planStatus(decodeName(node[1] ?? ""));
          return isStepDown ? service.planStepDown(query.get("to")) : service.nodes();
        }),
      );
    } else if (request.method === "POST" && path !== "/nodes") {
      this.respondWith(request, response, () =>
        this.act(request, (fields) => (node === null ? readStepDown(fields) : readNodeAct(node, fields))),
      );
    } else {
      closeAfter(request, response);
      respondWrongMethod(
        response,
        path === "/nodes" ? "GET" : node?.[2] === "replace" ? "POST" : "GET, POST",
      );
    }
    return true;
  }

  private serveAutopilot(request: HttpRequest, response: HttpResponse): void {
    if (request.method === "POST")
      this.respondWith(request, response, () => this.act(request, readAutopilotChange));
    else if (request.method === "GET" || request.method === "HEAD")
      this.respondWith(request, response, () =>
        this.inspect(request, "/autopilot", async (service) => service.autopilot()),
      );
    else {
      closeAfter(request, response);
      respondWrongMethod(response, "GET, POST");
    }
  }

  private serveDigest(text: string, request: HttpRequest, response: HttpResponse): void {
    if (request.method !== "GET") {
      closeAfter(request, response);
      respondWrongMethod(response, "GET");
      return;
    }
    this.respondWith(request, response, () =>
      this.inspect(request, "/state/sha256", (service) => {
        const revision = /^[0-9]{1,16}$/.test(text) ? Number(text) : 0;
        if (revision < 1 || !Number.isSafeInteger(revision))
          throw badRequest('"revision" must be a whole number, from 1');
        return service.digest(revision);
      }),
    );
  }

  private serveReport(request: HttpRequest, response: HttpResponse): void {
    if (request.method !== "GET") {
      closeAfter(request, response);
      respondWrongMethod(response, "GET");
      return;
    }
    this.respondWith(request, response, () =>
      this.inspect(request, "/debug/report", async () => this.deps.report()),
    );
  }

  private respondWith(request: HttpRequest, response: HttpResponse, run: () => Promise<object>): void {
    run().then(
      (json) => respondJson(response, 200, json),
      (error: unknown) => respondError(request, response, error),
    );
  }

  private async inspect(
    request: HttpRequest,
    path: string,
    run: (service: OperatorService) => Promise<object>,
  ): Promise<object> {
    const service = this.service();
    return this.deps.admit({ request, what: `GET ${path}`, isChange: false, run: async () => run(service) });
  }

  private async act(request: HttpRequest, read: (fields: Fields) => Change): Promise<object> {
    if (!/^application\/json\s*(;|$)/i.test(String(request.headers["content-type"] ?? ""))) {
      throw new OperatorError(415, "not-json", "this needs content-type: application/json");
    }
    const service = this.service();
    const { run, ...change } = read(parseFields(await readBody(request, this.deps.clock)));
    const header = String(request.headers[preconditionsHeader] ?? "");
    return this.deps.admit({
      request,
      ...change,
      isChange: true,
      run: async (by) => run(service, { by, preconditions: await service.admit(header) }),
    });
  }

  private service(): OperatorService {
    const service = this.deps.service();
    if (service === null) throw new OperatorError(503, "starting", "the server is starting; try again");
    return service;
  }
}

function readNodeAct([, encoded = "", act]: RegExpExecArray, fields: Fields): Change {
  const node = decodeName(encoded);
  if (act === "replace") {
    demandKnown(fields, ["by"]);
    const successor = readText(fields, "by");
    if (successor === null) throw badRequest('"by" must name the learner that takes its place');
    return {
      what: `replace ${node} by ${successor}`,
      run: (service, terms) => service.replace(node, successor, terms),
    };
  }
  demandKnown(fields, ["status", "force"]);
  const { status } = fields;
  if (status !== "active" && status !== "isolated")
    throw badRequest('"status" must be "isolated" or "active"');
  const force = readSwitch(fields, "force");
  return {
    what: `${status === "isolated" ? "isolate" : "reinstate"} ${node}${force ? " by force" : ""}`,
    endsOutage: status === "active",
    run: (service, terms) => service.setStatus(node, status, { force, ...terms }),
  };
}

function readStepDown(fields: Fields): Change {
  demandKnown(fields, ["to", "force"]);
  const to = readText(fields, "to");
  const force = readSwitch(fields, "force");
  return {
    what: `step down${to === null ? "" : ` for ${to}`}${force ? " by force" : ""}`,
    run: (service, { preconditions }) => service.stepDown(to, force, preconditions),
  };
}

function readAutopilotChange(fields: Fields): Change {
  demandKnown(fields, ["isPaused", "voters"]);
  const { voters } = fields;
  if (voters !== undefined && typeof voters !== "number") throw badRequest('"voters" must be a number');
  const change = {
    ...(fields.isPaused === undefined ? {} : { isPaused: readSwitch(fields, "isPaused") }),
    ...(voters === undefined ? {} : { voters }),
  };
  return {
    what: `set the autopilot to ${JSON.stringify(change)}`,
    run: (service, { by }) => service.setAutopilot(change, by),
  };
}

function decodeName(encoded: string): string {
  try {
    return decodeURIComponent(encoded);
  } catch {
    throw badRequest("the member's name is not correctly percent-encoded");
  }
}

function demandKnown(fields: Fields, known: readonly string[]): void {
  const unknown = Object.keys(fields).find((name) => !known.includes(name));
  if (unknown === undefined) return;
  throw badRequest(
    `unknown field ${JSON.stringify(unknown.slice(0, 100))}; the valid fields are ${known.join(", ")}`,
  );
}

function readText(fields: Fields, name: string): string | null {
  const value = fields[name];
  if (value === undefined || value === null || value === "") return null;
  if (typeof value !== "string") throw badRequest(`${JSON.stringify(name)} must be a string`);
  return value;
}

function readSwitch(fields: Fields, name: string): boolean {
  const value = fields[name] ?? false;
  if (typeof value !== "boolean") throw badRequest(`${JSON.stringify(name)} must be true or false`);
  return value;
}

/** The fields of a JSON object; nothing at all is an empty one. */
function parseFields(body: string): Fields {
  if (body.trim() === "") return {};
  let value: unknown;
  try {
    value = JSON.parse(body);
  } catch (error) {
    throw badRequest(`the body is not valid JSON: ${(error as Error).message}`);
  }
  if (typeof value !== "object" || value === null || Array.isArray(value))
    throw badRequest("the body must be a JSON object");
  return value as Fields;
}

function badRequest(message: string): OperatorError {
  return new OperatorError(400, "bad-request", message);
}

function readBody(request: HttpRequest, clock: MemberClock): Promise<string> {
  const { promise, resolve, reject } = Promise.withResolvers<string>();
  const pieces: Uint8Array[] = [];
  let bytes = 0;
  const cancelTimeout = clock.setTimer(() => request.destroy(), bodyMs);
  request.on("data", (piece: Buffer) => {
    bytes += piece.length;
    if (bytes <= bodyBytesMax) pieces.push(piece);
    else reject(new OperatorError(413, "too-long", `the body may have at most ${bodyBytesMax} bytes`));
  });
  request.on("end", () => resolve(Buffer.concat(pieces).toString()));
  request.on("error", reject);
  request.on("close", () => {
    cancelTimeout();
    reject(new OperatorError(400, "bad-request", "the request body is truncated"));
  });
  return promise;
}

function respondError(request: HttpRequest, response: HttpResponse, error: unknown): void {
  if (response.headersSent || response.destroyed) return;
  if (!request.readableEnded) closeAfter(request, response);
  if (error instanceof OperatorError) {
    const { status, message, code, reasons, remedy } = error;
    respondJson(response, status, { error: message, code, reasons, remedy });
    return;
  }
  if (error instanceof MemberError) {
    const text = `this member cannot confirm the caller's permissions with a quorum: ${error.message}`;
    respondJson(response, 503, { error: text, code: error.code, reasons: [], remedy: "use another member" });
    return;
  }
  const status = error instanceof RpcError ? httpStatusOf(error.code) : 500;
  const message = errorMessage(error);
  respondJson(response, status, { error: message, code: "refused", reasons: [], remedy: "" });
}
