/**
 * The registry through real clients: both kinds of namespace, in a three-member cluster that loses a member.
 */

import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { describe, test } from "node:test";
import { Client, credentials, Metadata, type ServiceError } from "@grpc/grpc-js";
import type { Server } from "@quorate/daemon";
import {
  type ListInstancesResponse,
  Registration,
  RegistryCheck,
  type ReportResponse,
  registryService,
} from "@quorate/etcd-api";
import { until } from "@quorate/testkit";
import { closeLater } from "@quorate/testkit/fixtures/rpc/rpc-fixture";
import { codecs, unary } from "@quorate/testkit/fixtures/server/grpc-js-calls";
import {
  clusterSettings,
  singleSettings,
  startTestServer,
} from "@quorate/testkit/fixtures/server/server-fixture";

const { methods } = registryService;

function connect(server: Server): Client {
  const client = new Client(new URL(server.urls[0] as string).host, credentials.createInsecure());
  closeLater(() => client.close());
  return client;
}

async function startCluster(): Promise<readonly Server[]> {
  const all = await clusterSettings(["a", "b", "c"]);
  return Promise.all(all.map((settings) => startTestServer(settings)));
}

function answered<Answer extends object>(answer: Answer | ServiceError): Answer {
  if (answer instanceof Error) throw answer;
  return answer;
}

/** What a call was refused with. */
function textOf(answer: object | undefined): string {
  return answer instanceof Error ? answer.message : "it was not refused";
}

const reporting = (id: string, ttlMs = 60_000, namespace = ""): Registration =>
  Registration.create({
    namespace,
    service: "web",
    id,
    address: "10.0.0.1",
    port: 80,
    checks: [RegistryCheck.create({ kind: "ttl", ttlMs, removes: true })],
  });

/** Ids that a server lists. */
async function listed(client: Client, namespace = ""): Promise<string> {
  const { instances } = answered(await unary(client, methods.listInstances, { namespace, service: "web" }));
  return instances.map(({ registration }) => registration?.id).join(" ");
}

function openFollow(client: Client) {
  const { serialize, deserialize } = codecs(methods.follow);
  return client.makeBidiStreamRequest(methods.follow.path, serialize, deserialize, new Metadata());
}

