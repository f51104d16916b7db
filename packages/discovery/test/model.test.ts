/**
 * Random sequences of operations have the result of a plain model in an AP namespace, in a CP namespace and on etcd: through the
 * registry's API, and through the library's backends. `QUORATE_SEEDS` makes it longer, and varies the seed.
 *
 * The intended differences: an AP namespace has no roles, and keeps the fence when the service changes. On etcd a drained instance is
 * not listed. The library always has a TTL check and a fence, and every registration of it is a new incarnation.
 */

import assert from "node:assert/strict";
import { after, before, describe, test } from "node:test";
import { type Client, ClientError, connect } from "@quorate/client";
import {
  DeregisterRequest,
  DrainRequest,
  ListInstancesRequest,
  RegisterRequest,
  Registration,
  RegistryCheck,
  ReleaseRequest,
  ReportRequest,
  registryService,
} from "@quorate/etcd-api";
import { type Health, instanceKey, readEndpoint, rolesPrefix } from "@quorate/registry";
import { until } from "@quorate/testkit";
import { makeConsistent, startMembers, type TestMember, urlsOf } from "@quorate/testkit/fixtures/discovery";
import { noEtcd, type ProcessTestbed, startTestbed } from "@quorate/testkit/fixtures/processes";
import * as fc from "fast-check";
import type { Application, Backend, Incarnation as LiveIncarnation } from "../src/backends/backend.ts";
import { openBackend } from "../src/backends/open-backend.ts";
import { fromRecord, fromWire, type ServiceInstance } from "../src/instance.ts";
import { makeContext } from "../src/settings.ts";
import {
  type Description,
  type Incarnation,
  Model,
  type Operation,
  sequences,
  tour,
  type Visible,
} from "./registry-model.ts";

const { methods } = registryService;
const seeds = Number(process.env["QUORATE_SEEDS"] ?? 0);
const runs = seeds === 0 ? { numRuns: 3, seed: 29 } : { numRuns: seeds * 3 };

type Target = "ap" | "cp" | "etcd";

/** The ways to change a namespace. Each throws ClientError. */
type Driver = {
  /** Returns the fence. */
  register(id: string, description: Description, isNewIncarnation: boolean): Promise<number>;
  update(incarnation: Incarnation, description: Description): Promise<unknown>;
  report(incarnation: Incarnation, check: string | null, health: Health): Promise<unknown>;
  drain(incarnation: Incarnation, fence: number): Promise<unknown>;
  deregister(incarnation: Incarnation, fence: number): Promise<unknown>;
  /** Stops the heartbeats of an incarnation. */
  silence(incarnation: Incarnation): void;
};

function toMessage(
  namespace: string,
  id: string,
  { service, address, tags, checks }: Description,
): Registration {
  const ttls = Object.entries(checks).map(([id, seconds]) =>
    RegistryCheck.create({ id, kind: "ttl", ttlMs: seconds * 1000 }),
  );
  return Registration.create({ namespace, id, service, address, tags, checks: ttls });
}

function apiDriver(client: Client, namespace: string): Driver {
  const register = async (
    id: string,
    description: Description,
    more: Partial<RegisterRequest>,
  ): Promise<number> => {
    const request = { registration: toMessage(namespace, id, description), role: description.role, ...more };
    return (await client.rpc(methods.register, RegisterRequest.create(request))).instance?.fence ?? 0;
  };
  return {
    register: (id, description, newLife) => register(id, description, { newLife }),
    update: ({ id, fence }, description) => register(id, description, { update: true, formerFence: fence }),
    async report({ id, fence }, check, status) {
      const { stream } = await client.rpcDuplex(methods.report);
      stream.send(ReportRequest.create({ namespace, id, fence, check: check ?? "", status }));
      stream.end();
      const verdicts: string[] = [];
      for await (const { verdict } of stream) verdicts.push(verdict);
      return verdicts.join();
    },
    drain: ({ id }, fence) =>
      client.rpc(methods.drain, DrainRequest.create({ namespace, id, fence, limitMs: 1 })),
    deregister: ({ id }, fence) =>
      client.rpc(methods.deregister, DeregisterRequest.create({ namespace, id, fence })),
    silence: () => undefined,
  };
}

/** Each ID alternates between two processes. */
function libraryDriver(backends: readonly Backend[], namespace: string): Driver {
  const lives = new Map<string, { readonly life: LiveIncarnation; readonly backend: Backend }>();
  const find = ({ id, fence }: Incarnation) =>
    lives.get(`${id} ${fence}`) ?? assert.fail("unknown incarnation");
  const application = (id: string, description: Description): Application => ({
    registration: toMessage(namespace, id, { ...description, checks: {} }),
    ttlMs: (description.checks["one"] ?? 0) * 1000,
    role: description.role,
    ...{ usesOwnTtlChecks: false, stopMs: 0, health: "passing", output: "", formerFence: 0 },
  });
  return {
    async register(id, description) {
      const backend = backends[lives.size % backends.length] ?? assert.fail();
      const life = await backend.register(application(id, description));
      lives.set(`${id} ${life.fence}`, { life, backend });
      return life.fence;
    },
    update: (of, description) => find(of).backend.update(application(of.id, description), of.fence),
    report: async (of, _check, health) => find(of).life.report(health, ""),
    drain: (of) => find(of).backend.drain(of.description.service, of.id, of.fence, 1),
    async deregister(of) {
      await find(of).backend.deregister(of.description.service, of.id, of.fence);
      find(of).life.end();
    },
    silence: (of) => find(of).life.end(),
  };
}

