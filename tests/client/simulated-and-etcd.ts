/** Runs the same client tests against Quorate in virtual time, and against etcd in real time. */

import { suite, type TestContext, type TestOptions, test } from "node:test";
import { setImmediate } from "node:timers/promises";
import { connect } from "@quorate/client";
import { systemClock } from "@quorate/foundation/system-clock";
import { until } from "@quorate/testkit";
import { Proxy } from "@quorate/testkit/fixtures/client/proxy";
import type { Rig } from "@quorate/testkit/fixtures/client/rig";
import { simulatedTest } from "@quorate/testkit/fixtures/client/simulated-rig";
import { noEtcd, type ServerKind, startTestbed } from "@quorate/testkit/fixtures/processes";
import { etcdTiming } from "./both-servers.ts";

type Test = (title: string, body: (rig: Rig) => Promise<void>, limit?: Pick<TestOptions, "timeout">) => void;

/**
 * Declares a suite for each server; etcd's is skipped if etcd is not installed. They run one after the other, because a simulation
 * blocks the event loop, which would delay the renewal of real leases.
 */
export function onSimulatedAndEtcd(
  title: string,
  options: TestOptions,
  declare: (test: Test, kind: ServerKind) => void,
): void {
  suite(title, () => {
    suite("on quorate", () =>
      declare((name, body, limit) => simulatedTest(name, body, { ...options, ...limit }), "quorate"));
    suite("on etcd", { ...options, skip: noEtcd }, () =>
      declare(
        (name, body, limit = {}) => void test(name, limit, (context) => body(etcdRig(context))),
        "etcd",
      ),
    );
  });
}

function etcdRig(context: TestContext): Rig {
  const cleanUps = new AsyncDisposableStack();
  context.after(() => cleanUps.disposeAsync());
  return {
    clock: systemClock,
    async start(count = 1, flags = []) {
      const args = [...etcdTiming, ...flags];
      const { endpoints, machines } = cleanUps.use(await startTestbed("etcd", { members: count, args }));
      const members = machines.map((machine) => ({
        name: machine.name,
        kill: () => machine.stop("kill"),
        serve: () => machine.serve(),
        pause() {
          machine.signal("SIGSTOP");
          return () => machine.signal("SIGCONT");
        },
      }));
      return { endpoints, url: endpoints[0] ?? "", members };
    },
    withSeams: (options) => options,
    connect: async (options) => cleanUps.adopt(await connect(options), (client) => client.destroy()),
    async proxy(targetUrl, port = 0) {
      const proxy = Object.assign(new Proxy(targetUrl), { port });
      await proxy.start();
      return cleanUps.adopt(proxy, () => proxy.stop());
    },
    request: async (url, body) =>
      (await fetch(url, body === undefined ? {} : { method: "POST", body })).text(),
    until,
    nextTurn: () => setImmediate(),
    after: (cleanUp) => cleanUps.defer(async () => void (await cleanUp())),
  };
}
