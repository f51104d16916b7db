/**
 * Services as real processes: paused, killed, restarted, while others call them.
 */

import assert from "node:assert/strict";
import { join } from "node:path";
import { before, describe, type TestContext, test } from "node:test";
import type { ServiceInstance } from "@quorate/discovery";
import { Subprocess, until } from "@quorate/testkit";
import { offered, open, startMembers, type TestMember, urlsOf } from "@quorate/testkit/fixtures/discovery";

type ProcessOptions = { readonly service: string; readonly id: string; readonly ttlMs?: number };

/** A service in a process of its own; see `examples/registry/instance.ts`. */
class ServiceProcess {
  readonly child: Subprocess;

  constructor(context: TestContext, endpoints: readonly string[], options: ProcessOptions) {
    const program = join(import.meta.dirname, "../../examples/registry/instance.ts");
    this.child = new Subprocess([process.execPath, program, JSON.stringify({ ...options, endpoints })], {
      test: context,
    });
  }

  /** The fencing tokens of its incarnations. */
  get fences(): readonly number[] {
    return this.child.stdout.flatMap((line) =>
      line.startsWith("registered ") ? [Number(line.split(" ")[1])] : [],
    );
  }

  /** Sends a signal, and returns the exit code. */
  async end(signal: NodeJS.Signals): Promise<number | null> {
    return (await this.child.stop(signal)).code;
  }
}

describe("a service in a process of its own", () => {
  let members: readonly TestMember[];
  before(async () => {
    members = await startMembers(1);
  });

  test("that was paused for three TTLs is listed again as a new incarnation", async (context) => {
    const { registry } = open(context, urlsOf(members));
    const ttlMs = 1000;
    const service = new ServiceProcess(context, urlsOf(members), { service: "paused", id: "a", ttlMs });
    await until(() => offered(registry, "paused") === "a");
    const pausedAtMs = performance.now();
    service.child.signal("SIGSTOP");
    await until(() => offered(registry, "paused") === "");
    await until(() => performance.now() - pausedAtMs >= 3 * ttlMs);
    service.child.signal("SIGCONT");
    await until(() => offered(registry, "paused") === "a");
    await until(() => service.child.stdout.length === 3);
    const [first = 0, second = 0] = service.fences;
    assert.deepEqual(service.child.stdout, [`registered ${first}`, "lost", `registered ${second}`]);
    assert.ok(second > first);
  });

  test("that is killed is removed long before its TTL expires", async (context) => {
    const { registry } = open(context, urlsOf(members));
    const ttlMs = 3_600_000;
    const service = new ServiceProcess(context, urlsOf(members), { service: "killed", id: "a", ttlMs });
    await until(() => offered(registry, "killed") === "a" && service.child.stdout.length === 1);
    await service.end("SIGKILL");
    await until(() => offered(registry, "killed") === "");
  });

  test("fails no call during a rolling restart at 200 calls per second", async (context) => {
    const { registry, events } = open(context, urlsOf(members));
    const ids = ["a", "b", "c"];
    const start = (id: string): ServiceProcess =>
      new ServiceProcess(context, urlsOf(members), { service: "web", id });
    const running = new Map(ids.map((id) => [id, start(id)]));
    await until(() => offered(registry) === "a b c");
    const web = registry.service("web");
    const answers = new Set<string>();
    const calls: Promise<void>[] = [];
    // The calls are not idempotent and are sent once, so no retry can hide a failure.
    const timer = setInterval(() => {
      const call = web.fetch("/", { method: "POST", triesMax: 1, timeoutMs: 10_000 });
      calls.push(call.then(async (response) => void answers.add(await response.text())));
    }, 5);
    context.after(() => clearInterval(timer));
    // Each instance has served a call before any is stopped.
    await until(() => answers.size === 3);
    for (const id of ids) {
      const former = running.get(id);
      assert.equal(await former?.end("SIGTERM"), 0);
      running.set(id, start(id));
      await until(() => web.instances().some((instance: ServiceInstance) => instance.id === id));
    }
    await until(() => answers.size === 6);
    clearInterval(timer);
    const settled = await Promise.allSettled(calls);
    const failures = settled.flatMap((result) =>
      result.status === "rejected" ? [(result.reason as Error).message] : [],
    );
    assert.deepEqual(failures, []);
    assert.ok(settled.length > 200, `${settled.length} calls`);
    assert.deepEqual(
      events.filter(({ type }) => type === "instance-ejected"),
      [],
    );
  });
});