/** One sequence in a namespace of its own. */
class Run {
  private readonly model = new Model();
  private readonly client: Client;
  private readonly namespace: string;
  private readonly target: Target;
  private readonly driver: Driver;
  private readonly isLibrary: boolean;

  constructor(client: Client, namespace: string, target: Target, backends: readonly Backend[]) {
    this.client = client;
    this.namespace = namespace;
    this.target = target;
    this.isLibrary = backends.length > 0;
    this.driver = this.isLibrary ? libraryDriver(backends, namespace) : apiDriver(client, namespace);
  }

  async step(operation: Operation): Promise<void> {
    const { model, driver } = this;
    const { id } = operation;
    const live = model.instances.get(id);
    if (operation.kind === "register") await this.register(id, operation.description, undefined);
    else if (operation.kind === "change")
      await this.register(
        id,
        { ...(live?.description ?? operation.description), ...operation.changes },
        live,
      );
    else if (operation.kind === "expire") await this.expire(live);
    else {
      const chosen = model.incarnation(id, operation.age ?? 0);
      if (chosen === undefined) return;
      if (operation.kind === "update") await this.update(chosen, operation.tags);
      else if (operation.kind === "report") await this.report(chosen, operation.check, operation.health);
      else {
        const needsFence = operation.kind === "deregister" && model.needsFence(chosen);
        await driver[operation.kind](chosen, operation.age === null && !needsFence ? 0 : chosen.fence);
        if (model.isLive(chosen) && operation.kind === "drain") chosen.isDraining = true;
        else if (model.isLive(chosen)) model.instances.delete(id);
      }
    }
    await this.compare(operation.kind === "report" && this.isLibrary);
  }

  private async register(id: string, given: Description, changed: Incarnation | undefined): Promise<void> {
    const { model, target, isLibrary } = this;
    const checks = isLibrary ? { one: given.checks["one"] ?? 300 } : given.checks;
    const description = { ...given, checks, role: target === "ap" ? "" : given.role };
    const kept = isLibrary ? undefined : changed;
    const registering = this.driver.register(id, description, kept === undefined);
    if (model.isRoleTaken(id, description) || model.isProtected(id, kept === undefined))
      return assert.rejects(registering, { code: "already-exists" });
    const fence = await registering;
    const { role, service } = kept?.description ?? {};
    if (
      kept !== undefined &&
      role === description.role &&
      (service === description.service || target === "ap")
    ) {
      assert.equal(fence, kept.fence, "the incarnation keeps its fence");
      model.describe(kept, description);
      kept.isDraining = false;
    } else {
      assert.ok(
        fence > model.highestFence(id, description),
        "the fence is above those of the ID and the role",
      );
      model.begin(id, description, fence, kept);
    }
  }

  private async update(incarnation: Incarnation, tags: readonly string[]): Promise<void> {
    const description = { ...incarnation.description, tags };
    const code = await this.driver.update(incarnation, description).then(
      () => "ok",
      (error: unknown) => (error instanceof ClientError ? error.code : assert.fail(error as Error)),
    );
    const isLive = this.model.isLive(incarnation);
    if (isLive) incarnation.description = description;
    // On etcd a drained incarnation has no key, and learns of its end only from its lease.
    if (this.target === "etcd" && incarnation.isDraining) return;
    const isReplaced = this.target !== "etcd" && this.model.instances.has(incarnation.id);
    assert.equal(code, isLive ? "ok" : isReplaced ? "already-exists" : "not-found");
  }

  private async report(incarnation: Incarnation, given: string | null, health: Health): Promise<void> {
    // More would start flap damping, which is not modelled.
    if (health === "critical" && ++incarnation.falls > 2) return;
    const check = this.isLibrary ? null : given;
    const verdict = await this.driver.report(incarnation, check, health);
    const isLive = this.model.isLive(incarnation);
    const { states } = incarnation;
    const ids = Object.keys(states).filter((id) => id === (check ?? id));
    if (isLive) for (const id of ids) states[id] = health;
    const expected = check !== null && ids.length === 0 ? "unknown-check" : "taken";
    if (!this.isLibrary) assert.equal(verdict, isLive ? expected : "gone");
  }

