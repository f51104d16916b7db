/** The repair plan for instances that are dead, protected, or whose address another instance uses. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { RegisteredInstance, Registration, RegistryCheck } from "@quorate/etcd-api";
import { findDifferences } from "../src/registry/findings.ts";
import type { ShownInstance } from "../src/registry/instances.ts";
import { identityOf, type ProbedInstance, probeOf } from "../src/registry/probe-instances.ts";
import { planRepair } from "../src/registry/repair-plan.ts";

type Looks = "alive" | "refused" | "silent";

const outputs: Readonly<Record<Looks, string>> = {
  alive: "connected",
  refused: "connect ECONNREFUSED 10.0.0.1:80",
  silent: "no answer within 2000 ms",
};

function instance(
  id: string,
  more: Partial<RegisteredInstance> = {},
  checks: readonly string[] = ["tcp"],
): ShownInstance {
  const health = more.health ?? "passing";
  const registration = Registration.create({
    ...{ namespace: "default", service: "web", id, address: "10.0.0.1", port: 80 },
    checks: checks.map((kind) => RegistryCheck.create({ id: kind, kind, status: health })),
  });
  const common = { health, offered: health !== "critical", owner: "a", fence: 1, seq: 1 };
  return { ...RegisteredInstance.create({ ...common, ...more }), registration };
}

function visit(looks: Looks, visited: ShownInstance, answer = ""): ProbedInstance {
  const isHeard = looks === "alive";
  const status = isHeard ? "passing" : "critical";
  const result = { status, output: outputs[looks], isSilent: !isHeard, isHeard, answer } as const;
  return { instance: visited, result, identity: identityOf(answer) };
}

/** Each step in a few words; what is left is only counted. */
function planned(...visits: readonly ProbedInstance[]): readonly [string, number] {
  const ids = new Set(visits.map((each) => each.instance.registration.id));
  const findings = findDifferences(visits, {
    isRegistered: (id) => ids.has(id),
    holderOf: () => null,
    nowMs: 0,
  });
  const { steps, left } = planRepair(visits, findings, [], 0);
  const texts = steps.map((step) =>
    step.action === "deregister" ? `- ${step.instance.registration.id}` : step.action,
  );
  return [texts.join(" "), left.length];
}

const alive = visit("alive", instance("alive"));

test("repair removes an unreachable instance only if other evidence confirms that it is dead", () => {
  const critical = { health: "critical" };
  const cases: readonly (readonly [ProbedInstance, string, number])[] = [
    [visit("silent", instance("x", critical)), "- x", 0],
    [visit("silent", instance("x")), "", 1],
    [visit("refused", instance("x")), "", 1],
    [visit("refused", instance("x", {}, [])), "- x", 0],
    [visit("silent", instance("x", {}, [])), "", 1],
    [visit("silent", instance("x", { ...critical, maintenance: "disk" })), "", 1],
    [visit("silent", instance("x", { draining: true, offered: false })), "- x", 0],
    [visit("alive", instance("x", critical)), "", 1],
  ];
  for (const [at, [dead, steps, left]] of cases.entries())
    assert.deepEqual(planned(alive, dead), [steps, left], `case ${at + 1}`);
});

test("repair does nothing if no instance is reachable from this machine", () => {
  const dead = ["x", "y"].map((id) => visit("silent", instance(id, { health: "critical" })));
  assert.deepEqual(planned(...dead), ["", 1]);
});

test("repair releases a protection if all protected instances are dead", () => {
  const held = { protection: "2 of 3 fell silent" };
  const [x, y] = [instance("x", held), instance("y", held)];
  assert.deepEqual(planned(alive, visit("silent", x), visit("silent", y)), ["release", 0]);
  assert.deepEqual(planned(alive, visit("refused", x), visit("alive", y)), ["- x", 0]);
  assert.deepEqual(planned(alive, visit("silent", x), visit("alive", y)), ["", 1]);
});

test("repair removes an instance whose address another one uses, unless it has a TTL check", () => {
  const other = '{"service":"web","id":"alive"}';
  assert.deepEqual(planned(alive, visit("alive", instance("x"), other)), ["- x", 0]);
  assert.deepEqual(planned(alive, visit("alive", instance("x", {}, ["ttl"]), other)), ["", 1]);
  assert.deepEqual(planned(alive, visit("alive", instance("x"), '{"service":"web","id":"x"}')), ["", 0]);
});

test("instances are probed only at their own addresses", () => {
  const asked = (target: string, kind = "http"): string => {
    const visited = instance("x");
    const checks = [RegistryCheck.create({ id: kind, kind, target })];
    const probe = probeOf({ ...visited, registration: { ...visited.registration, checks } }, "");
    return probe?.kind === "http" ? probe.url : probe !== null && "target" in probe ? probe.target : "";
  };
  assert.equal(asked("http://10.0.0.1:81/health"), "http://10.0.0.1:81/health");
  assert.equal(asked("http://10.9.9.9:81/health?a=b"), "http://10.0.0.1:80/health?a=b");
  assert.equal(asked("10.9.9.9:81", "tcp"), "10.0.0.1:80");
  assert.equal(asked("10.9.9.9:81", "grpc"), "10.0.0.1:80");
  assert.equal(probeOf(instance("x", {}, []), "/ping")?.kind, "http");
});

test("repair keeps an instance whose health page only names its service differently", () => {
  assert.equal(planned(alive, visit("alive", instance("x"), '{"service":"web-api"}'))[0], "");
});

test("an HTTP check is repeated as members run it, or replaced with a connection", () => {
  const probeFor = (fields: Partial<RegistryCheck>) => {
    const visited = instance("x");
    const checks = [RegistryCheck.create({ kind: "http", target: "http://10.0.0.1/health", ...fields })];
    return probeOf({ ...visited, registration: { ...visited.registration, checks } }, "");
  };
  assert.partialDeepStrictEqual(probeFor({ method: "HEAD", followRedirects: true }), {
    method: "HEAD",
    followsRedirects: true,
  });
  for (const fields of [
    { method: "POST" },
    { headers: [{ key: "Host", value: "" }] },
    { target: "http://localhost:81/health" },
  ])
    assert.equal(probeFor(fields)?.kind, "tcp");
});

test("repair keeps an instance that sends heartbeats while its port is closed", () => {
  for (const state of [
    { draining: true, offered: false },
    { draining: true, offered: false, owner: "" },
    { health: "critical", owner: "" },
  ])
    assert.deepEqual(planned(alive, visit("refused", instance("x", state, ["ttl"]))), ["", 1]);
  assert.deepEqual(planned(alive, visit("refused", instance("x", { health: "critical" }, ["ttl"]))), [
    "- x",
    0,
  ]);
});

test("an instance may state the ID that it gave to Consul's API", () => {
  assert.deepEqual(planned(alive, visit("alive", instance("web@10.0.0.1:80"), '{"id":"web"}')), ["", 0]);
});
