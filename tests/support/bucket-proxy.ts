/** An HTTP proxy in front of an S3 server, which records requests and can hold, drop or alter them. */

import { once } from "node:events";
import { createServer, request, type Server } from "node:http";
import type { AddressInfo } from "node:net";

/** `LIST` is a GET of a listing. */
export type BucketRequest = { readonly method: string; readonly path: string };

export class BucketProxy {
  readonly requests: BucketRequest[] = [];
  /** Decides on each request. A held one never gets a response; a dropped one has its connection closed, and an altered one gets a wrong body. */
  decide: (request: BucketRequest) => "forward" | "hold" | "drop" | "alter" = () => "forward";
  private readonly server: Server;

  private constructor(target: string) {
    this.server = createServer((incoming, outgoing) => {
      const { method = "", url: path = "", headers } = incoming;
      const seen = { method: path.includes("list-type=") ? "LIST" : method, path };
      this.requests.push(seen);
      const decision = this.decide(seen);
      if (decision === "drop") outgoing.destroy();
      if (decision === "drop" || decision === "hold") return;
      if (decision === "alter") incoming.once("data", (chunk: Buffer) => chunk.fill(0, 0, 1));
      // The signature covers the Host header, so it is passed on unchanged.
      const forwarded = request(`${target}${path}`, { method, headers }, (response) =>
        response.pipe(outgoing.writeHead(response.statusCode ?? 502, response.headers)),
      );
      outgoing.on("close", () => outgoing.writableFinished || forwarded.destroy());
      incoming.pipe(forwarded.on("error", () => outgoing.destroy()));
    });
  }

  static async start(target: string): Promise<BucketProxy> {
    const proxy = new BucketProxy(target);
    await once(proxy.server.listen(0, "127.0.0.1"), "listening");
    return proxy;
  }

  get endpoint(): string {
    return `http://127.0.0.1:${(this.server.address() as AddressInfo).port}`;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.server.closeAllConnections();
    await this.server[Symbol.asyncDispose]();
  }
}