describe("an AP namespace", () => {
  test("accepts registrations without a quorum, and reports staleness", async () => {
    const [a, b, c] = await startCluster();
    assert.ok(a !== undefined && b !== undefined && c !== undefined);
    const client = connect(a);
    answered(await unary(client, methods.register, { registration: reporting("one") }));
    await until(async () => (await listed(connect(b))) === "one");
    await Promise.all([b.stop(), c.stop()]);
    answered(await unary(client, methods.register, { registration: reporting("two") }));
    assert.equal(await listed(client), "one two");
    await until(async () => {
      const { standing } = answered(await unary(client, methods.listInstances, { service: "web" }));
      return standing?.quorum === false && standing.missingMembers.join() === "b,c" && standing.mode === "ap";
    });
  });

  test("has a change in its journal before it acknowledges it", async () => {
    const settings = await singleSettings();
    const client = connect(await startTestServer(settings));
    const lastLine = () =>
      readFileSync(join(settings.dataDir, "registry", "journal"), "utf8")
        .trim()
        .split("\n")
        .at(-1);
    answered(await unary(client, methods.register, { registration: reporting("one") }));
    assert.match(lastLine() ?? "", /"id":"one"/);
    answered(await unary(client, methods.setMaintenance, { id: "one", on: true, reason: "upgrade" }));
    assert.match(lastLine() ?? "", /"maintenance":"upgrade"/);
    answered(await unary(client, methods.deregister, { id: "one" }));
    assert.match(lastLine() ?? "", /"kind":"removal"/);
  });

  test("acknowledges nothing while its journal cannot be written", async () => {
    const settings = await singleSettings();
    await (await startTestServer(settings)).stop();
    // A file where the journal's directory should be.
    rmSync(join(settings.dataDir, "registry"), { recursive: true });
    writeFileSync(join(settings.dataDir, "registry"), "");
    const client = connect(await startTestServer(settings));
    const response = await unary(client, methods.register, { registration: reporting("one") });
    assert.match(textOf(response), /UNAVAILABLE.*journal cannot be written.*repeat it at another member/);
  });

  test("notifies watchers, and a drain waits until they confirm", async () => {
    const server = await startTestServer(await singleSettings());
    const client = connect(server);
    answered(await unary(client, methods.register, { registration: reporting("one") }));
    const follow = openFollow(client);
    follow.write({ namespace: "", service: "web", client: "a test", confirmedIndex: 0, withStanding: false });
    const [first] = (await once(follow, "data")) as [ListInstancesResponse];
    assert.equal(first.instances[0]?.offered, true);
    const drained = unary(client, methods.drain, { id: "one", limitMs: 20_000 });
    const [second] = (await once(follow, "data")) as [ListInstancesResponse];
    assert.equal(second.instances[0]?.offered, false);
    assert.ok(second.index > first.index);
    follow.write({
      namespace: "",
      service: "",
      client: "",
      confirmedIndex: second.index,
      withStanding: false,
    });
    const { fence } = first.instances[0];
    assert.deepEqual(answered(await drained), { known: true, unconfirmed: [], fence });
    follow.cancel();
    follow.on("error", () => undefined);
  });

  test("rejects an earlier incarnation's heartbeat, and keeps a removed instance out", async () => {
    const server = await startTestServer(await singleSettings());
    const client = connect(server);
    const request = { registration: reporting("one"), newLife: true };
    const former = answered(await unary(client, methods.register, request)).instance?.fence ?? 0;
    const present = answered(await unary(client, methods.register, request)).instance?.fence ?? 0;
    assert.ok(present > former);
    const { serialize, deserialize } = codecs(methods.report);
    const report = client.makeBidiStreamRequest(methods.report.path, serialize, deserialize, new Metadata());
    const verdictOf = async (fence: number): Promise<string> => {
      report.write({ namespace: "", id: "one", fence, check: "", status: "", output: "" });
      const [response] = (await once(report, "data")) as [ReportResponse];
      return response.verdict;
    };
    assert.equal(await verdictOf(former), "gone");
    assert.equal(await verdictOf(present), "taken");
    assert.equal(answered(await unary(client, methods.deregister, { id: "one" })).known, true);
    assert.equal(await verdictOf(present), "gone");
    assert.equal(await listed(client), "");
    report.end();
  });

  test("finds one instance by its id alone", async () => {
    const server = await startTestServer(await singleSettings());
    const client = connect(server);
    for (const id of ["one", "two"])
      answered(await unary(client, methods.register, { registration: reporting(id) }));
    const found = async (request: { readonly service?: string; readonly id: string }): Promise<number> =>
      answered(await unary(client, methods.listInstances, request)).instances.length;
    assert.equal(await found({ id: "two" }), 1);
    assert.equal(await found({ id: "two", service: "web" }), 1);
    assert.equal(await found({ id: "two", service: "api" }), 0);
    assert.equal(await found({ id: "three" }), 0);
  });

  test("explains what is wrong with a registration", async () => {
    const server = await startTestServer(await singleSettings());
    const registration = { ...reporting("one"), checks: [RegistryCheck.create({ kind: "smoke" })] };
    const refused = await unary(connect(server), methods.register, { registration });
    assert.match(textOf(refused), /a check of the kind "smoke" is unknown; the kinds are ttl, http/);
  });
});

