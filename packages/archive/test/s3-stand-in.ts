/** A small S3 server on loopback, with one bucket and the quirks of some providers. It checks the access key, but not the signature. */

import { createHash } from "node:crypto";
import { once } from "node:events";
import { createServer, type IncomingMessage, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { buffer } from "node:stream/consumers";
import type { TestContext } from "node:test";

export const credentials = { accessKeyId: "dummy-key", secretAccessKey: "dummy-secret" };

/** Listings come in pages of this many keys. */
const pageKeys = 3;

type Reply = { readonly status: number; readonly body?: string | Buffer; readonly etag?: string };

export function failure(status: number, code: string): Reply {
  return { status, body: `<?xml version="1.0"?><Error><Code>${code}</Code></Error>` };
}

export class S3StandIn {
  readonly objects = new Map<string, { readonly body: Buffer; readonly etag: string }>();
  /** The method of every request. */
  readonly requests: string[] = [];
  accessKeyId = credentials.accessKeyId;
  rejectsQuotedTags = false;
  /** Decides the fate of a request; `execute` is the usual one. Null drops the connection. */
  intercept = (_request: IncomingMessage, execute: () => Reply): Reply | null | "stall" => execute();
  private port = 0;

  static async start(context: TestContext): Promise<S3StandIn> {
    const standIn = new S3StandIn();
    const server = createServer((request, response) => {
      standIn.respond(request, response).catch(() => response.destroy());
    });
    await once(server.listen(0, "127.0.0.1"), "listening");
    standIn.port = (server.address() as AddressInfo).port;
    context.after(() => server.close().closeAllConnections());
    return standIn;
  }

  url(path = "bucket/prefix"): string {
    return `s3://${path}?endpoint=http://127.0.0.1:${this.port}&region=us-east-1`;
  }

  private async respond(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const body = await buffer(request);
    this.requests.push(request.method ?? "");
    const reply = this.intercept(request, () => this.execute(request, body));
    if (reply === null) response.destroy();
    else if (reply !== "stall")
      response
        .writeHead(reply.status, reply.etag === undefined ? {} : { etag: `"${reply.etag}"` })
        .end(reply.body);
  }

  private execute({ method, url = "", headers }: IncomingMessage, body: Buffer): Reply {
    const { pathname, searchParams } = new URL(url, "http://127.0.0.1");
    const [, bucket, ...path] = pathname.split("/");
    if (!headers.authorization?.includes(`Credential=${this.accessKeyId}/`))
      return failure(403, "InvalidAccessKeyId");
    if (bucket !== "bucket") return failure(404, "NoSuchBucket");
    const key = decodeURIComponent(path.join("/"));
    const stored = this.objects.get(key);
    if (method === "GET" && key === "") return this.list(searchParams);
    if (method === "GET")
      return stored === undefined ? failure(404, "NoSuchKey") : { status: 200, ...stored };
    if (method === "DELETE") {
      this.objects.delete(key);
      return { status: 204 };
    }
    const { "if-match": wanted, "if-none-match": unwanted } = headers;
    if (wanted !== undefined && stored === undefined) return failure(404, "NoSuchKey");
    const isMatch = wanted === (this.rejectsQuotedTags ? stored?.etag : `"${stored?.etag}"`);
    if ((wanted !== undefined && !isMatch) || (unwanted === "*" && stored !== undefined))
      return failure(412, "PreconditionFailed");
    const digest = createHash("md5").update(body).digest();
    if (headers["content-md5"] !== digest.toString("base64")) return failure(400, "BadDigest");
    const etag = digest.toString("hex");
    this.objects.set(key, { body, etag });
    return { status: 200, etag };
  }

  /** The token has characters that need escaping in XML and in a URL. */
  private list(query: URLSearchParams): Reply {
    const after = (query.get("continuation-token") ?? query.get("start-after") ?? "").replace("+&=", "");
    const keys = [...this.objects.keys()]
      .filter((key) => key.startsWith(query.get("prefix") ?? "") && key > after)
      .sort();
    const contents = keys.slice(0, pageKeys).map((key) => `<Contents><Key>${key}</Key></Contents>`);
    const isTruncated = keys.length > pageKeys;
    const next = isTruncated
      ? `<NextContinuationToken>+&amp;=${keys[pageKeys - 1]}</NextContinuationToken>`
      : "";
    return {
      status: 200,
      body: `<ListBucketResult><IsTruncated>${isTruncated}</IsTruncated>${next}${contents.join("")}</ListBucketResult>`,
    };
  }
}
