/** Which options of `join` count as credentials, and where the peer port is opened. */

import assert from "node:assert/strict";
import { test } from "node:test";
import type { JoinOptions } from "../src/join/join-options.ts";
import { planJoin } from "../src/join/join-plan.ts";

const secret = "a secret of some length";
const local = { peers: "127.0.0.1:7101,localhost:7102,[::1]:7103", temporary: true };
const tlsWith = (caFile: string | null): JoinOptions =>
  ({ server: { peerTls: { certFile: "cert.pem", keyFile: "key.pem", caFile } } }) as JoinOptions;

test("join() rejects peers, or a port that others reach, without credentials", () => {
  const members = ["a", "b"].map((name, at) => ({ name, peerUrls: [`http://127.0.0.1:710${at}`] }));
  const cases: readonly JoinOptions[] = [
    local,
    { ...local, insecure: false },
    { ...local, server: { insecure: "true" as never } },
    { peers: local.peers, clientOnly: true },
    { ...local, ...tlsWith(null) },
    { host: "0.0.0.0" },
    { host: "localhost-db" },
    { server: { listenPeerUrls: ["http://0.0.0.0:2380"] } },
    { server: { initialCluster: members } },
    tlsWith(null),
  ];
  for (const options of cases)
    assert.throws(
      () => planJoin(options),
      {
        code: "bad-configuration",
        message: /^(secret is missing|server.peerTls has no caFile).*insecure: true/,
      },
      JSON.stringify(options),
    );
  assert.throws(() => planJoin({ ...local, insecure: "false" as never }), /insecure must be true or false/);
});

test("join() opens a port that admits anybody no wider than its peers need", () => {
  const cases: readonly [JoinOptions, string][] = [
    [{}, "http://127.0.0.1:0"],
    [{ host: "::1" }, "http://[::1]:0"],
    [{ ...local, insecure: true }, "http://127.0.0.1:2380"],
    [{ ...local, secret, insecure: true }, "http://127.0.0.1:2380"],
    [{ ...local, server: { peerSecret: secret } }, "http://127.0.0.1:2380"],
    [{ ...local, peers: "localhost-db", insecure: true }, "http://0.0.0.0:2380"],
    [{ ...local, secret }, "http://0.0.0.0:2380"],
    [{ ...local, ...tlsWith("ca.pem") }, "https://0.0.0.0:2380"],
  ];
  for (const [options, url] of cases) assert.deepEqual(planJoin(options).server.listenPeerUrls, [url]);
});