describe("a consistent namespace", () => {
  test("has one primary, raises the fence per incarnation, and rejects changes without a quorum", async () => {
    const servers = await startCluster();
    const [a, b, c] = servers;
    assert.ok(a !== undefined && b !== undefined && c !== undefined);
    const [client, other] = [connect(a), connect(b)];
    answered(await unary(client, methods.setNamespace, { name: "core", mode: "cp" }));
    await until(async () => {
      const { namespaces } = answered(await unary(other, methods.listNamespaces, {}));
      return namespaces.some(({ name, mode }) => name === "core" && mode === "cp");
    });
    const request = (id: string) => ({ registration: reporting(id, 60_000, "core"), role: "primary" });
    const [first, second] = await Promise.all([
      unary(client, methods.register, request("one")),
      unary(other, methods.register, request("two")),
    ]);
    const refused = [first, second].filter((answer) => answer instanceof Error);
    assert.equal(refused.length, 1);
    assert.match(textOf(refused[0]), /is primary of web|changed by another process/);
    const winner = first instanceof Error ? "two" : "one";
    await until(async () => (await listed(connect(c), "core")) === winner);
    const former = answered(first instanceof Error ? second : first);
    const anew = { ...request(winner), newLife: true };
    assert.match(textOf(await unary(client, methods.register, anew)), /is primary of web in another process/);
    const formerFence = former.instance?.fence ?? 0;
    const again = answered(await unary(client, methods.register, { ...anew, formerFence }));
    assert.ok((again.instance?.fence ?? 0) > (former.instance?.fence ?? 0));
    await Promise.all([b.stop(), c.stop()]);
    assert.match(
      textOf(await unary(client, methods.register, request("three"), 20_000)),
      /no leader|timed out/,
    );
    assert.equal(await listed(client, "core"), winner);
  });

  test("blocks automatic re-registration after a manual removal or an ID takeover", async () => {
    const server = await startTestServer(await singleSettings());
    const client = connect(server);
    answered(await unary(client, methods.setNamespace, { name: "core", mode: "cp" }));
    const registration = reporting("one", 60_000, "core");
    const fenceOf = async (): Promise<number> =>
      answered(await unary(client, methods.register, { registration, newLife: true })).instance?.fence ?? 0;
    const formerFence = await fenceOf();
    const fence = await fenceOf();
    const again = { registration, newLife: true, automatic: true };
    const taken = await unary(client, methods.register, { ...again, formerFence });
    assert.match(textOf(taken), /one was registered again by another process/);
    answered(await unary(client, methods.register, { ...again, formerFence: fence }));
    const removal = { namespace: "core", id: "one", byOperator: true };
    assert.equal(answered(await unary(client, methods.deregister, removal)).known, true);
    assert.match(
      textOf(await unary(client, methods.register, again)),
      /one was removed by hand \(.+\); it may re-register automatically in \d+ s/,
    );
    answered(await unary(client, methods.register, { registration }));
  });

  test("writes and reads the key format of gRPC's resolvers", async () => {
    const server = await startTestServer(await singleSettings());
    const client = connect(server);
    answered(await unary(client, methods.setNamespace, { name: "core", mode: "cp" }));
    answered(await unary(client, methods.register, { registration: reporting("one", 60_000, "core") }));
    const { kvService } = await import("@quorate/etcd-api");
    const key = Buffer.from("core/web/one");
    const { kvs } = answered(await unary(client, kvService.methods.range, { key }));
    const value = JSON.parse(Buffer.from(kvs[0]?.value ?? []).toString()) as {
      readonly Op: number;
      readonly Addr: string;
    };
    assert.deepEqual([value.Op, value.Addr], [0, "10.0.0.1:80"]);
    const foreign = {
      key: Buffer.from("core/web/10.0.0.2:81"),
      value: Buffer.from('{"Op":0,"Addr":"10.0.0.2:81","Metadata":null}'),
    };
    answered(await unary(client, kvService.methods.put, foreign));
    await until(async () => (await listed(client, "core")) === "10.0.0.2:81 one");
  });
});

describe("input beyond the limits of a record", () => {
  test("does not keep records from reaching the other members", async () => {
    const [a, b] = (await startCluster()).map(connect);
    assert.ok(a !== undefined && b !== undefined);
    for (const id of ["one", "two"])
      answered(await unary(a, methods.register, { registration: reporting(id) }));
    answered(await unary(a, methods.setMaintenance, { id: "one", on: true, reason: "x".repeat(513) }));
    const { serialize, deserialize } = codecs(methods.report);
    const reports = a.makeBidiStreamRequest(methods.report.path, serialize, deserialize, new Metadata());
    reports.end(methods.report.request.create({ id: "two", status: "warning", output: "y".repeat(4097) }));
    await reports.toArray();
    answered(await unary(a, methods.register, { registration: reporting("three") }));
    await until(async () => (await listed(b)) === "one three two");
    const [one, , two] = answered(await unary(b, methods.listInstances, { service: "web" })).instances;
    assert.equal(one?.maintenance, "x".repeat(512));
    assert.equal(two?.registration?.checks[0]?.output, "y".repeat(4096));
  });

  test("headers of a check are counted first, and may have any name", async () => {
    const client = connect(await startTestServer(await singleSettings()));
    const register = (keys: readonly string[]) => {
      const checks = [
        RegistryCheck.create({ kind: "http", headers: keys.map((key) => ({ key, value: "" })) }),
      ];
      return unary(client, methods.register, {
        registration: { ...reporting("one"), address: "", port: 0, checks },
      });
    };
    assert.match(
      textOf(await register(Array<string>(30_000).fill("a"))),
      /headers has 30000 items; at most 256/,
    );
    const { instance } = answered(await register(["constructor", "__proto__"]));
    assert.deepEqual(
      instance?.registration?.checks[0]?.headers.map(({ key }) => key),
      ["constructor", "__proto__"],
    );
  });
});
