/** Disasters under load, against SeaweedFS, with users, an encrypted archive and encrypted values. Each test reports its measurements. */

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { after, before, describe, type TestContext, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { type Client, ClientError, connect } from "@quorate/client";
import { freePort, scratch, until } from "@quorate/testkit";
import type { ProcessMachine, ProcessTestbed } from "@quorate/testkit/fixtures/processes";
import { BucketProxy } from "../support/bucket-proxy.ts";
import { Platform } from "../support/deploy-platform.ts";
import { onlyInDrills } from "../support/drill.ts";
import { runCommand } from "../support/run-client-command.ts";
import { noSeaweedFs, SeaweedFs, s3Credentials } from "../support/seaweedfs.ts";
import { archiveCommand, archiveOf, archiveSecret, prepareMembers, restoreAs, wipe } from "./members.ts";

/** The default. */
const lagMs = 5000;
const outageLimitMs = 4000;
const credentials = { username: "root", password: "the password of this drill" };
const writers = 8;

type Write = {
  readonly key: string;
  readonly revision: number;
  readonly sentMs: number;
  readonly ackMs: number;
};

const seconds = (ms: number): string => `${(ms / 1000).toFixed(1)} s`;

function connectTo(machines: readonly ProcessMachine[]): Promise<Client> {
  return connect({
    endpoints: machines.map(({ clientUrl }) => clientUrl),
    credentials,
    requestTimeoutMs: 2000,
  });
}

async function enableAuth(endpoints: readonly string[]): Promise<void> {
  await using client = await connect({ endpoints });
  await client.auth.addUser(credentials.username, credentials.password);
  await client.auth.addRole("root");
  await client.auth.grantRole(credentials.username, "root");
  await client.auth.enable();
}

async function newKeysFile(context: TestContext): Promise<string> {
  const path = join(scratch(context), "keys");
  assert.equal((await runCommand(["encryption", "new-key", "drill", "--file", path])).code, 0);
  return path;
}

/** Writers that put new encrypted keys until the test ends, whatever happens to the cluster. */
class Load {
  readonly acknowledged: Write[] = [];
  private readonly client: Client;
  private readonly writing: Promise<unknown>;
  private isOver = false;

  constructor(client: Client) {
    this.client = client;
    this.writing = Promise.all(Array.from({ length: writers }, (_, writer) => this.write(writer)));
  }

  /** Waits for writes that are sent from now on. Returns the first. */
  async progress(count = 200): Promise<Write> {
    const sinceMs = performance.now();
    const { length } = this.acknowledged;
    const later = (): Write[] => this.acknowledged.slice(length).filter(({ sentMs }) => sentMs > sinceMs);
    await until(() => later().length >= count);
    return later()[0] as Write;
  }

  /** The acknowledged writes that the cluster lacks. Checks the values, and that no revision was issued twice. */
  async lost(): Promise<readonly Write[]> {
    const writes = [...this.acknowledged];
    const stored = new Map((await this.client.getAll("secret/")).map((one) => [one.keyText(), one.text()]));
    for (const [key, value] of stored) assert.equal(value, `the value of ${key}`);
    assert.equal(new Set(writes.map(({ revision }) => revision)).size, writes.length);
    return writes.filter(({ key }) => !stored.has(key));
  }

  async stop(): Promise<void> {
    this.isOver = true;
    await this.writing;
    await this.client.close();
  }

  private async write(writer: number): Promise<void> {
    for (let number = 0; !this.isOver; number++) {
      const [key, sentMs] = [`secret/${writer}/${number}`, performance.now()];
      try {
        const { revision } = await this.client.put(key, `the value of ${key}`);
        this.acknowledged.push({ key, revision, sentMs, ackMs: performance.now() });
      } catch (error) {
        if (!(error instanceof ClientError)) throw error;
      }
      await sleep(10);
    }
  }
}

const skip = onlyInDrills("tests/archive/s3.test.ts restores a cluster too") || noSeaweedFs;

describe("archive drill", { skip, timeout: 900_000 }, () => {
  let server: SeaweedFs;
  before(async () => {
    server = await SeaweedFs.start();
  });
  after(() => server?.[Symbol.asyncDispose]());

  /** Three members under load, which reach the bucket through a proxy. */
  async function startCluster(context: TestContext, prefix: string, recovery: "manual" | "automatic") {
    const proxy = await BucketProxy.start(server.endpoint);
    const args = [
      ...["--encryption-keys-file", await newKeysFile(context), "--encrypted-prefixes", "secret/,config/"],
      ...(recovery === "manual"
        ? []
        : ["--archive-auto-recover", `--archive-outage-limit=${outageLimitMs}ms`]),
    ];
    const url = server.urlOf(prefix, proxy.endpoint);
    const cluster = await prepareMembers(context, { url, count: 3, forming: "join", args });
    context.after(() => proxy[Symbol.asyncDispose]());
    await cluster.serve();
    await enableAuth(cluster.endpoints);
    const load = new Load(await connectTo(cluster.machines));
    context.after(() => load.stop());
    await load.progress();
    await using client = await connectTo(cluster.machines);
    const { revision } = await client.put("started", "");
    await client.maintenance.waitForArchive(revision, { timeoutMs: 60_000 });
    return { cluster, proxy, load, first: cluster.machines[0] as ProcessMachine };
  }

  /** Waits for the worst moment for a crash: an upload is about to complete, and never does. */
  async function interruptUpload(proxy: BucketProxy): Promise<void> {
    const { promise, resolve } = Promise.withResolvers<void>();
    let heads = 0;
    proxy.decide = ({ method, path }) => {
      if (method !== "PUT" || !path.endsWith("/head") || ++heads < 2) return "forward";
      resolve();
      return "hold";
    };
    await promise;
  }

  async function untilThreeVoters(cluster: ProcessTestbed): Promise<void> {
    await using client = await connectTo(cluster.machines);
    await until(async () => {
      await sleep(200);
      const members = await client.cluster.members().catch(() => []);
      return members.filter(({ isLearner }) => !isLearner).length === 3;
    });
    await using anonymous = await connect({ endpoints: cluster.endpoints });
    await assert.rejects(anonymous.get("started"), /user name is empty/);
  }

  for (const recovery of ["manual", "automatic"] as const) {
    test(`all members are killed and wiped: ${recovery} recovery loses at most the lag`, async (context) => {
      const { cluster, proxy, load, first } = await startCluster(context, `wipe-${recovery}`, recovery);
      await interruptUpload(proxy);
      const killedMs = performance.now();
      await wipe(cluster.machines);
      proxy.decide = () => "forward";
      if (recovery === "manual") await archiveCommand(context, ...restoreAs(first));
      await cluster.serve();
      const resumed = await load.progress();
      await untilThreeVoters(cluster);
      const lost = await load.lost();
      const oldestMs = killedMs - (lost[0]?.ackMs ?? killedMs);
      const earlier = load.acknowledged.filter(({ sentMs }) => sentMs < killedMs);
      context.diagnostic(
        `lost ${lost.length} of ${earlier.length} writes, the oldest ${seconds(oldestMs)} old; writes resumed after ${seconds(resumed.ackMs - killedMs)}`,
      );
      assert.ok(lost.length > 0 && oldestMs <= lagMs);
      assert.ok(lost.every(({ sentMs }) => sentMs < killedMs));
      assert.ok(earlier.every(({ revision }) => revision < resumed.revision));
      await archiveCommand(context, "verify", ...archiveOf(first));
    });
  }

  test("a deleted prefix returns through an export", async (context) => {
    const { cluster, load, first } = await startCluster(context, "undo", "manual");
    await using client = await connectTo(cluster.machines);
    const read = async () => (await client.getAll("config/")).map((one) => [one.keyText(), one.text()]);
    for (let number = 0; number < 200; number++) await client.put(`config/${number}`, `setting ${number}`);
    const expected = await read();
    // A restore to a time may lack the writes of the last half second.
    await sleep(1000);
    const time = new Date().toISOString();
    const { revision } = await client.delete({ prefix: "config/" });
    await client.maintenance.waitForArchive(revision, { timeoutMs: 60_000 });
    assert.deepEqual(await read(), []);

    const startMs = performance.now();
    const file = join(cluster.directory, "config.jsonl");
    await archiveCommand(
      context,
      "restore",
      ...archiveOf(first),
      "--to",
      time,
      "--prefix",
      "config/",
      "--export",
      file,
    );
    assert.doesNotMatch(readFileSync(file, "utf8"), /setting/);
    const user = `${credentials.username}:${credentials.password}`;
    const imported = await runCommand([
      "import",
      "--file",
      file,
      "--endpoints",
      cluster.hosts,
      "--user",
      user,
    ]);
    assert.equal(imported.code, 0, imported.stderr);
    context.diagnostic(`${expected.length} keys returned in ${seconds(performance.now() - startMs)}`);
    assert.deepEqual(await read(), expected);
    assert.deepEqual(await load.lost(), []);
  });

  test("the majority is lost: the survivor continues, and the others join it", async (context) => {
    const { cluster, load } = await startCluster(context, "majority", "automatic");
    const [lost, returning] = cluster.machines as [ProcessMachine, ProcessMachine];
    const killedMs = performance.now();
    await Promise.all([wipe([lost]), returning.stop("kill")]);
    const resumed = await load.progress();
    await cluster.serve();
    await untilThreeVoters(cluster);
    await load.progress();
    assert.match(returning.output, /data are outdated, and were renamed/);
    const missing = await load.lost();
    context.diagnostic(
      `lost ${missing.length} writes; writes resumed after ${seconds(resumed.ackMs - killedMs)}`,
    );
    assert.ok(missing.every(({ sentMs, ackMs }) => sentMs < killedMs && killedMs - ackMs <= lagMs));
  });

  for (const recovery of ["manual", "automatic"] as const) {
    const result = recovery === "manual" ? "keeps serving" : "stops serving at the limit";
    test(`a bucket outage: a cluster with ${recovery} recovery ${result}, and loses nothing`, async (context) => {
      const { cluster, proxy, load, first } = await startCluster(context, `outage-${recovery}`, recovery);
      const startMs = performance.now();
      proxy.decide = () => "hold";
      await sleep(3 * outageLimitMs);
      const servedMs = (load.acknowledged.at(-1) as Write).sentMs - startMs;
      proxy.decide = () => "forward";
      const endMs = performance.now();
      const resumed = await load.progress();
      await using client = await connectTo(cluster.machines);
      await client.maintenance.waitForArchive(resumed.revision, { timeoutMs: 60_000 });
      context.diagnostic(
        `served for ${seconds(servedMs)} of ${seconds(endMs - startMs)}; afterwards, a write succeeded in ${seconds(resumed.ackMs - endMs)} and was archived in ${seconds(performance.now() - endMs)}`,
      );
      assert.equal(servedMs <= outageLimitMs, recovery === "automatic");
      assert.deepEqual(await load.lost(), []);
      assert.doesNotMatch(await archiveCommand(context, "status", ...archiveOf(first)), /gap|was restored/);
      await archiveCommand(context, "verify", ...archiveOf(first));
    });
  }

  test("temporary replicas scale to zero and back, and lose nothing", async (context) => {
    const [folder, port, clientPort] = [scratch(context), await freePort(), await freePort()];
    const entry = resolve(import.meta.dirname, "../../packages/quorate/src/index.ts");
    await using platform = new Platform({ folder, entry, port });
    const { events, pods } = platform;
    const path = await newKeysFile(context);
    platform.writeEveryMs = 10;
    // With the default limit, only a released archive is restored within a minute.
    platform.optionsOf = (clientHost) => ({
      ...{ credentials, clientHost, clientPort },
      archive: {
        url: server.urlOf("zero"),
        secret: archiveSecret,
        credentials: s3Credentials,
        autoRecover: true,
      },
      server: { encryption: { prefixes: ["k/"], source: { kind: "file", path } } },
    });
    const acknowledged = () => events.of("write").filter(({ error }) => error === undefined);
    for (const [round, how] of ["at once", "one by one", "at once", "at once"].entries()) {
      const startMs = performance.now();
      await platform.start(3);
      const readyMs = performance.now() - startMs;
      const endpoints = pods.map(({ host }) => `http://${host}:${clientPort}`);
      if (round === 0) await enableAuth(endpoints);
      const written = acknowledged();
      const stored = new Set((await events.report(pods[0]?.pid ?? 0)).keys);
      assert.deepEqual(
        written.filter(({ key = "" }) => !stored.has(key)),
        [],
      );
      if (round === 0) await platform.settle();
      await until(() => acknowledged().length > written.length + 300);
      const stopMs = performance.now();
      if (how === "at once") await platform.stop([...pods]);
      else for (const pod of [...pods]) await platform.stop([pod]);
      context.diagnostic(
        `ready in ${seconds(readyMs)} with all ${written.length} writes; stopped ${how} in ${seconds(performance.now() - stopMs)}`,
      );
    }
    const tokens = events.of("singleton-started").map(({ fencingToken = 0 }) => fencingToken);
    assert.ok(
      tokens.length >= 4 && tokens.every((token, at) => token > (tokens[at - 1] ?? 0)),
      tokens.join(),
    );
  });
});
