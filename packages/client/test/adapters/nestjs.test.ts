/**
 * Node cannot run decorator syntax, so these tests apply decorators as TypeScript's output does.
 */

import assert from "node:assert/strict";
import { once } from "node:events";
import { type TestContext, test } from "node:test";
import { type INestApplicationContext, Injectable, Module, type ModuleMetadata, Scope } from "@nestjs/common";
import { NestFactory } from "@nestjs/core";
import { Client, type ClientOptions, type Hold, type JobContext } from "@quorate/client";
import { until } from "@quorate/testkit";
import { QuorateModule, Scheduled, Singleton } from "../../src/adapters/nestjs.ts";
import { startTestServer } from "./test-server.ts";

function decorate(type: { readonly prototype: object }, method: string, decorator: MethodDecorator): void {
  decorator(type.prototype, method, Object.getOwnPropertyDescriptor(type.prototype, method) ?? {});
}

function moduleOf(metadata: ModuleMetadata): new () => object {
  // oxlint-disable-next-line typescript/no-extraneous-class -- Nest identifies a module by its class
  class TestModule {}
  Module(metadata)(TestModule);
  return TestModule;
}

async function startApp(
  context: TestContext,
  metadata: ModuleMetadata,
  errors: string[] = [],
): Promise<INestApplicationContext> {
  const logger = { log() {}, warn() {}, error: (...parts: unknown[]) => errors.push(parts.join(" ")) };
  const app = await NestFactory.createApplicationContext(moduleOf(metadata), { logger, abortOnError: false });
  context.after(() => app.close());
  return app;
}

test("three applications run each slot once, and the singleton moves on shutdown", async (context) => {
  const { url } = await startTestServer(context);
  const slots: number[] = [];
  const holders = new Set<Client>();
  class Jobs {
    readonly client: Client;
    constructor(client: Client) {
      this.client = client;
    }
    report({ slot }: JobContext): void {
      slots.push(slot.getTime());
    }
    async consume({ signal }: Hold): Promise<void> {
      holders.add(this.client);
      await once(signal, "abort");
      holders.delete(this.client);
    }
  }
  Reflect.defineMetadata("design:paramtypes", [Client], Jobs);
  decorate(Jobs, "report", Scheduled("report", "* * * * * *"));
  // Only a handover can move it within the test's timeout.
  decorate(Jobs, "consume", Singleton("consumer", { ttlSeconds: 3_600 }));
  const apps = new Map<Client, INestApplicationContext>();
  for (let replica = 0; replica < 3; replica++) {
    const feature = moduleOf({ providers: [Jobs, { provide: "alias", useExisting: Jobs }] });
    const app = await startApp(context, { imports: [QuorateModule.forRoot({ endpoints: [url] }), feature] });
    apps.set(app.get(Client), app);
  }
  await until(() => slots.length >= 2);
  for (let replica = 0; replica < 3; replica++) {
    const holder = await until(() => [...holders][0]);
    assert.equal(holders.size, 1);
    await apps.get(holder)?.close();
    assert.equal(holders.has(holder), false);
    await assert.rejects(holder.get("key"), { code: "closed" });
  }
  assert.deepEqual(slots, [...new Set(slots)]);
});

test("Scheduled accepts an interval", async (context) => {
  const server = await startTestServer(context);
  const ran = Promise.withResolvers<void>();
  class Jobs {
    report(): void {
      ran.resolve();
    }
  }
  decorate(Jobs, "report", Scheduled("report", { everyMs: 1_000 }));
  await startApp(context, { imports: [QuorateModule.forRoot(await server.connect())], providers: [Jobs] });
  await ran.promise;
});

test("jobs end before their providers are destroyed, and the client closes last", async (context) => {
  const server = await startTestServer(context);
  const client = await server.connect();
  const events: string[] = [];
  class Database {
    onModuleDestroy(): void {
      events.push("database destroyed");
    }
    async beforeApplicationShutdown(): Promise<void> {
      events.push(`read ${(await client.get("state"))?.text()}`);
    }
  }
  class Consumer {
    async consume({ signal }: Hold): Promise<void> {
      events.push("started");
      await once(signal, "abort");
      await client.put("state", "saved");
      events.push("ended");
    }
    onModuleDestroy(): void {
      events.push("consumer destroyed");
    }
  }
  decorate(Consumer, "consume", Singleton("consumer"));
  const quorate = QuorateModule.forRootAsync({
    imports: [moduleOf({ providers: [{ provide: "given", useValue: { client } }], exports: ["given"] })],
    inject: ["given"],
    useFactory: async (given: { readonly client: Client }) => given.client,
  });
  const app = await startApp(context, {
    imports: [quorate, moduleOf({ providers: [Database] })],
    controllers: [Consumer],
  });
  await until(() => events.length > 0);
  await app.close();
  assert.deepEqual(events, ["started", "ended", "consumer destroyed", "database destroyed", "read saved"]);
});

