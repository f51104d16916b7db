/**
 * The thread that passwords are hashed on.
 */

import assert from "node:assert/strict";
import { channel } from "node:diagnostics_channel";
import { readdirSync } from "node:fs";
import { getPriority } from "node:os";
import { after, describe, it } from "node:test";
import { authService, kvService } from "@quorate/etcd-api";
import { TestClient } from "@quorate/testkit/fixtures/rpc/grpc-client";
import { singleSettings, startTestServer } from "@quorate/testkit/fixtures/server/server-fixture";
import { runPasswordJob } from "../src/auth/password-job.ts";
import { passwordJobsMax, WorkerThread } from "../src/auth/password-thread.ts";

const cost = 4;

describe("passwords", () => {
  const thread = new WorkerThread(cost);
  after(() => thread.close());

  it("are hashed with the requested cost and a fresh salt", async () => {
    const job = { kind: "hash", password: "pw", cost } as const;
    const [one, other] = await Promise.all([thread.run(job), thread.run(job)]);
    assert.match(String(one), /^\$2b\$04\$.{53}$/);
    assert.notEqual(one, other);
  });

  it("are hashed at the member's priority, so that other processes cannot starve logins", {
    skip: process.platform !== "linux" && "only Linux has a priority for each thread",
  }, async () => {
    await thread.run({ kind: "hash", password: "pw", cost });
    for (const id of readdirSync("/proc/self/task")) assert.equal(getPriority(Number(id)), getPriority());
  });

  it("are verified against hashes, including etcd's", async () => {
    const hash = String(await thread.run({ kind: "hash", password: "größe", cost }));
    for (const [password, stored, isRight] of [
      ["größe", hash, true],
      ["große", hash, false],
      ["", hash, false],
      ["größe", null, false],
      // Made by another implementation, with its prefix.
      ["U*U", "$2a$05$CCCCCCCCCCCCCCCCCCCCC.E5YPO9kmyuRGyh0XouQYb4YMJKvyOeW", true],
      ["U*V", "$2a$05$CCCCCCCCCCCCCCCCCCCCC.E5YPO9kmyuRGyh0XouQYb4YMJKvyOeW", false],
    ] as const)
      assert.equal(await thread.run({ kind: "verify", password, hash: stored, cost }), isRight, password);
  });

  it("of 73 bytes never match, although bcrypt ignores the last byte", () => {
    const hash = String(runPasswordJob({ kind: "hash", password: "x".repeat(72), cost }));
    const verify = (password: string) => runPasswordJob({ kind: "verify", password, hash, cost });
    assert.deepEqual([verify("x".repeat(72)), verify("x".repeat(73))], [true, false]);
  });

  it("are rejected immediately when the queue is full", async () => {
    const job = { kind: "verify", password: "x", hash: null, cost } as const;
    const asked = Array.from({ length: passwordJobsMax + 1 }, () => thread.run(job).catch(String));
    const told = await Promise.all(asked);
    assert.equal(told.filter((each) => each === false).length, passwordJobsMax);
    assert.match(String(told.at(-1)), /too many requests/);
  });

  it("that cannot be hashed fail without affecting others", async () => {
    const broken = { kind: "verify", password: 1 as unknown as string, hash: "$2b$04$x", cost } as const;
    await assert.rejects(thread.run(broken));
    assert.equal(await thread.run({ kind: "verify", password: "x", hash: null, cost }), false);
  });

  it("are rejected once the thread is closed, including queued ones", async () => {
    const another = new WorkerThread(cost);
    const job = { kind: "verify", password: "x", hash: null, cost } as const;
    const waiting = another.run(job).catch(String);
    another.close();
    assert.match(String(await waiting), /server stopped/);
    await assert.rejects(another.run(job), { message: "etcdserver: server stopped" });
  });

  it("get a hashing thread with the first user, or at startup if users exist", async (context) => {
    let threads = 0;
    const threadsMade = channel("worker_threads");
    const count = (): void => void threads++;
    threadsMade.subscribe(count);
    context.after(() => threadsMade.unsubscribe(count));
    const settings = await singleSettings();
    const first = await startTestServer(settings);
    const client = new TestClient(first.urls[0] ?? "");
    assert.equal((await client.call(kvService.methods.put, { key: Buffer.from("a") })).code, 0);
    assert.equal(threads, 0);
    const options = { noPassword: true };
    assert.equal((await client.call(authService.methods.userAdd, { name: "u", options })).code, 0);
    client.close();
    await first.stop();
    assert.equal(threads, 1);
    await startTestServer(settings);
    assert.equal(threads, 2);
  });
});
