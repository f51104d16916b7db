/** The limits on pending proposals and reads are whole again after calls that end without a result. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { VirtualCluster } from "@quorate/testkit/fixtures/member/virtual-cluster";
import type { VirtualHost } from "@quorate/testkit/fixtures/member/virtual-host";
import type { CallOptions } from "../src/index.ts";

const propose = (host: VirtualHost, options: CallOptions) =>
  host.running.propose(new Uint8Array(300), options);
const read = (host: VirtualHost, options: CallOptions) => host.running.read(() => 0, options);

for (const [name, limits, call] of [
  ["proposals", { proposalsMax: 3 }, propose],
  ["the bytes of proposals", { proposalBytesMax: 1000 }, propose],
  ["reads", { readsMax: 3 }, read],
] as const)
  test(`the limit on ${name} is whole again after calls that fail, time out or are cancelled`, async () => {
    const cluster = await VirtualCluster.started({ settings: { limits } });
    const served = async (host: VirtualHost, options: CallOptions = {}): Promise<number> => {
      const settled = await Promise.allSettled(Array.from({ length: 5 }, () => call(host, options)));
      return settled.filter(({ status }) => status === "fulfilled").length;
    };
    for (const ending of ["failure", "timeout", "cancellation"])
      for (const role of ["leader", "follower"]) {
        const host = role === "leader" ? await cluster.leader() : (cluster.followers()[0] as VirtualHost);
        cluster.cutOff(host);
        const controller = new AbortController();
        const lost = served(host, { signal: controller.signal, timeoutMs: ending === "timeout" ? 50 : 8000 });
        await cluster.advance(10);
        if (ending === "cancellation") controller.abort();
        assert.equal(await cluster.run(lost), 0);
        cluster.heal();
        // A cancelled proposal may still take effect, so it counts until its outcome or its timeout.
        await cluster.advance(9000);
        assert.equal(await cluster.run(served(host)), 3, `${ending} at the ${role}`);
      }
  });
