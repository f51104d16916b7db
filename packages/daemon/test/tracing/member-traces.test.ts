import assert from "node:assert/strict";
import { before, beforeEach, test } from "node:test";
import { resourceFromAttributes } from "@opentelemetry/resources";
import {
  InMemorySpanExporter,
  type ReadableSpan,
  SimpleSpanProcessor,
  TracerProvider,
} from "@opentelemetry/sdk-trace";
import type { CallContext, Tracing } from "@quorate/server";
import { VirtualCluster } from "@quorate/testkit/fixtures/member/virtual-cluster";
import type { VirtualHost } from "@quorate/testkit/fixtures/member/virtual-host";
import { tracingWith } from "../../src/tracing/tracing.ts";

const exporter = new InMemorySpanExporter();
const cluster = new VirtualCluster();
const tracings = new Map<string, Tracing>();
const traceId = "0af7651916cd43dd8448eb211c80319c";

before(async () => {
  for (const [name, host] of cluster.hosts) {
    const provider = new TracerProvider({
      resource: resourceFromAttributes({ member: name }),
      spanProcessors: [new SimpleSpanProcessor({ exporter })],
    });
    const tracing = tracingWith(provider.getTracer("test"));
    tracings.set(name, tracing);
    host.settings = { ...host.settings, tracer: tracing.member };
  }
  cluster.startAll();
  await cluster.ready();
});

beforeEach(async () => {
  await cluster.converged();
  exporter.reset();
});

/** A call that its client traces, at one member. */
function asCall<Value>(host: VirtualHost, run: () => Promise<Value>): Promise<Value> {
  const traceparent = `00-${traceId}-b7ad6b7169203331-01`;
  const context: CallContext = {
    path: "/etcdserverpb.KV/Put",
    metadata: (name) => (name === "traceparent" ? traceparent : null),
    peer: "127.0.0.1:1",
    certificateName: null,
    via: "grpc",
    timeoutMs: null,
    signal: new AbortController().signal,
    identity: null,
    refusal: null,
  };
  const call = tracings.get(host.name)?.calls.begin(context);
  assert.ok(call);
  return call.within(run).finally(() => call.end(0, ""));
}

/** `parent > span @member`, sorted, of one trace. */
function treeOf(trace: string): readonly string[] {
  const spans = exporter.getFinishedSpans().filter((span) => span.spanContext().traceId === trace);
  const byId = new Map(spans.map((span) => [span.spanContext().spanId, span]));
  const nameOf = (span: ReadableSpan | undefined): string =>
    span === undefined ? "" : `${span.name} @${String(span.resource.attributes["member"])}`;
  return spans
    .map((span) => `${nameOf(byId.get(span.parentSpanContext?.spanId ?? ""))} > ${nameOf(span)}`)
    .sort();
}

function only(name: string): ReadableSpan {
  const found = exporter.getFinishedSpans().filter((span) => span.name === name);
  assert.equal(found.length, 1, `${name}: ${found.length}`);
  return found[0] as ReadableSpan;
}

test("one trace covers a write from its client to the disks of all members", async () => {
  const [asked, other] = cluster.followers();
  assert.ok(asked && other);
  const lead = (await cluster.leader()).name;
  await asCall(asked, () => cluster.propose(asked.name, "5"));
  await cluster.converged();
  const call = `etcdserverpb.KV/Put @${asked.name}`;
  const proposal = `quorate.proposal @${asked.name}`;
  assert.deepEqual(
    treeOf(traceId),
    [
      ` > ${call}`,
      `${call} > ${proposal}`,
      `${proposal} > queue @${asked.name}`,
      `${proposal} > apply @${asked.name}`,
      ...["append", "fsync", "commit", "replicate", "replicate"].map(
        (name) => `${proposal} > ${name} @${lead}`,
      ),
      ...[asked, other].flatMap(({ name }) => [
        `replicate @${lead} > append @${name}`,
        `replicate @${lead} > fsync @${name}`,
      ]),
    ].sort(),
  );
});

test("a read's trace includes the leader's span", async () => {
  const [asked] = cluster.followers();
  assert.ok(asked);
  const lead = (await cluster.leader()).name;
  await asCall(asked, () => cluster.run(asked.running.read(() => null)));
  const read = `quorate.read @${asked.name}`;
  assert.deepEqual(treeOf(traceId).slice(1), [
    `etcdserverpb.KV/Put @${asked.name} > ${read}`,
    `${read} > read-index @${lead}`,
  ]);
});

test("an election's trace has the vote of each member that responded", async () => {
  const old = await cluster.leader();
  old.kill();
  const next = await cluster.leader(old);
  const election = exporter
    .getFinishedSpans()
    .find(({ name, attributes }) => name === "ElectionTimeout" && attributes["outcome"] === "elected");
  assert.ok(election);
  assert.equal(election.attributes["node.id"], next.id.toString(16));
  assert.equal(election.attributes["term"], next.running.term);
  assert.equal(election.parentSpanContext, undefined);
  assert.ok(election.events.some(({ attributes }) => attributes?.["granted"] === true));
  const [voter] = cluster.followers();
  const vote = `ElectionTimeout @${next.name} > vote @${voter?.name}`;
  assert.deepEqual(treeOf(election.spanContext().traceId), [` > ElectionTimeout @${next.name}`, vote, vote]);
  old.start();
  await cluster.ready();
});

test("a membership change and the new member's snapshot are each traced", async () => {
  const [asked] = cluster.followers();
  assert.ok(asked);
  const lead = (await cluster.leader()).name;
  const joiner = cluster.startJoiner("d");
  const member = { id: joiner.id, name: "d", addresses: ["d:7000"] };
  await cluster.run(asked.running.addMember(member, { as: "learner" }));
  await cluster.clock.until(() => joiner.member !== null, 10_000);
  await cluster.converged();
  const change = only("quorate.membership");
  assert.equal(change.attributes["change"], "add");
  const tree = treeOf(change.spanContext().traceId);
  assert.ok(tree.includes(`quorate.membership @${asked.name} > membership.change @${lead}`), tree.join("\n"));
  assert.ok(tree.includes(`membership.change @${lead} > quorate.proposal @${lead}`), tree.join("\n"));
  assert.deepEqual(treeOf(only("snapshot.send").spanContext().traceId), [` > snapshot.send @${lead}`]);
});

for (const hook of ["onStart", "onEnd"] as const) {
  test(`a span processor whose ${hook} throws stops no member`, async () => {
    const own = new VirtualCluster();
    let thrown = 0;
    const processor = {
      onStart: () => undefined,
      onEnd: () => undefined,
      forceFlush: () => Promise.resolve(),
      shutdown: () => Promise.resolve(),
      [hook]: () => {
        thrown++;
        throw new Error("the processor is broken");
      },
    };
    for (const host of own.hosts.values()) {
      const tracer = new TracerProvider({ spanProcessors: [processor] }).getTracer("test");
      host.settings = { ...host.settings, tracer: tracingWith(tracer).member };
    }
    own.startAll();
    await own.ready();
    await own.propose("a", "written");
    await own.run(own.member("a").read(() => 0));
    await own.run(own.member("a").snapshot());
    assert.deepEqual(await own.converged(), ["written"]);
    assert.ok(thrown > 0 && own.up().length === 3);
  });
}
