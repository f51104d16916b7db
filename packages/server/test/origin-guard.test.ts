/** Which pages and host names the guard accepts, by the headers of browsers and of other clients. */

import assert from "node:assert/strict";
import { hostname } from "node:os";
import { test } from "node:test";
import { OriginGuard, type OriginSettings } from "../src/auth/origin-guard.ts";

const guardOf = (settings: Partial<OriginSettings> = {}) =>
  new OriginGuard({ corsOrigins: [], hostWhitelist: [], ...settings });
const accepts = (guard: OriginGuard, localAddress: string | undefined, headers: Record<string, string>) =>
  guard.refusalOfHost({ headers, socket: { localAddress } }) === null;

const browser = { "user-agent": "Mozilla/5.0 (X11; Linux x86_64) Gecko/20100101 Firefox/140.0" };
const programs = [
  { "user-agent": "Go-http-client/1.1" },
  { "user-agent": "node", "accept-language": "*", "sec-fetch-mode": "cors" },
  { "user-agent": "Mozilla/5.0 (Windows NT 10.0; en-US) WindowsPowerShell/5.1" },
];
const host = "quorate.default.svc:2379";

test("a program may use any host name, except on loopback", () => {
  for (const program of programs) {
    const addresses = ["10.0.0.5", "fd00::5", undefined, "127.0.0.1", "::ffff:127.0.0.1", "::1"];
    assert.deepEqual(
      addresses.map((address) => accepts(guardOf(), address, { ...program, host })),
      [true, true, true, false, false, false],
    );
    assert.equal(guardOf().refusalOfPage({ ...program, host }), null);
  }
});

test("a browser needs a known host name at every address, even if a script replaces its User-Agent", () => {
  const disguised = { "user-agent": "curl", "accept-language": "*" };
  for (const headers of [
    browser,
    disguised,
    { "sec-fetch-site": "same-origin" },
    { origin: `http://${host}` },
  ])
    for (const address of ["10.0.0.5", undefined])
      assert.ok(!accepts(guardOf(), address, { ...headers, host }));
});

test("the member's own names pass, and names that resemble them do not", () => {
  const guard = guardOf({
    advertiseClientUrls: ["http://db.example:2379"],
    advertisePeerUrls: ["http://peer.example:2380"],
    corsOrigins: ["https://proxy.example"],
  });
  const own = [
    "DB.example.:1",
    "peer.example",
    "proxy.example",
    hostname(),
    "localhost:1",
    "app.localhost",
    "host.docker.internal",
    "10.0.0.5:1",
    "[::1]:1",
  ];
  const foreign = [
    "db.example.other.example",
    "localhost.example",
    "notlocalhost",
    "127.0.0.1.example",
    "a:b:1",
  ];
  assert.deepEqual(
    [...own, ...foreign].filter((host) => accepts(guard, "127.0.0.1", { ...browser, host })),
    own,
  );
});

test("a list of host names applies to programs too, and * to nobody", () => {
  const listed = guardOf({ hostWhitelist: ["db.example"] });
  assert.ok(accepts(listed, "10.0.0.5", { host: "db.example" }));
  assert.ok(!accepts(listed, "10.0.0.5", { host }));
  const open = guardOf({ hostWhitelist: ["*"] });
  assert.ok(accepts(open, "127.0.0.1", { ...browser, host }));
  assert.notEqual(open.refusalOfPage({ host, origin: `http://${host}` }), null);
});

test("a browser's GET without Origin passes only if it shows an allowed page", () => {
  const guard = guardOf({ corsOrigins: ["https://admin.example"] });
  const passes = (headers: object) =>
    guard.refusalOfPage({ ...browser, host: "10.0.0.5:2379", ...headers }) === null;
  for (const headers of [
    { "sec-fetch-site": "same-origin" },
    { "sec-fetch-site": "none" },
    { "sec-fetch-site": "cross-site", referer: "https://admin.example/" },
    { referer: "http://10.0.0.5:2379/dashboard" },
  ])
    assert.ok(passes(headers), JSON.stringify(headers));
  for (const headers of [{}, { "sec-fetch-site": "same-site" }, { referer: "http://10.0.0.5:3000/" }])
    assert.ok(!passes(headers), JSON.stringify(headers));
});

test("a cookie counts for the member's own page and listed origins, but not for *", () => {
  const guard = guardOf({ corsOrigins: ["*", "https://admin.example"] });
  const origins = ["http://localhost:2379", "https://admin.example", "https://other.example"];
  assert.deepEqual(
    origins.map((origin) => guard.acceptsCookie({ host: "localhost:2379", origin })),
    [true, true, false],
  );
});

test("an allowed origin may be written as copied from an address bar", () => {
  const corsOrigins = [
    "https://Admin.example/",
    "https://b.example:443",
    "https://c.example/app",
    "file:///",
  ];
  const sent = [
    "https://admin.example",
    "https://b.example",
    "https://c.example",
    "http://b.example",
    "null",
  ];
  const allowed = sent.filter((origin) => guardOf({ corsOrigins }).refusalOfPage({ origin }) === null);
  assert.deepEqual(allowed, ["https://admin.example", "https://b.example"]);
});
