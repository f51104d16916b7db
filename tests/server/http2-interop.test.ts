import assert from "node:assert/strict";
import { execFile, spawnSync } from "node:child_process";
import { once } from "node:events";
import { rmSync, writeFileSync } from "node:fs";
import { connect } from "node:http2";
import { join } from "node:path";
import { describe, test } from "node:test";
import { promisify } from "node:util";
import { type ClientDuplexStream, credentials, Metadata, makeGenericClientConstructor } from "@grpc/grpc-js";
import {
  clusterService,
  decode,
  encode,
  KeyValue,
  kvService,
  leaseService,
  Member,
  MemberListResponse,
  type Method,
  maintenanceService,
  PutResponse,
  RangeResponse,
  ResponseHeader,
  SnapshotResponse,
  StatusResponse,
} from "@quorate/etcd-api";
import { RpcCode, RpcError } from "@quorate/rpc";
import { scratch } from "@quorate/testkit";
import { frameOf } from "@quorate/testkit/fixtures/rpc/grpc-client";
import { closeLater, serve } from "@quorate/testkit/fixtures/rpc/rpc-fixture";
import { toyRouter } from "@quorate/testkit/fixtures/rpc/toy-router";
import { serveHttp } from "@quorate/testkit/fixtures/server/http-fixture";

const run = promisify(execFile);
const { range, put } = kvService.methods;
const { snapshot } = maintenanceService.methods;
const { leaseKeepAlive } = leaseService.methods;

function missing(command: string): string | false {
  const isThere = spawnSync("sh", ["-c", `command -v ${command}`]).status === 0;
  return isThere ? false : `${command} is not installed`;
}

function grpcClient(url: string) {
  const Client = makeGenericClientConstructor({}, "test");
  const client = new Client(url.replace("http://", ""), credentials.createInsecure());
  closeLater(() => client.close());
  const to = <Request extends object>(method: Method<Request>) => {
    return (fields: Partial<Request>): Buffer =>
      Buffer.from(encode(method.request, method.request.create(fields)));
  };
  const from = <Response extends object>(method: Method<never, Response> | Method<object, Response>) => {
    return (bytes: Buffer): Response => decode(method.response, bytes);
  };
  const unary = <Request extends object>(method: Method<Request>, fields: Partial<Request>) => {
    return new Promise<object>((resolve, reject) => {
      client.makeUnaryRequest(
        method.path,
        to(method),
        from(method as unknown as Method),
        fields,
        (error, value) => {
          if (error === null && value !== undefined) resolve(value);
          else reject(error ?? new Error("nothing"));
        },
      );
    });
  };
  return { client, to, from, unary };
}

describe("@grpc/grpc-js", () => {
  test("makes unary calls, many at a time, small and large", async () => {
    const { url } = await serve({
      put: (request) =>
        PutResponse.create({ prevKv: { ...kv, value: (request as { value: Uint8Array }).value } }),
    });
    const { unary } = grpcClient(url);
    const answers = await Promise.all(
      Array.from({ length: 500 }, (_, limit) => unary(range, { limit: limit + 1 })),
    );
    assert.deepEqual(
      answers.map((answer) => (answer as RangeResponse).count),
      Array.from({ length: 500 }, (_, at) => at + 1),
    );
    const value = new Uint8Array(1_500_000).map((_, at) => at % 251);
    const large = (await unary(put, { key: new Uint8Array(1), value })) as PutResponse;
    assert.deepEqual(Buffer.from(large.prevKv?.value ?? []), Buffer.from(value));
  });

  test("uses server streams and bidirectional streams", async () => {
    const { url } = await serve();
    const { client, to, from } = grpcClient(url);
    const chunks: object[] = [];
    const stream = client.makeServerStreamRequest(
      snapshot.path,
      to(snapshot),
      from(snapshot),
      {},
      new Metadata(),
    );
    for await (const chunk of stream) chunks.push(chunk as object);
    assert.equal(chunks.length, 10);
    const duplex = client.makeBidiStreamRequest(
      leaseKeepAlive.path,
      to(leaseKeepAlive),
      from(leaseKeepAlive),
      new Metadata(),
    ) as ClientDuplexStream<object, { id: bigint }>;
    for (const id of [1n, 2n, 3n]) {
      duplex.write({ id });
      const [answer] = (await once(duplex, "data")) as [{ id: bigint }];
      assert.equal(answer.id, id);
    }
    const status = once(duplex, "status");
    duplex.end();
    assert.equal(((await status) as [{ code: number }])[0].code, 0);
  });

  test("gets errors with their texts, before and after messages", async () => {
    const { url } = await serve({
      range: () => Promise.reject(new RpcError(RpcCode.outOfRange, "beyond – ünï")),
      snapshot: async (_request, _context, sink) => {
        sink.write(SnapshotResponse.create({ remainingBytes: 1 }));
        throw new RpcError(RpcCode.dataLoss, "torn");
      },
    });
    const { client, to, from, unary } = grpcClient(url);
    await assert.rejects(unary(range, {}), { code: 11, details: "beyond – ünï" });
    const stream = client.makeServerStreamRequest(
      snapshot.path,
      to(snapshot),
      from(snapshot),
      {},
      new Metadata(),
    );
    const chunks: object[] = [];
    await assert.rejects(
      async () => {
        for await (const chunk of stream) chunks.push(chunk as object);
      },
      { code: 15, details: "torn" },
    );
    assert.equal(chunks.length, 1);
  });
});

