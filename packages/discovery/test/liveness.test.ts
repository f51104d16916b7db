/**
 * A program that has nothing open but the registry: it stays alive for every call that it awaits, and exits when it has closed.
 */

import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { test } from "node:test";
import { promisify } from "node:util";
import { freePort } from "@quorate/testkit";
import { startMembers, urlsOf } from "@quorate/testkit/fixtures/discovery";

const program = `
const [library, up, down] = process.argv.slice(1);
const { openRegistry } = await import(library);
const web = { service: "web", address: "127.0.0.1", port: 0, ttlMs: 3_600_000 };
const code = (call) => call.then(() => "ok", (error) => error.code);

const unreachable = openRegistry({ endpoints: [down], cacheDir: null });
console.log(await code(unreachable.service("web").ready(100)));
const pending = code(unreachable.register(web));
await unreachable.close();
await pending;
console.log(await code(unreachable.register({ ...web, inBackground: true })));
console.log(await code(unreachable.service("other").ready()));

const registry = openRegistry({ endpoints: [up], cacheDir: null });
const registration = await registry.register(web);
await registration.update({ tags: ["v2"] });
await registry.service("web").ready();
const finish = () => new Promise(() => {});
console.log((await registry.leave({ finish, finishMs: 50 })).isFinished);
`;

test("a process runs until its calls end, and exits after closing", {
  timeout: 60_000,
}, async () => {
  const [up = ""] = urlsOf(await startMembers(1));
  const args = [import.meta.resolve("../src/index.ts"), up, `http://127.0.0.1:${await freePort()}`];
  const run = promisify(execFile)(process.execPath, ["--input-type=module", "-e", program, ...args], {
    timeout: 50_000,
  });
  assert.deepEqual((await run).stdout.trim().split("\n"), ["unavailable", "closed", "closed", "false"]);
});
