/** Three members as processes, whose debug lines show when they begin and end a rest. */

import assert from "node:assert/strict";
import { join } from "node:path";
import type { TestContext } from "node:test";
import { createClient } from "@quorate/client";
import { freePorts, type Subprocess, scratch, until } from "@quorate/testkit";
import { program, quorate } from "@quorate/testkit/fixtures/processes";

const names = ["a", "b", "c"];

export type RestingMember = Awaited<ReturnType<typeof makeMembers>>[number];

export async function makeMembers(context: TestContext) {
  const dir = scratch(context);
  const [peers, urls] = [await freePorts(3), await freePorts(3)].map((ports) =>
    ports.map((port) => `http://127.0.0.1:${port}`),
  );
  return names.map((name, at) => {
    const [url = "", peer = ""] = [urls?.[at], peers?.[at]];
    const args = [
      ...["serve", "--name", name, "--data-dir", join(dir, name), "--log-level", "debug"],
      ...["--initial-cluster", names.map((one, place) => `${one}=${peers?.[place]}`).join()],
      ...["--listen-client-urls", url, "--advertise-client-urls", url],
      ...["--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer],
    ];
    const client = createClient({ endpoints: [url], requestTimeoutMs: 60_000 });
    context.after(() => client.close());
    let running: Subprocess | null = null;
    const count = (text: string): number => running?.lines.filter((line) => line.includes(text)).length ?? 0;
    return {
      ...{ client, count },
      process: (): Subprocess => running ?? assert.fail(`${name} has not started`),
      isResting: (): boolean => count("rest started") > count("rest ended"),
      /** The sum of a metric's series. */
      async metric(metric: string): Promise<number> {
        const lines = (await (await fetch(`${url}/metrics`)).text()).split("\n");
        const series = lines.filter((line) => line.split(/[ {]/)[0] === metric);
        return series.reduce((sum, line) => sum + Number(line.split(" ").at(-1)), 0);
      },
      async start(launcher = program): Promise<void> {
        running = quorate(context, [...args, "--rest-when-idle"], {}, "", launcher);
        await running.line(/"event":"ready"/);
      },
    };
  });
}

/** Waits until all members rest, and returns their leader. */
export async function restingLeader(members: readonly RestingMember[]): Promise<RestingMember> {
  let leader: RestingMember | undefined;
  await until(async () => {
    const roles = await Promise.all(members.map((member) => member.metric("etcd_server_is_leader")));
    leader = members[roles.indexOf(1)];
    return leader !== undefined && members.every((member) => member.isResting());
  });
  return leader ?? assert.fail();
}