  /** Ends the lease, as its expiry does. In an AP namespace it shortens the TTL and waits. */
  private async expire(live: Incarnation | undefined): Promise<void> {
    if (live === undefined || Object.keys(live.description.checks).length === 0) return;
    const { client, namespace } = this;
    const { id, fence, description } = live;
    const { service } = description;
    if (this.target === "ap") {
      this.driver.silence(live);
      const checks = [RegistryCheck.create({ kind: "ttl", ttlMs: 1, removes: true })];
      const registration = { ...toMessage(namespace, id, description), checks };
      await client.rpc(
        methods.register,
        RegisterRequest.create({ registration, update: true, formerFence: fence }),
      );
      await until(async () => {
        // With so few instances, one that falls silent is protected.
        await client.rpc(methods.release, ReleaseRequest.create({ namespace, service }));
        return (await this.list()).every((instance) => instance.id !== id);
      });
    } else {
      const key = await client.get(instanceKey({ namespace, service, id }));
      if (key === null) return;
      await client.revokeLease(key.lease);
    }
    this.model.instances.delete(id);
  }

  /** What clients of the registry's API see. */
  private async list(): Promise<readonly ServiceInstance[]> {
    const request = ListInstancesRequest.create({ namespace: this.namespace });
    return (await this.client.rpc(methods.listInstances, request)).instances.map(fromWire);
  }

  /** `isAsynchronous`: the last operation returns before it takes effect. */
  private async compare(isAsynchronous: boolean): Promise<void> {
    const endMs = performance.now() + (isAsynchronous ? 10_000 : 0);
    await until(() =>
      this.assertSame().then(
        () => true,
        (error: unknown) => (performance.now() < endMs ? false : Promise.reject(error as Error)),
      ),
    );
  }

  private async assertSame(): Promise<void> {
    const { client, namespace, target, model } = this;
    const expected = sorted(model.visible().filter(({ isDraining }) => target !== "etcd" || !isDraining));
    if (target !== "etcd") assert.deepEqual(sorted(await this.list()), expected);
    if (target === "ap") return;
    const prefix = `${rolesPrefix}${namespace}/`;
    const [keys, roles] = await Promise.all([client.getAll(`${namespace}/`), client.getAll(prefix)]);
    const records = keys.map(
      (kv) => readEndpoint(namespace, kv.keyText(), kv.text(), kv) ?? assert.fail(kv.text()),
    );
    assert.deepEqual(sorted(records.map(fromRecord)), expected);
    assert.deepEqual(
      Object.fromEntries(roles.map((kv) => [kv.keyText().slice(prefix.length), kv.text()])),
      model.roles(),
    );
    // An instance and its role expire with the shortest TTL of its checks, or never.
    const held = [
      ...keys.map((kv, at) => [kv, records[at]?.id] as const),
      ...roles.map((kv) => [kv, kv.text()] as const),
    ];
    for (const [kv, id = ""] of held) {
      const seconds = kv.lease === 0n ? Infinity : (await client.leaseInfo(kv.lease)).grantedTTL;
      const checks = model.instances.get(id)?.description.checks ?? {};
      assert.equal(seconds, Math.min(...Object.values(checks)), `the TTL of ${kv.keyText()}`);
    }
  }
}

function sorted(instances: readonly Visible[]): Visible[] {
  return instances
    .map(({ id, service, address, tags, health, isDraining, fence }) => ({
      id,
      service,
      address,
      tags,
      health,
      isDraining,
      fence,
    }))
    .sort((one, other) => one.id.localeCompare(other.id));
}

describe("a namespace behaves like the model", { concurrency: true }, () => {
  let members: readonly TestMember[];
  let etcd: ProcessTestbed | undefined;
  let namespaces = 0;
  before(async () => {
    [members, etcd] = await Promise.all([
      startMembers(1),
      noEtcd ? undefined : startTestbed("etcd", { members: 1 }),
    ]);
  });
  after(() => etcd?.stop());

  const cases = [
    ["ap", "API"],
    ["cp", "API"],
    ["ap", "library"],
    ["cp", "library"],
    ["etcd", "library"],
  ] as const;
  for (const [target, way] of cases) {
    test(`${target}, through the ${way}`, { skip: target === "etcd" && noEtcd }, async () => {
      const endpoints = target === "etcd" ? (etcd?.endpoints ?? []) : urlsOf(members);
      await using client = await connect({ endpoints });
      const property = fc.property(sequences, async (operations) => {
        const namespace = `model-${namespaces++}`;
        if (target === "cp") await makeConsistent(members, namespace);
        const mode = target === "ap" ? "ap" : "cp";
        const contexts =
          way === "library" ? [0, 1].map(() => makeContext({ endpoints, namespace, mode })) : [];
        const backends = await Promise.all(contexts.map(openBackend));
        try {
          const run = new Run(client, namespace, target, backends);
          for (const operation of operations) await run.step(operation);
        } finally {
          for (const backend of backends) backend.close();
          for (const context of contexts) await context.client.close();
        }
      });
      await fc.assert(property, { ...runs, examples: [[tour]] });
    });
  }
});
