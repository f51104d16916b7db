/**
 * Turns a failed S3 request into an error that has the reason given by the provider, the network or TLS, and a remedy.
 */

import type { IncomingHttpHeaders } from "node:http";
import { errorMessage } from "@quorate/foundation";
import { ArchiveError, type ArchiveErrorCode } from "../archive-error.ts";
import { hidden, safeText } from "./foreign-text.ts";

export type S3Response = {
  readonly status: number;
  readonly headers: IncomingHttpHeaders;
  readonly body: Buffer;
  /** The credentials and the signature of the request, which a server may repeat. */
  readonly secrets: readonly string[];
};

/** Only this much of an error's body is read. */
const errorBytesMax = 4096;

/** The start of an error's body. A successful response has none, because its body may be the user's data. */
function errorBodyOf({ status, body }: S3Response): string {
  return status < 300 ? "" : body.toString("utf8", 0, errorBytesMax);
}

/** S3's error code; empty if there is none. */
export function codeOf(response: S3Response): string {
  return /<Code>([\w.-]{1,64})<\/Code>/.exec(errorBodyOf(response))?.[1] ?? "";
}

/** S3's message, the title of a proxy's page, or a body without markup. */
function explanationOf(response: S3Response): string {
  const body = errorBodyOf(response);
  const [, literal, escaped] = /<(?:Message|title)>(?:<!\[CDATA\[(.*?)\]\]>|([^<]*))/is.exec(body) ?? [];
  if (escaped !== undefined) return unescapeXml(escaped);
  return literal ?? (/^\s*</.test(body) ? "" : body);
}

export function responseError(
  bucket: { readonly name: string; readonly region: string },
  response: S3Response,
): ArchiveError {
  const code = codeOf(response);
  const explanation = explanationOf(response);
  const reason = safeText([code, explanation].filter((part) => part !== "").join(": "), response.secrets);
  const what = `responded with HTTP ${response.status}${reason === "" ? "" : ` (${reason})`}`;
  if (code === "NoSuchBucket")
    return new ArchiveError(
      "no-bucket",
      `the bucket of ${bucket.name} does not exist; create it, or correct the URL. The server ${what}`,
    );
  const region = response.headers["x-amz-bucket-region"] ?? elementsOf(errorBodyOf(response), "Region")[0];
  if (typeof region === "string" && /^[\w-]{1,64}$/.test(region) && region !== bucket.region)
    return new ArchiveError(
      "invalid",
      `${bucket.name} ${what}; add region=${region} to the URL's parameters`,
    );
  const [kind, usualRemedy] = classify(response.status, code);
  const remedy = kind === "denied" ? usualRemedy : (remedyFor(`${code} ${explanation}`) ?? usualRemedy);
  return new ArchiveError(kind, `${bucket.name} ${what}; ${remedy}`);
}

/** The kind decides whether a request is repeated, so it depends on the status and the code, and never on the provider's prose. */
function classify(status: number, code: string): readonly [kind: ArchiveErrorCode, remedy: string] {
  if (code === "RequestTimeTooSkewed") return ["denied", "correct this machine's clock"];
  if (code === "InvalidObjectState")
    return [
      "unsupported",
      "an object is in cold storage; restore the objects under this prefix, and exclude it from the lifecycle rules",
    ];
  const checkAccess = "check the credentials, and that they may get, put, list and delete objects there";
  if (status === 403 && code === "AccessDenied")
    return [
      "denied",
      `${checkAccess}. If the bucket requires an encryption header, add sse=AES256 or sse=aws:kms to the URL's parameters`,
    ];
  if (status === 401 || status === 403 || /Token/.test(code)) return ["denied", checkAccess];
  if (status === 413)
    return ["unsupported", "let the server and its proxies accept bodies of at least 4 MiB"];
  if (status === 501) return ["unsupported", "use a server that supports conditional writes"];
  const isTransient = /^(?:RequestTimeout|SlowDown)$|Digest|Throttling/.test(code);
  if (status >= 500 || [408, 409, 429].includes(status) || isTransient)
    return ["unreachable", "it may be overloaded"];
  return ["invalid", "check the URL's endpoint and region"];
}

/** The remedy for causes that providers report under various statuses; null if the reason shows none of them. */
function remedyFor(reason: string): string | null {
  if (/Throttling/.test(reason)) return null;
  if (/\bKMS\b|server.side.encryption/i.test(reason))
    return "check sse and sse-key in the URL, and the bucket's own encryption key";
  if (/QuotaExceeded|StorageFull/.test(reason)) return "make room in the bucket, or raise its quota";
  if (/HTTP request (?:was sent )?to (?:an )?HTTPS/.test(reason)) return "begin the endpoint with https://";
  return null;
}

/** Remedies by Node's error code. The first match applies. */
const connectionRemedies: readonly (readonly [code: RegExp, remedy: string])[] = [
  [
    /SELF_SIGNED|^UNABLE_TO_(?:VERIFY_LEAF|GET_ISSUER)/,
    "if a private CA signed the server's certificate, set NODE_EXTRA_CA_CERTS to that CA's PEM file before the process starts",
  ],
  [/^CERT_(?:HAS_EXPIRED|NOT_YET_VALID)$/, "renew the server's certificate, or correct this machine's clock"],
  [/^ERR_TLS_CERT_ALTNAME_INVALID$/, "give the endpoint a name that the server's certificate lists"],
  [
    /^EPROTO$|^ERR_SSL_(?:WRONG_VERSION_NUMBER|PACKET_LENGTH_TOO_LONG)$/,
    "the TLS handshake failed. If the server has no TLS, begin the endpoint with http://",
  ],
  [/^ERR_PROXY_/, "check the proxy in HTTPS_PROXY"],
];

/** The error of a request that got no complete response. */
export function connectionError(
  request: { readonly name: string; readonly host: string; readonly secrets: readonly string[] },
  cause: unknown,
): ArchiveError {
  const { code = "", errors } = cause as { readonly code?: string; readonly errors?: readonly unknown[] };
  // A name with several addresses fails with one error for each, and without a message of its own.
  const message = (errors ?? [cause]).map(errorMessage).join(", ");
  const reason = safeText(message.includes(code) ? message : `${message} (${code})`, request.secrets);
  const remedy =
    connectionRemedies.find(([pattern]) => pattern.test(code))?.[1] ?? "check the network and the endpoint";
  return new ArchiveError(
    "unreachable",
    `${request.name} cannot be reached at ${request.host}: ${reason}; ${remedy}`,
    // Node prints the cause of an uncaught error.
    reason.includes(hidden) ? {} : { cause },
  );
}

const entities: Readonly<Record<string, string>> = { amp: "&", lt: "<", gt: ">", quot: '"', apos: "'" };

/** The texts of the elements with this name. */
export function elementsOf(xml: string, name: string): readonly string[] {
  return [...xml.matchAll(new RegExp(`<${name}>([^<]*)</${name}>`, "g"))].map(([, text = ""]) =>
    unescapeXml(text),
  );
}

function unescapeXml(text: string): string {
  return text.replaceAll(/&(amp|lt|gt|quot|apos|#\d+|#x[\da-fA-F]+);/g, (whole, entity: string) => {
    if (!entity.startsWith("#")) return entities[entity] ?? whole;
    const point = Number(`0${entity.slice(1)}`);
    return point <= 0x10ffff ? String.fromCodePoint(point) : whole;
  });
}