test("jobs start when all providers have bootstrapped, and not at all with runJobs: false", async (context) => {
  const server = await startTestServer(context);
  const observer = await server.connect();
  const candidates = () => observer.count({ prefix: "/quorate/singleton/" });
  let seenAtBootstrap = 0;
  let starts = 0;
  class Database {
    async onApplicationBootstrap(): Promise<void> {
      // More round trips than a singleton needs to start.
      for (let count = 0; count < 10; count++) await observer.put("migration", `${count}`);
      seenAtBootstrap += await candidates();
    }
  }
  class Consumer {
    consume(): void {
      starts++;
    }
  }
  decorate(Consumer, "consume", Singleton("consumer"));
  for (const runJobs of [false, true]) {
    const imports = [
      QuorateModule.forRoot({ endpoints: [server.url] }, { runJobs }),
      moduleOf({ providers: [Consumer] }),
    ];
    await startApp(context, { imports, providers: [Database] });
  }
  await until(() => starts === 1);
  assert.deepEqual([seenAtBootstrap, await candidates()], [0, 1]);
});

test("a bootstrap hook that waits for jobs gets them, those of unrelated providers first", async (context) => {
  const client = await (await startTestServer(context)).connect();
  const ran: string[] = [];
  const [entered, migrated] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
  const first = Promise.withResolvers<void>();
  const provider = (name: string, ...injected: object[]): (new () => object) => {
    class Jobs {
      work(): void {
        ran.push(name);
        first.resolve();
        if (ran.length === 3) migrated.resolve();
      }
    }
    Reflect.defineMetadata("design:paramtypes", injected, Jobs);
    decorate(Jobs, "work", Singleton(name));
    return Jobs;
  };
  const waiting = provider("own");
  Reflect.set(waiting.prototype as object, "onApplicationBootstrap", () => {
    entered.resolve();
    return migrated.promise;
  });
  const providers = [waiting, provider("injecting", waiting), provider("unrelated")];
  context.mock.timers.enable({ apis: ["setTimeout"] });
  const starting = startApp(context, { imports: [QuorateModule.forRoot(client)], providers });
  await entered.promise;
  context.mock.timers.tick(10_000);
  await first.promise;
  assert.deepEqual([await client.count({ prefix: "/quorate/singleton/" }), ran], [1, ["unrelated"]]);
  context.mock.timers.tick(20_000);
  context.mock.timers.reset();
  await starting;
  assert.deepEqual(ran.toSorted(), ["injecting", "own", "unrelated"]);
});

test("jobs continue when the program calls a provider's hooks itself", async (context) => {
  const client = await (await startTestServer(context)).connect();
  const held = Promise.withResolvers<AbortSignal>();
  class Database {
    onApplicationBootstrap(failure?: Error): void {
      if (failure) throw failure;
    }
    onModuleDestroy(): string {
      return "disconnected";
    }
    async consume({ signal }: Hold): Promise<void> {
      held.resolve(signal);
      await once(signal, "abort");
    }
  }
  decorate(Database, "consume", Singleton("consumer"));
  const app = await startApp(context, { imports: [QuorateModule.forRoot(client)], providers: [Database] });
  const signal = await held.promise;
  assert.equal(app.get(Database).onModuleDestroy(), "disconnected");
  assert.throws(() => app.get(Database).onApplicationBootstrap(new Error("reload")), /reload/);
  assert.deepEqual([await client.count({ prefix: "/quorate/singleton/" }), signal.aborted], [1, false]);
});

test("an inherited job runs the subclass's method, and its error reaches Nest's logger", async (context) => {
  const { url } = await startTestServer(context);
  class Base {
    work(): void {}
  }
  decorate(Base, "work", Singleton("failing"));
  const useValue: unknown = Object.create(Base.prototype, {
    work: { value: () => Promise.reject(new Error("out of paper")) },
  });
  const errors: string[] = [];
  const imports = [QuorateModule.forRoot({ endpoints: [url] })];
  await startApp(context, { imports, providers: [{ provide: Base, useValue }] }, errors);
  assert.match(await until(() => errors[0]), /out of paper.*singleton "failing"/s);
});

test("wrong declarations fail the start with a remedy", async (context) => {
  const server = await startTestServer(context);
  const provider = (decorator: MethodDecorator, scope = Scope.DEFAULT): (new () => object) => {
    class Jobs {
      work(): void {}
    }
    Injectable({ scope })(Jobs);
    decorate(Jobs, "work", decorator);
    return Jobs;
  };
  const client = await server.connect();
  for (const [providers, message] of [
    [[provider(Singleton("a")), provider(Scheduled("b", "every day"))], /not a cron expression/],
    [[provider(Singleton("a")), provider(Singleton("a"))], /is on both Jobs.work and Jobs.work/],
    [[provider(Singleton("a"), Scope.REQUEST)], /default scope/],
    [[provider(Singleton("a"), Scope.TRANSIENT)], /default scope/],
  ] as const)
    await assert.rejects(
      startApp(context, { imports: [QuorateModule.forRoot(client)], providers: [...providers] }),
      message,
    );
  const joinOptions = { peers: "app.internal" } as unknown as ClientOptions;
  await assert.rejects(
    startApp(context, { imports: [QuorateModule.forRoot(joinOptions)] }),
    /join\(options\)/,
  );
  assert.throws(() => Singleton("a")(Date, "now", { value: Date.now }), /instance method/);
  assert.throws(() => Scheduled("", "* * * * *"), /the name of a schedule/);
});
