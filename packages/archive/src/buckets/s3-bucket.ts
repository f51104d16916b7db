/**
 * A bucket behind Amazon's S3 API. Requests are signed (Signature Version 4), and cover a body through `Content-MD5`, because some servers,
 * such as SeaweedFS, check neither a signed SHA-256 nor the cheaper `x-amz-checksum-crc32`. A conditional write is never repeated here
 * after an unknown outcome, because the repetition would fail against the first attempt.
 */

import { createHash } from "node:crypto";
import { request as httpRequest } from "node:http";
import { request as httpsRequest } from "node:https";
import { AwsV4Signer } from "aws4fetch";
import { ArchiveError } from "../archive-error.ts";
import type { ArchiveCredentials } from "../settings.ts";
import { type Bucket, type StoredObject, silenceMsMin } from "./bucket.ts";
import { RequestTimer } from "./request-timer.ts";
import { type CredentialSource, type Environment, providerOutage } from "./s3-credentials.ts";
import { codeOf, connectionError, elementsOf, responseError, type S3Response } from "./s3-errors.ts";

const parameters = new Set(["endpoint", "region", "addressing", "sse", "sse-key"]);
const silenceMsMax = 10_000;
const smallBodyBytes = 64 * 1024;
const responseBytesMax = 1024 * 1024 * 1024;

/** The domains of Amazon's other partitions, by the start of a region's name. */
const domains: readonly (readonly [start: string, domain: string])[] = [
  ["cn-", "amazonaws.com.cn"],
  ["eusc-", "amazonaws.eu"],
  ["us-iso-", "c2s.ic.gov"],
  ["us-isob-", "sc2s.sgov.gov"],
  ["us-isof-", "csp.hci.ic.gov"],
  ["eu-isoe-", "cloud.adc-e.uk"],
];

type Request = {
  readonly method: "GET" | "PUT" | "DELETE";
  readonly url: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: Uint8Array;
};

export type S3Options = {
  /** Cancels reads. A write always waits for its outcome. */
  readonly signal?: AbortSignal | undefined;
  /** The owner's lease; 0 if it has none. A request that stalls must fail in time for a renewal, or a follower takes the archive over. */
  readonly leaseMs?: number;
};

export class S3Bucket implements Bucket {
  readonly name: string;
  private readonly bucketUrl: string;
  /** Empty, or ends with a slash. */
  private readonly prefix: string;
  private readonly region: string;
  private readonly uploadHeaders: Readonly<Record<string, string>>;
  private readonly credentials: CredentialSource;
  private readonly signal: AbortSignal | undefined;
  /** A request fails after this long without traffic. */
  private readonly silenceMs: number;
  /** The small requests in progress. */
  private readonly pending = new Set<RequestTimer>();
  /** See {@link limitSilence}; null if it is not in force. */
  private briefSilenceMs: number | null = null;
  /** The signer's derived keys, one per day and secret. */
  private readonly signingKeys = new Map<string, ArrayBuffer>();
  /** Whether the server wants the tag in `If-Match` with its quotes; null until such a write has succeeded. */
  private quotesTags: boolean | null = null;
  /** MinIO ignores `If-Match` for a missing object, so an emptied bucket would get a head without its records. */
  private isMinio = false;

  /** @throws ArchiveError `invalid` */
  constructor(
    text: string,
    credentials: CredentialSource,
    environment: Environment,
    options: S3Options = {},
  ) {
    const url = URL.parse(text);
    // The text is not repeated in these errors, in case it has a password.
    if (
      url === null ||
      url.username !== "" ||
      url.port !== "" ||
      url.hash !== "" ||
      !/^[\w.-]+$/.test(url.host)
    )
      throw invalid(
        "must be s3://BUCKET/PREFIX, without credentials; name a server with ?endpoint=http://HOST:PORT",
      );
    if ([...url.searchParams.keys()].some((name) => !parameters.has(name)))
      throw invalid("may have only the parameters endpoint and region, and addressing, sse and sse-key");
    const folders = url.pathname.split("/").filter((folder) => folder !== "");
    if (!folders.every((folder) => /^[\w.=-]+$/.test(folder)) || url.pathname.length > 512)
      throw invalid("may have a prefix of up to 512 letters, digits and the characters / . - _ =");
    const { AWS_REGION, AWS_DEFAULT_REGION, AWS_ENDPOINT_URL_S3, AWS_ENDPOINT_URL } = environment;
    this.region = url.searchParams.get("region") || AWS_REGION || AWS_DEFAULT_REGION || "us-east-1";
    if (!/^[\w-]+$/.test(this.region)) throw invalid("needs a region such as eu-west-1");
    const endpoint = url.searchParams.get("endpoint") ?? (AWS_ENDPOINT_URL_S3 || AWS_ENDPOINT_URL || null);
    this.bucketUrl = bucketUrlOf(url.host, this.region, endpoint, url.searchParams.get("addressing"));
    this.uploadHeaders = encryptionHeaders(url.searchParams);
    this.prefix = folders.map((folder) => `${folder}/`).join("");
    this.name = ["s3:/", url.host, ...folders].join("/");
    this.credentials = credentials;
    this.signal = options.signal;
    this.silenceMs = Math.min(
      silenceMsMax,
      Math.max(silenceMsMin, (options.leaseMs ?? 0) / 2 || silenceMsMax),
    );
  }

