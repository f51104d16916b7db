/** A cluster without credentials gets a secret in two rolling deploys, and peer ports admit no stranger. */

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { existsSync } from "node:fs";
import { join as joinPath } from "node:path";
import { type TestContext, test } from "node:test";
import { clusterIdOf } from "@quorate/member";
import * as current from "@quorate/quorate";
import { freePorts, Subprocess, scratch, until } from "@quorate/testkit";
import { Inquirer, makeNodeClock } from "@quorate/transport";
import { type Acknowledged, assertKept, write } from "../support/acknowledged-writes.ts";
import { onlyInDrills } from "../support/drill.ts";

type JoinOptions = current.JoinOptions;

const secret = randomBytes(32).toString("hex");
const deploys = [{ secret, insecure: true }, { secret }] as const;
const limit = { timeout: 300_000 };
const log = { write() {} };

/** Returns the test's own `TMPDIR`. */
function useFolder(context: TestContext): string {
  const [folder, { TMPDIR }] = [scratch(context), process.env];
  context.after(() =>
    TMPDIR === undefined ? delete process.env["TMPDIR"] : (process.env["TMPDIR"] = TMPDIR),
  );
  process.env["TMPDIR"] = folder;
  return folder;
}

/** Whether a member gives a caller without credentials any response, even a rejection. */
async function respondsToStranger(address: string, token = "quorate"): Promise<boolean> {
  const seams = { clock: makeNodeClock(), wallNow: Date.now };
  const inquirer = await Inquirer.open({ clusterId: clusterIdOf(token), tls: null, ...seams });
  const response = await inquirer.ask(address, new Uint8Array(), 20_000);
  if (response.ok || response.cause !== null) return true;
  assert.equal(response.contact, "rejected");
  return false;
}

for (const kind of ["replicas with a dataDir", "replicas with an archive", "temporary replicas"] as const)
  test(`securing: ${kind} keep serving, and keep every write`, {
    ...limit,
    skip: kind === "replicas with an archive" && onlyInDrills("other tests here take these steps too"),
  }, async (context) => {
    const replicas: current.JoinedCluster[] = [];
    context.after(() => Promise.allSettled(replicas.map((one) => one.close())));
    const [folder, ports] = [useFolder(context), await freePorts(3)];
    const peers = ports.map((port) => `127.0.0.1:${port}`);
    const archive = {
      url: scratch(context),
      secret: "the archive's own secret",
      autoRecover: true,
    };
    const writes: Acknowledged[] = [];
    const start = async (at: number, access: JoinOptions) => {
      const storage = {
        "replicas with a dataDir": { dataDir: joinPath(folder, `${at}`) },
        "replicas with an archive": { archive },
        "temporary replicas": { temporary: true },
      }[kind];
      const cluster = await current.join({
        ...{ peers, expect: 3, bootstrap: "auto", host: "127.0.0.1", port: ports[at], log },
        server: { electionMinMs: 1000, electionMaxMs: 2000, autopilot: { stableMs: 500 } },
        ...{ signal: context.signal, ...storage, ...access },
      });
      replicas[at] = cluster;
      const acknowledged: Acknowledged = new Map();
      const stopped = new AbortController();
      const signal = AbortSignal.any([stopped.signal, context.signal]);
      const writing = write(cluster, `${writes.push(acknowledged)}`, acknowledged, signal);
      return { cluster, acknowledged, stopWriting: () => (stopped.abort(), writing) };
    };
    const writers = await Promise.all([0, 1, 2].map((at) => start(at, { insecure: true })));
    const untilWritten = (through: typeof writers) => {
      const wanted = through.map(({ acknowledged }) => acknowledged.size + 5);
      return until(() => through.every(({ acknowledged }, at) => acknowledged.size >= (wanted[at] ?? 0)));
    };
    for (const access of deploys)
      for (const [at, old] of writers.entries()) {
        await until(() => replicas.every((one) => one.status().failureTolerance === 1));
        await old.cluster.close();
        await old.stopWriting();
        await untilWritten(writers.toSpliced(at, 1));
        writers[at] = await start(at, access);
        await untilWritten(writers);
        assert.equal(await respondsToStranger(peers[at] ?? ""), "insecure" in access);
        await using script = await current.join({ peers, clientOnly: true, log, ...access });
        await script.put("script", "ran");
      }
    await Promise.all(writers.map(({ stopWriting }) => stopWriting()));
    for (const [at, replica] of replicas.entries()) await assertKept(replica, `replica ${at}`, writes);
  });

