/** How a member with an empty disk handles bootstrap responses that are malformed, or give no cluster incarnation. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { text } from "@quorate/testkit/fixtures/member/tally";
import { VirtualCluster } from "@quorate/testkit/fixtures/member/virtual-cluster";
import { decodeBootstrapResponse, encodeBootstrapResponse } from "../src/cluster/bootstrap.ts";
import { decodeLookUpAnswer } from "../src/cluster/look-up.ts";
import { FormatError } from "../src/index.ts";

/** Starts `a` among two others that say this whatever they are asked; whether it takes part. */
async function beginsAmong(answer: Uint8Array, join: boolean): Promise<boolean> {
  const cluster = new VirtualCluster();
  const host = cluster.host("a");
  const nothing = (): void => undefined;
  for (const other of [cluster.host("b"), cluster.host("c")]) {
    other.program = (_, { transport }) => {
      transport.setPeers(new Map([[host.id, ["a:7000"]]]));
      transport.start({
        onMessage: nothing,
        onUnreachable: nothing,
        onSnapshotResult: nothing,
        onSnapshotProgress: nothing,
        snapshotSource: null,
        snapshotSink: null,
        onRequest: () => Promise.resolve(answer),
      });
      return new Promise(nothing);
    };
    other.start();
  }
  host.start({ join });
  return cluster.clock.until(() => host.member !== null, 2000);
}

test("a bootstrap response has the bytes that release 0.8.0 reads, and a shorter one is malformed", () => {
  const response = {
    isKnown: false,
    stage: "born",
    incarnation: 7,
    follows: 9,
    isOtherList: true,
    isRemoved: false,
  } as const;
  const bytes = Uint8Array.of(0, 2, 7, 9, 1, 0);
  assert.deepEqual(encodeBootstrapResponse(response), bytes);
  assert.deepEqual(decodeBootstrapResponse(bytes), response);
  for (const malformed of [bytes.subarray(0, 1), bytes.subarray(0, 5), bytes.with(1, 0)])
    assert.throws(() => decodeBootstrapResponse(malformed), FormatError);
});

test("a joining member does not wait for a cluster incarnation that no peer can provide", async () => {
  // They follow somebody else, so there is nothing to begin together with them.
  const unborn = { isKnown: false, stage: "unborn", incarnation: 7, follows: 9, isOtherList: false } as const;
  assert.ok(await beginsAmong(encodeBootstrapResponse(unborn), true));
});

test("a bootstrap response with an incomplete member list is ignored", () => {
  assert.throws(() => decodeLookUpAnswer(text('{"ids":[],"members":[null]}')), FormatError);
});
