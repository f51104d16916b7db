/** Settings that are rejected before any request. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { makeNodeStoreHost } from "@quorate/store-member/node";
import { credentials } from "@quorate/testkit/fixtures/s3-stand-in";
import { type ArchiveSettings, MemberArchive } from "../src/index.ts";

const host = makeNodeStoreHost();
const member = {
  ...{
    name: "a",
    dataDir: "/data",
    logDir: "/data/log",
    addresses: [],
    deployment: { secret: "", token: "", authorities: () => [], peers: [] },
    place: "",
    release: "test",
  },
  ...{ interfaceAddresses: () => [], log: () => undefined, hasFixedPeers: false },
};
const url = "/archive";
const s3 = (text: string) => ({ url: text, credentials });

const invalid: readonly (readonly [unknown, RegExp])[] = [
  ["", /needs a URL/],
  [null, /needs a URL/],
  [{}, /needs a URL/],
  [{ url, lag: 5 }, /has no option .*lag/],
  [{ url, lagMs: 99 }, /lag must be from/],
  [{ url, lagMs: "5s" }, /lag must be from .* not "5s"/],
  [{ url, lagMs: Number.NaN }, /lag must be from/],
  [{ url, retentionMs: 0 }, /retention must be from/],
  [{ url, retentionMs: Number.POSITIVE_INFINITY }, /retention must be from/],
  [{ url, outageLimitMs: 999 }, /outage limit must be from/],
  [{ url, autoRecover: "yes" }, /true or false/],
  [{ url, secret: "hunter2" }, /at least 16 characters/],
  [{ url, secret: " ".repeat(20) }, /at least 16 characters/],
  [{ url, secret: "# a long enough comment\nshort" }, /at least 16 characters/],
  [{ url, secret: [] }, /at least 16 characters/],
  [{ url, secret: "" }, /at least 16 characters/],
  [{ url, secret: undefined }, /archive.secret is named but undefined/],
  [{ url, secret: undefined, encrypt: false }, /archive.secret is named but undefined/],
  [{ url, encrypt: "false" }, /encrypt must be true or false/],
  [{ url, encrypt: true }, /cannot be encrypted without --archive-secret-file/],
  [{ url, secret: null }, /at least 16 characters/],
  [{ url, credentials: { accessKeyId: "hunter2" } }, /needs an accessKeyId and a secretAccessKey/],
  [{ url, credentials: "hunter2" }, /needs an accessKeyId and a secretAccessKey/],
  ["/data", /would be lost with the data directory/],
  ["/data/log/../archive", /would be lost with the data directory/],
  ["gs://bucket", /cannot begin with gs:\/\//],
  ["file:///a%2Fb", /archive's URL/],
  [s3("s3://"), /must be s3:\/\/BUCKET\/PREFIX/],
  [s3("s3:/bucket"), /must be s3:\/\/BUCKET\/PREFIX/],
  [s3("s3://key:hunter2@bucket"), /without credentials/],
  [s3("s3://bucket:9000"), /name a server with \?endpoint/],
  [s3("s3://bucket/a b"), /may have a prefix/],
  [s3("s3://bucket?acl=private"), /only the parameters endpoint and region/],
  [s3("s3://bucket?addressing=host"), /needs addressing=path or addressing=virtual/],
  [s3("s3://bucket?addressing=virtual&endpoint=http://127.0.0.1:1"), /needs a host name/],
  [s3("s3://bucket?sse=yes"), /needs sse=AES256/],
  [s3("s3://bucket?sse=aws:kms&sse-key=a%20b"), /the ID, alias or ARN of a key/],
  [s3("s3://bucket?sse=AES256&sse-key=a"), /sse-key only with sse=aws:kms/],
  [s3("s3://bucket?region=a/b"), /needs a region/],
  [s3("s3://bucket?endpoint=127.0.0.1:1"), /needs an endpoint/],
  [s3("s3://bucket?endpoint=http://key:hunter2@127.0.0.1:1"), /needs an endpoint/],
];

test("settings: each invalid one has a message that names it, and repeats no secret", () => {
  for (const [given, message] of invalid) {
    const open = (): MemberArchive => new MemberArchive(host, given as ArchiveSettings, member);
    assert.throws(open, { code: "invalid", message }, JSON.stringify(given));
    assert.throws(open, { message: /^(?!.*hunter2)/ });
  }
});

test("settings: automatic recovery is rejected with a static member list, and an archive beside the data is not", () => {
  const fixed = { ...member, hasFixedPeers: true };
  assert.throws(() => new MemberArchive(host, { url, autoRecover: true }, fixed), /needs --join/);
  assert.doesNotThrow(() => new MemberArchive(host, "/data-archive", fixed));
});

test("settings: a doubtful location or secret is reported, and nothing else", () => {
  const warningsFor = (given: string | ArchiveSettings): string => {
    const lines: string[] = [];
    void new MemberArchive(host, given, { ...member, log: (...line) => void lines.push(line[1]) });
    return lines.join();
  };
  // oxlint-disable-next-line no-template-curly-in-string -- a placeholder that nothing has expanded
  for (const text of [
    "arn:aws:s3:::backups",
    "false",
    "${URL}",
    "/mnt/$STAGE",
    "~/archive",
    "/mnt/undefined",
  ])
    assert.match(warningsFor(text), /is taken for the directory/, text);
  assert.match(warningsFor({ url, secret: `-----BEGIN KEY-----\n${"a".repeat(16)}` }), /in PEM form/);
  assert.match(warningsFor({ url, secret: "a".repeat(16), encrypt: false }), /still accepts unencrypted/);
  assert.match(warningsFor({ url, secret: `#production-archive\n${"a".repeat(16)}` }), /taken for a comment/);
  for (const given of [url, "./archive", { url }, { url, secret: `#${"a".repeat(16)}` }, s3("s3://bucket")])
    assert.equal(warningsFor(given), "");
});