  async get(key: string): Promise<StoredObject | null> {
    const response = await this.send({ method: "GET", url: this.urlOf(key) });
    // Any other 404 comes from a wrong address, and must not look like an empty archive.
    if (codeOf(response) === "NoSuchKey") return null;
    return { etag: this.etagOf(response), bytes: response.body };
  }

  async put(key: string, body: Uint8Array, expected?: string | null): Promise<string | null> {
    const write = async (condition: Readonly<Record<string, string>>): Promise<string | null> => {
      const headers = { ...this.uploadHeaders, ...condition };
      const response = await this.send({ method: "PUT", url: this.urlOf(key), headers, body });
      const isRejected = response.status === 412 || codeOf(response) === "NoSuchKey";
      return expected !== undefined && isRejected ? null : this.etagOf(response);
    };
    if (expected === undefined) return write({});
    if (expected === null) return write({ "if-none-match": "*" });
    if (this.isMinio && (await this.get(key)) === null) return null;
    // Some servers, such as DigitalOcean's, reject a matching tag in quotes.
    for (const hasQuotes of this.quotesTags === null ? [true, false] : [this.quotesTags]) {
      const etag = await write({ "if-match": hasQuotes ? `"${expected}"` : expected });
      if (etag === null) continue;
      this.quotesTags = hasQuotes;
      return etag;
    }
    return null;
  }

  async list(folder: string, after?: string): Promise<readonly string[]> {
    const keys: string[] = [];
    const query = new URLSearchParams({ "list-type": "2", prefix: `${this.prefix}${folder}/` });
    if (after !== undefined) query.set("start-after", this.prefix + after);
    for (;;) {
      const response = await this.send({ method: "GET", url: `${this.bucketUrl}/?${query.toString()}` });
      const xml = response.body.toString();
      if (response.status !== 200 || !xml.includes("</ListBucketResult>")) throw this.errorOf(response);
      for (const key of elementsOf(xml, "Key")) keys.push(key.slice(this.prefix.length));
      if (elementsOf(xml, "IsTruncated")[0] !== "true")
        return keys.filter((key) => !key.includes("/", folder.length + 1)).sort();
      const [token = ""] = elementsOf(xml, "NextContinuationToken");
      if (token === "" || token === query.get("continuation-token"))
        throw new ArchiveError("unsupported", `the server of ${this.name} cannot continue a listing`);
      query.set("continuation-token", token);
    }
  }

  async delete(key: string): Promise<void> {
    const response = await this.send({ method: "DELETE", url: this.urlOf(key) });
    if (response.status >= 300 && codeOf(response) !== "NoSuchKey") throw this.errorOf(response);
  }

  limitSilence(silenceMs: number): void {
    this.briefSilenceMs = Math.min(this.silenceMs, silenceMs);
    for (const timer of this.pending) timer.limitSilence(this.briefSilenceMs);
  }

  private urlOf(key: string): string {
    return `${this.bucketUrl}/${this.prefix}${key}`;
  }

