import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { createServer } from "node:net";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { freePort, scratch } from "@quorate/testkit";
import {
  consulPortsOf,
  findConsulPorts,
  openPlan,
  type PlanRequest,
  portsFrom,
} from "../../packages/cli/src/cluster/cluster-plan.ts";
import { CommandError } from "../../packages/terminal/src/command-error.ts";

const request = (dataDir: string, more: Partial<PlanRequest> = {}): PlanRequest => ({
  dataDir,
  members: null,
  basePort: null,
  ...more,
});

async function refusal(wanted: PlanRequest): Promise<string> {
  try {
    await openPlan(wanted);
  } catch (error) {
    if (error instanceof CommandError) return error.message;
    throw error;
  }
  throw new Error("it was not refused");
}

/** Listens on a port until the test ends. The next port is free, and reserved for this process. */
async function occupy(context: TestContext): Promise<number> {
  let [port, next] = [await freePort(), await freePort()];
  while (next !== port + 1) [port, next] = [next, await freePort()];
  const server = createServer().listen(port, "127.0.0.1");
  context.after(() => server.close());
  await once(server, "listening");
  return port;
}

test("ports follow etcd's Procfile, or are pairs from a given base port", () => {
  assert.deepEqual(portsFrom(2379, 3), [
    [2379, 2380],
    [22379, 22380],
    [32379, 32380],
  ]);
  assert.deepEqual(portsFrom(2379, 6).at(-1), [62379, 62380]);
  assert.deepEqual(portsFrom(7000, 3), [
    [7000, 7001],
    [7002, 7003],
    [7004, 7005],
  ]);
  for (const [base, members] of [
    [2379, 9],
    [65517, 9],
  ] as const)
    assert.ok(
      portsFrom(base, members)
        .flat()
        .every((port) => port <= 65535),
    );
});

test("Consul's default ports are used, or free ones if those are taken", async (context) => {
  const planned = (...clientPorts: readonly number[]) =>
    clientPorts.map((clientPort) => ({ name: "m", clientPort, peerPort: clientPort + 1 }));
  assert.deepEqual(consulPortsOf(planned(2379, 22379)), [
    { http: 8500, dns: 8600 },
    { http: 8501, dns: 8601 },
  ]);
  const port = await occupy(context);
  for (const first of [port - 6121, port - 6222, 60_000]) {
    const found = await findConsulPorts({ token: "", members: planned(first, first + 2, first + 4) });
    const ports = found.flatMap(({ http, dns }) => [http, dns]);
    assert.ok(!ports.includes(port) && ports.every((each) => each > 0 && each <= 65_535), ports.join(" "));
    assert.equal(new Set(ports).size, 6);
  }
});

test("a cluster plan is created once and reused", async (context) => {
  const dir = join(scratch(context), "data");
  const plan = await openPlan(request(dir, { basePort: 0, members: 5 }));
  assert.deepEqual(
    plan.members.map(({ name }) => name),
    ["m1", "m2", "m3", "m4", "m5"],
  );
  assert.equal(new Set(plan.members.flatMap(({ clientPort, peerPort }) => [clientPort, peerPort])).size, 10);
  assert.match(plan.token, /^local-[0-9a-f]{12}$/);
  for (const again of [{}, { members: 5 }, { basePort: 0 }, { basePort: plan.members[0]?.clientPort ?? 0 }]) {
    const { token, members } = await openPlan(request(dir, again));
    assert.deepEqual({ token, members }, plan);
  }
});

test("chosen ports are below the ephemeral range", async (context) => {
  const plan = await openPlan(request(join(scratch(context), "data"), { basePort: 0, members: 9 }));
  const ports = [
    ...plan.members.flatMap(({ clientPort, peerPort }) => [clientPort, peerPort]),
    ...(await findConsulPorts(plan)).flatMap(({ http, dns }) => [http, dns]),
  ];
  assert.equal(new Set(ports).size, 36);
  assert.ok(Math.max(...ports) < 32_768, ports.join(" "));
});

test("options that contradict a saved plan are rejected", async (context) => {
  const dir = join(scratch(context), "data");
  const plan = await openPlan(request(dir, { basePort: 0 }));
  assert.equal(
    await refusal(request(dir, { members: 5 })),
    `--members 5: ${dir} holds a cluster of 3; omit --members, choose another --data-dir, or remove the directory`,
  );
  assert.equal(
    await refusal(request(dir, { basePort: 7000 })),
    `--base-port 7000: the cluster in ${dir} uses ports from ${plan.members[0]?.clientPort}, which are part of its membership; omit --base-port, or choose another --data-dir`,
  );
});

test("ports in use are reported with a remedy", async (context) => {
  const taken = await occupy(context);
  const dir = join(scratch(context), "data");
  assert.equal(
    await refusal(request(dir, { basePort: taken, members: 1 })),
    `port ${taken} is in use, perhaps by an etcd or another local cluster: stop the process that uses them, or choose free ports with --base-port 0`,
  );
  const plan = await openPlan(request(dir, { basePort: 0 }));
  const file = join(dir, "cluster.json");
  const moved = readFileSync(file, "utf8").replace(`: ${plan.members[1]?.peerPort}`, `: ${taken}`);
  writeFileSync(file, moved);
  assert.equal(
    await refusal(request(dir)),
    `port ${taken} is in use, perhaps by an etcd or another local cluster: the cluster in ${dir} is configured for these ports; stop the process that uses them, or give another --data-dir`,
  );
});

test("a directory with unrelated files is left untouched", async (context) => {
  const dir = scratch(context);
  writeFileSync(join(dir, "letter.txt"), "dear");
  assert.equal(
    await refusal(request(dir)),
    `${dir} is not empty and holds no local cluster; choose another --data-dir`,
  );
  assert.match(await refusal(request(join(dir, "letter.txt"))), /letter\.txt is not a directory/);
  assert.match(await refusal(request("")), /--data-dir is empty/);
  for (const text of [
    "null",
    "{}",
    '{"version":2}',
    '{"version":1,"token":"a","members":[{"name":"../x","clientPort":1,"peerPort":2}]}',
  ]) {
    writeFileSync(join(dir, "cluster.json"), text);
    assert.equal(
      await refusal(request(dir)),
      `${dir}/cluster.json does not describe a local cluster; choose another --data-dir`,
    );
  }
  writeFileSync(join(dir, "cluster.json"), "{");
  assert.match(
    await refusal(request(dir)),
    /cluster\.json cannot be read: .*; remove the directory to start a new cluster$/,
  );
});

test("invalid numeric options are rejected", async () => {
  assert.equal(
    await refusal(request("x", { members: 0 })),
    "--members 0: it must be from 1 to 9; 3 and 5 are usual",
  );
  assert.equal(
    await refusal(request("x", { basePort: 65534 })),
    "--base-port 65534: it must leave room for all members below 65535; 0 chooses free ports",
  );
});
