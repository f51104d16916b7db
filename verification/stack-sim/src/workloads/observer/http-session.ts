/**
 * Sequential HTTP requests to one server, over a connection that is kept open.
 */

import { Agent, type IncomingHttpHeaders, request as requestPlain } from "node:http";
import { request as requestSecure, Agent as SecureAgent } from "node:https";
import type { ClientOptions } from "@quorate/client";
import type { Application } from "@quorate/testkit/testbed";

export type Request = {
  readonly path: string;
  /** Default: POST with a body, GET without. */
  readonly method?: string;
  readonly headers?: Readonly<Record<string, string>>;
  /** An object is sent as JSON. */
  readonly body?: object | string;
  /** Ends a streaming response after this many lines. */
  readonly lines?: number;
  /** Default: 2,500. */
  readonly timeoutMs?: number;
};

export type Response = {
  readonly status: number;
  readonly headers: IncomingHttpHeaders;
  readonly text: string;
  /** Responses on the same connection come from the same process. */
  readonly connection: object;
};

/** A request got no response, or one that a fault can explain. */
export class Inconclusive extends Error {}

export class HttpSession {
  private readonly application: Application;
  private readonly url: URL;
  private readonly agent: Agent;

  constructor(application: Application, url: string, { tls = {} }: Pick<ClientOptions, "tls">) {
    this.application = application;
    this.url = new URL(url);
    const { protocol, hostname: host, port } = this.url;
    if (protocol === "https:") {
      this.agent = new SecureAgent({
        keepAlive: true,
        ...(tls.ca === undefined ? {} : { ca: Buffer.from(tls.ca) }),
      });
    } else {
      this.agent = new Agent({ keepAlive: true });
      this.agent.createConnection = () => application.host.sockets.connect({ host, port: Number(port) });
    }
  }

  /** @throws Inconclusive if there is no complete response in time */
  send({ path, method, headers = {}, body, lines = Infinity, timeoutMs = 2500 }: Request): Promise<Response> {
    const { promise, resolve, reject } = Promise.withResolvers<Response>();
    const fail = ({ message }: Error): void => reject(new Inconclusive(`${path}: ${message}`));
    const request = (this.url.protocol === "https:" ? requestSecure : requestPlain)(this.url, {
      path,
      agent: this.agent,
      method: method ?? (body === undefined ? "GET" : "POST"),
      headers: { ...(body === undefined ? {} : { "content-type": "application/json" }), ...headers },
    });
    request.on("error", fail);
    request.on("response", (response) => {
      const head = {
        status: response.statusCode ?? 0,
        headers: response.headers,
        connection: response.socket,
      };
      let text = "";
      response.on("error", fail);
      response.on("end", () => resolve({ ...head, text }));
      response.setEncoding("latin1").on("data", (piece: string) => {
        text += piece;
        if (lines === Infinity || text.split("\n").length <= lines) return;
        resolve({ ...head, text });
        request.destroy();
      });
    });
    request.end(typeof body === "object" ? JSON.stringify(body) : body);
    const cancel = this.application.clock.setTimer(() => {
      fail(new Error("no response in time"));
      request.destroy();
    }, timeoutMs);
    return promise.finally(cancel);
  }

  /** Sends an empty line behind a pending request. A server ignores it, and a machine that has lost the connection resets it. */
  probe(): void {
    for (const socket of Object.values(this.agent.sockets).flat()) socket?.write("\r\n");
  }

  close(): void {
    this.agent.destroy();
  }
}