test("securing: a temporary replica that is killed at each step resumes its data", limit, async (context) => {
  useFolder(context);
  const [port] = await freePorts(1);
  const own = import.meta.resolve("@quorate/quorate");
  const steps = [{ insecure: true }, ...deploys];
  for (const [at, access] of steps.entries()) {
    const place = { peers: `127.0.0.1:${port}`, expect: 1, host: "127.0.0.1", port };
    const options = { ...place, temporary: true, ...access };
    const program = `const { join } = await import(${JSON.stringify(own)});
      const cluster = await join(${JSON.stringify(options)});
      console.log("start", await cluster.counter("starts").add());`;
    await using app = new Subprocess([process.execPath, "--input-type=module", "--eval", program]);
    assert.equal(await app.line(/^start /), `start ${at + 1}`);
  }
});

test("securing: an archive passes from each step to the next across a full stop", limit, async (context) => {
  useFolder(context);
  const [port] = await freePorts(1);
  const archive = { url: scratch(context), secret: "the archive's own secret", autoRecover: true };
  const place = { peers: `127.0.0.1:${port}`, expect: 1, host: "127.0.0.1", port, archive, log };
  // The first deploy is rolled back once.
  const open = { insecure: true };
  for (const [at, access] of [open, deploys[0], open, ...deploys].entries()) {
    await using replica = await current.join({
      ...place,
      bootstrap: "auto",
      signal: context.signal,
      ...access,
    });
    assert.equal((await replica.get("step"))?.text(), at === 0 ? undefined : `${at - 1}`);
    await replica.put("step", `${at}`);
  }
});

const definition = { initial: { count: 0 }, commands: { add: (state: { count: number }) => ++state.count } };

test("securing: members of startMember() keep their quorum and state", limit, async (context) => {
  const members: Awaited<ReturnType<typeof start>>[] = [];
  context.after(() => Promise.allSettled(members.map((one) => one.stop())));
  const [folder, ports] = [scratch(context), await freePorts(3)];
  const peers = Object.fromEntries(ports.map((port, at) => [`m${at}`, `127.0.0.1:${port}`]));
  const start = (at: number, access: object) =>
    current.startMember({
      ...{ name: `m${at}`, peers, dataDir: joinPath(folder, `${at}`), exitOnFailure: false, ...access },
      timing: { electionMinMs: 1000, electionMaxMs: 2000 },
      machine: current.defineMachine(definition),
    });
  members.push(...(await Promise.all([0, 1, 2].map((at) => start(at, {})))));
  let count = 0;
  for (const access of deploys)
    for (const [at, old] of members.entries()) {
      await old.stop();
      for (const member of members.toSpliced(at, 1)) assert.equal(await member.propose("add"), ++count);
      members[at] = await start(at, access);
      for (const member of members) assert.equal(await member.propose("add"), ++count);
      assert.equal(await respondsToStranger(peers[`m${at}`] ?? ""), "insecure" in access);
    }
});

test("startMember() and startStoreMember() reject any address beyond loopback without credentials", async (context) => {
  const own = `127.0.0.1:${(await freePorts(1))[0]}`;
  const dataDir = joinPath(scratch(context), "never");
  const machine = current.defineMachine(definition);
  const selfSigned = { certFile: "cert.pem", keyFile: "key.pem", caFile: null };
  for (const place of [
    { peers: { a: own }, listen: "0.0.0.0:1" },
    { peers: { a: own }, advertise: ["a.invalid:1"] },
    { peers: { a: own, b: "localhost-db.invalid:1" } },
    { peers: { a: own, b: "b.invalid:1" }, tls: selfSigned },
    { peers: { a: own, b: "b.invalid:1" }, secret: null as never, insecure: "false" as never },
    { listen: own, join: "peers.invalid" },
  ]) {
    const settings = { name: "a", dataDir, signal: AbortSignal.abort(), ...place };
    const error = { code: "invalid", message: /^secret is missing: .*insecure: true/ };
    await assert.rejects(current.startMember({ ...settings, machine }), error);
    await assert.rejects(current.startStoreMember(settings), error);
  }
  assert.equal(existsSync(dataDir), false);
});

test("join() without peers has a peer port that serves no stranger", async (context) => {
  const [port] = await freePorts(1);
  for (const insecure of [false, true]) {
    await using cluster = await current.join({ dataDir: scratch(context), port, insecure, log });
    assert.equal(await respondsToStranger(`127.0.0.1:${port}`, "quorate-standalone"), insecure);
    await cluster.put("serves", "its own process");
  }
});