const kv = {
  key: new Uint8Array(0),
  createRevision: 0,
  modRevision: 0,
  version: 0,
  value: new Uint8Array(0),
  lease: 0n,
};

test("h2load's requests all succeed", { skip: missing("h2load") }, async () => {
  const { url } = await serve({ range: async () => RangeResponse.create({ count: 1 }) });
  const directory = scratch();
  try {
    const file = join(directory, "body");
    writeFileSync(file, frameOf(new Uint8Array(0)));
    const load = ["-n", "5000", "-c", "10", "-m", "20", "-t", "1", "-d", file];
    const { stdout } = await run("h2load", [
      ...load,
      "-H",
      "content-type: application/grpc",
      url + range.path,
    ]);
    assert.match(stdout, /5000 succeeded, 0 failed, 0 errored/);
    assert.match(stdout, /5000 2xx/);
  } finally {
    rmSync(directory, { recursive: true });
  }
});

test("etcdctl finds the members of a cluster and dials their URLs", {
  skip: missing("etcdctl"),
}, async () => {
  const router = toyRouter();
  const urls: string[] = [];
  router.unary(clusterService.methods.memberList, () =>
    MemberListResponse.create({ members: [Member.create({ id: 7n, name: "one", clientURLs: urls })] }),
  );
  // It dials such a URL, and sends it whole as `:authority`.
  router.unary(maintenanceService.methods.status, () =>
    StatusResponse.create({ header: ResponseHeader.create({ memberId: 7n }), version: "3.5.0", leader: 7n }),
  );
  const { url } = await serve({}, { router });
  urls.push(url);
  const { stdout } = await run("etcdctl", ["--endpoints", url, "endpoint", "status", "--cluster"], {
    env: { ...process.env, ETCDCTL_API: "3" },
  });
  assert.ok(stdout.startsWith(`${url}, `) && stdout.includes("3.5.0"), stdout);
});

test("node:http2 may enlarge its windows during a response", async () => {
  const value = new Uint8Array(2_000_000).fill(7);
  const answer = RangeResponse.create({ kvs: [KeyValue.create({ value })] });
  const { url } = await serve({ range: () => answer });
  const session = connect(url, { settings: { initialWindowSize: 1000 } });
  closeLater(() => session.destroy());
  const stream = session.request({
    ":method": "POST",
    ":path": range.path,
    "content-type": "application/grpc",
    te: "trailers",
  });
  stream.end(frameOf(encode(range.request, range.request.create())));
  let total = 0;
  for await (const bytes of stream) {
    if (total === 0) session.settings({ initialWindowSize: 500_000 });
    total += (bytes as Buffer).length;
  }
  assert.ok(total > value.length);
});

describe("other clients of HTTP/2 without TLS", () => {
  test("curl is served", { skip: missing("curl") }, async () => {
    const { url } = await serveHttp();
    const call = ["-s", "-m", "20", "--http2-prior-knowledge", "-d", '{"limit":7}', `${url}/v3/kv/range`];
    assert.equal((await run("curl", call)).stdout, '{"count":"7"}');
    const upgrade = call.with(3, "--http2");
    assert.equal((await run("curl", upgrade)).stdout, '{"count":"7"}');
  });

  test("nghttp is served", { skip: missing("nghttp") }, async () => {
    const { url } = await serveHttp();
    assert.match((await run("nghttp", ["-t", "20", `${url}/version`])).stdout, /etcdserver/);
  });
});
