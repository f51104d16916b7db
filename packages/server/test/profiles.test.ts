import assert from "node:assert/strict";
import { execFile, execFileSync } from "node:child_process";
import { existsSync } from "node:fs";
import { request } from "node:http";
import { join } from "node:path";
import { describe, test } from "node:test";
import { promisify } from "node:util";
import { gunzipSync } from "node:zlib";
import { until } from "@quorate/testkit";
import {
  singleSettings,
  startTestServer,
  temporaryDirectory,
} from "@quorate/testkit/fixtures/server/server-fixture";
import { Profile } from "pprof-format";
import { ExecutionTrace } from "../src/http/execution-trace.ts";

type Trace = {
  readonly traceEvents: readonly {
    readonly name: string;
    readonly ph: string;
    readonly tid: number;
    readonly ts: number;
    readonly dur: number;
    readonly args: Readonly<Record<string, number>>;
  }[];
  readonly otherData: { readonly truncated: boolean };
};

const server = await startTestServer(await singleSettings({ pprof: true }));
const [url = ""] = server.urls;

/** Asks as programs of Go do: they take gzip, and say nothing else. */
function askAsGo(
  path: string,
  authorization: string | null = null,
): Promise<{ status: number; body: Buffer }> {
  const headers = { "accept-encoding": "gzip", ...(authorization === null ? {} : { authorization }) };
  return new Promise((resolve, reject) => {
    const asked = request(`${url}/debug/pprof/${path}`, { headers, agent: false }, (response) => {
      const pieces: Buffer[] = [];
      response.on("data", (piece: Buffer) => pieces.push(piece));
      response.on("end", () => resolve({ status: response.statusCode ?? 0, body: Buffer.concat(pieces) }));
    });
    asked.on("error", reject);
    asked.end();
  });
}

/** What a profile measures, and the functions that it names. */
async function read(path: string): Promise<{ readonly types: string[]; readonly functions: string[] }> {
  const { status, body } = await askAsGo(path);
  assert.equal(status, 200, body.toString());
  const profile = Profile.decode(gunzipSync(body));
  const text = (at: number | bigint): string => String(profile.stringTable.strings[Number(at)]);
  assert.ok(profile.sample.length > 0);
  for (const { value } of profile.sample) assert.equal(value.length, profile.sampleType.length);
  return {
    types: profile.sampleType.map(({ type, unit }) => `${text(type)}/${text(unit)}`),
    functions: profile.function.map(({ name }) => text(name)),
  };
}

/** Keeps the processor busy until something has settled. */
async function busyUntil<Value>(promise: Promise<Value>): Promise<Value> {
  let isOver = false;
  const end = (): void => {
    isOver = true;
  };
  promise.then(end, end);
  while (!isOver) {
    // V8 removes a computation whose result is not used.
    assert.equal(findPrimes(), 1006);
    await new Promise((resolve) => setImmediate(resolve));
  }
  return promise;
}

function findPrimes(): number {
  let count = 0;
  for (let each = 3; each < 8000; each += 2) {
    let divisor = 3;
    while (divisor * divisor <= each && each % divisor !== 0) divisor += 2;
    if (divisor * divisor > each) count++;
  }
  return count;
}