  private etagOf(response: S3Response): string {
    const { etag } = response.headers;
    if (response.status !== 200 || etag === undefined) throw this.errorOf(response);
    return etag.replace(/^W\//, "").replaceAll('"', "");
  }

  /** A request that was denied has had no effect, so it can be repeated with fresh credentials. */
  private async send(request: Request): Promise<S3Response> {
    const response = await this.sendOnce(request, false);
    this.isMinio ||= /^minio/i.test(response.headers.server?.toString() ?? "");
    const mayHaveExpired = response.status === 403 || /Token/.test(codeOf(response));
    return mayHaveExpired ? this.sendOnce(request, true) : response;
  }

  private async sendOnce(request: Request, wereRejected: boolean): Promise<S3Response> {
    // A large body may be on its way behind a proxy's buffers.
    const isSmall = (request.body?.length ?? 0) <= smallBodyBytes;
    const silenceMs = (isSmall ? this.briefSilenceMs : null) ?? this.silenceMs;
    const signal = request.method === "GET" ? this.signal : undefined;
    const timer = new RequestTimer(silenceMs, signal);
    if (isSmall) this.pending.add(timer);
    let secrets: readonly string[] | null = null;
    try {
      const credentials = await Promise.race([timer.expired, this.credentials(wereRejected)]);
      const signed = await Promise.race([timer.expired, this.sign(request, credentials)]);
      secrets = signed.secrets;
      return { ...(await Promise.race([timer.expired, exchange(signed, timer)])), secrets };
    } catch (cause) {
      this.briefSilenceMs = null;
      if (cause instanceof ArchiveError) throw cause;
      if (secrets === null && !signal?.aborted) throw providerOutage(cause);
      const { host } = new URL(request.url);
      throw connectionError({ name: this.name, host, secrets: secrets ?? [] }, cause);
    } finally {
      timer.stop();
      this.pending.delete(timer);
    }
  }

  private async sign(
    request: Request,
    { accessKeyId, secretAccessKey, sessionToken }: ArchiveCredentials,
  ): Promise<Request & Pick<S3Response, "secrets">> {
    const { method, url, headers, body } = request;
    if (this.signingKeys.size > 1) this.signingKeys.clear();
    const sign = async () =>
      new AwsV4Signer({
        cache: this.signingKeys,
        ...{ method, url, accessKeyId, secretAccessKey, service: "s3", region: this.region },
        ...(sessionToken === undefined ? {} : { sessionToken }),
        headers: {
          ...headers,
          ...(body && { "content-md5": createHash("md5").update(body).digest("base64") }),
        },
      }).sign();
    const signed = await sign().catch(() => {
      // The signer's message would repeat the credentials.
      throw new ArchiveError("denied", `the credentials for ${this.name} have invalid characters`);
    });
    const signature = signed.headers.get("authorization")?.split("Signature=")[1];
    const secrets = [accessKeyId, secretAccessKey, sessionToken ?? "", signature ?? ""];
    return { ...request, url: signed.url.href, headers: Object.fromEntries(signed.headers), secrets };
  }

  private errorOf(response: S3Response): ArchiveError {
    return responseError({ name: this.name, region: this.region }, response);
  }
}

function bucketUrlOf(
  bucket: string,
  region: string,
  endpoint: string | null,
  addressing: string | null,
): string {
  if (addressing !== null && addressing !== "path" && addressing !== "virtual")
    throw invalid("needs addressing=path or addressing=virtual");
  if (endpoint === null) {
    const host = `s3.${region}.${domains.find(([start]) => region.startsWith(start))?.[1] ?? "amazonaws.com"}`;
    // Amazon's certificate does not cover a bucket with a dot in its name.
    const isPath = addressing === null ? bucket.includes(".") : addressing === "path";
    return isPath ? `https://${host}/${bucket}` : `https://${bucket}.${host}`;
  }
  const url = URL.parse(endpoint);
  if (url === null || !/^https?:$/.test(url.protocol) || url.username !== "" || url.search !== "")
    throw invalid("needs an endpoint such as https://HOST or http://HOST:PORT, without credentials");
  const path = url.pathname.replace(/\/$/, "");
  if (addressing !== "virtual") return `${url.origin}${path}/${bucket}`;
  if (/^(?:[\d.]+|\[.*)$/.test(url.hostname))
    throw invalid("needs a host name in its endpoint for addressing=virtual");
  return `${url.protocol}//${bucket}.${url.host}${path}`;
}

/** The headers that ask the server to encrypt an object. Some bucket policies deny uploads without them. */
function encryptionHeaders(query: URLSearchParams): Readonly<Record<string, string>> {
  const [method, key] = [query.get("sse"), query.get("sse-key")];
  if (method === null && key === null) return {};
  if (method === null || !["AES256", "aws:kms", "aws:kms:dsse"].includes(method))
    throw invalid("needs sse=AES256, sse=aws:kms or sse=aws:kms:dsse");
  if (key !== null && (method === "AES256" || !/^[\w:/-]{1,2048}$/.test(key)))
    throw invalid("may have sse-key only with sse=aws:kms, and as the ID, alias or ARN of a key");
  const header = "x-amz-server-side-encryption";
  return { [header]: method, ...(key !== null && { [`${header}-aws-kms-key-id`]: key }) };
}

function exchange(
  { method, url, headers, body }: Request,
  timer: RequestTimer,
): Promise<Omit<S3Response, "secrets">> {
  const request = url.startsWith("https:") ? httpsRequest : httpRequest;
  return new Promise((resolve, reject) => {
    const outgoing = timer.watch((timeout) => request(url, { method, headers, timeout }));
    outgoing.on("response", (incoming) => {
      // MinIO closes the connection after it has rejected an upload, and does not announce that.
      if (body !== undefined && (incoming.statusCode ?? 0) >= 300) outgoing.shouldKeepAlive = false;
      const chunks: Buffer[] = [];
      let bytes = 0;
      incoming.on("data", (chunk: Buffer) => {
        chunks.push(chunk);
        bytes += chunk.length;
        if (bytes > responseBytesMax) outgoing.destroy(new Error("the response is too large"));
      });
      incoming.on("error", reject);
      incoming.on("end", () =>
        resolve({ status: incoming.statusCode ?? 0, headers: incoming.headers, body: Buffer.concat(chunks) }),
      );
    });
    outgoing.on("error", reject);
    outgoing.end(body);
  });
}

function invalid(what: string): ArchiveError {
  return new ArchiveError("invalid", `the archive's URL ${what}`);
}