describe("profiles", () => {
  test("are returned in pprof format to a Go client", async () => {
    let cpu = await busyUntil(read("profile?seconds=0.1"));
    // On a busy machine, a tenth of a second may pass with hardly any sample.
    if (!cpu.functions.includes("findPrimes")) cpu = await busyUntil(read("profile?seconds=1"));
    assert.deepEqual(cpu.types, ["samples/count", "cpu/nanoseconds"]);
    // V8 may have put the one into the other.
    assert.match(cpu.functions.join(" "), /findPrimes|busyUntil/);
    assert.deepEqual((await read("heap")).types, ["inuse_objects/count", "inuse_space/bytes"]);
    assert.ok((await read("goroutine")).functions.includes("TCPServerWrap"));
  });

  test("can be read by go tool pprof", { skip: whyNoPprof() }, async () => {
    const env = { ...process.env, PPROF_TMPDIR: await temporaryDirectory() };
    for (const path of ["profile?seconds=0.1", "heap"]) {
      const args = ["tool", "pprof", "-top", `${url}/debug/pprof/${path}`];
      const { stdout } = await busyUntil(promisify(execFile)("go", args, { env }));
      assert.match(stdout, path === "heap" ? /Type: inuse_space/ : /findPrimes|busyUntil/);
    }
  });

  test("that are being recorded are returned when the server stops", { timeout: 30_000 }, async () => {
    const stopping = await startTestServer(await singleSettings({ pprof: true }));
    const ask = (path: string) => fetch(`${stopping.urls[0]}/debug/pprof/${path}?seconds=200`);
    // The second request of a kind is rejected once the first one records.
    const pairs = ["trace", "profile"].map((path) => [ask(path), ask(path)]);
    for (const pair of pairs) assert.equal((await Promise.race(pair)).status, 409);
    const bodies = pairs.map(async (pair) => (await Promise.all(pair)).find(({ ok }) => ok)?.json());
    await stopping.stop();
    const [trace, profile] = (await Promise.all(bodies)) as [Trace, { nodes: unknown[] }];
    assert.ok(trace.traceEvents.length > 0 && profile.nodes.length > 0);
  });

  test("include an execution trace, without keys or values", { timeout: 30_000 }, async () => {
    const secret = Buffer.from("a-secret").toString("base64");
    const own = await startTestServer(await singleSettings({ pprof: true }));
    const ask = (path: string, init = {}) => fetch(`${own.urls[0]}${path}`, init);
    // One of the two is rejected once the other records, which it does until the server stops.
    const pair = [1, 2].map(() => ask("/debug/pprof/trace?seconds=200"));
    await Promise.race(pair);
    await ask("/v3/kv/put", { method: "POST", body: JSON.stringify({ key: secret, value: secret }) });
    const committed = Promise.withResolvers<void>();
    own.storeMember.member.subscribe(({ event }) => event.kind === "state-flushed" && committed.resolve());
    await ask("/v3/kv/put", { method: "POST", body: JSON.stringify({ key: secret }) });
    await (await ask("/debug/pprof/heap?gc=1")).arrayBuffer();
    await committed.promise;
    const traced = Promise.all(pair).then((both) => both.find(({ ok }) => ok)?.text());
    await own.stop();
    const text = (await traced) ?? "";
    assert.doesNotMatch(text, new RegExp(`a-secret|${secret}`));
    const { traceEvents, otherData } = JSON.parse(text) as Trace;
    assert.equal(otherData.truncated, false);
    const slices = traceEvents.filter(({ ph }) => ph === "X");
    const named = (name: string) => slices.filter((slice) => slice.name === name);
    assert.ok(named("iteration").some(({ args }) => args["appended"] === 1));
    assert.ok(named("iteration").some(({ args }) => args["applied"] === 1));
    assert.ok(named("log write").some(({ args }) => args["entries"] === 1));
    assert.ok(named("state commit").length > 0);
    assert.ok(named("major GC").some(({ ts, dur }) => ts > 0 && dur > 0));
    for (const track of Map.groupBy(slices, ({ tid }) => tid).values())
      track.reduce((endUs, { ts, dur }) => (ts >= endUs ? ts + dur : assert.fail("slices overlap")), 0);
  });

  test("reject a second trace, and a duration out of range", { timeout: 30_000 }, async () => {
    assert.equal((await askAsGo("trace?seconds=301")).status, 400);
    const leaving = new AbortController();
    const ask = () => fetch(`${url}/debug/pprof/trace?seconds=300`, { signal: leaving.signal });
    assert.equal((await Promise.race([ask(), ask()])).status, 409);
    // The trace ends with its client.
    leaving.abort();
    await until(async () => (await askAsGo("trace?seconds=0.01")).status === 200);
  });

  test("end a trace at its size limit, and say so", { timeout: 30_000 }, async () => {
    const { member } = server.storeMember;
    const trace = new ExecutionTrace(member, () => performance.now(), 1000);
    for (let count = 0; count < 20; count++) await member.read(() => undefined);
    await trace.full;
    const file = Buffer.from(await trace.finish());
    const { traceEvents, otherData } = JSON.parse(file.toString()) as Trace;
    assert.ok(file.length < 1300);
    assert.equal(otherData.truncated, true);
    assert.match(traceEvents.at(-1)?.name ?? "", /truncated/);
  });

  test("need root once authentication is enabled", async () => {
    for (const [path, body] of [
      ["user/add", { name: "root", password: "secret" }],
      ["user/add", { name: "alice", password: "other" }],
      ["role/add", { name: "root" }],
      ["user/grant", { user: "root", role: "root" }],
      ["auth/enable", {}],
    ] as const) {
      const place = path === "auth/enable" ? path : `auth/${path}`;
      const { status } = await fetch(`${url}/v3/${place}`, { method: "POST", body: JSON.stringify(body) });
      assert.equal(status, 200, path);
    }
    const basic = (user: string): string => `Basic ${Buffer.from(user).toString("base64")}`;
    for (const path of ["heap", "trace?seconds=0.01"]) {
      assert.equal((await askAsGo(path)).status, 401);
      assert.equal((await askAsGo(path, basic("alice:other"))).status, 403);
      assert.equal((await askAsGo(path, basic("root:secret"))).status, 200);
    }
  });
});

/** Newer Go builds the tool when it is first used, which takes a minute. */
function whyNoPprof(): string | false {
  try {
    const tools = execFileSync("go", ["env", "GOTOOLDIR"]).toString().trim();
    if (existsSync(join(tools, "pprof")) || process.env["QUORATE_LONG_TESTS"] !== undefined) return false;
    return "Go builds pprof when it is first used: npm run test:drills";
  } catch {
    return "Go is not installed";
  }
}
