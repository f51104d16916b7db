/**
 * The examples of Fastify and gRPC find each other.
 */

import assert from "node:assert/strict";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { Subprocess, scratch } from "@quorate/testkit";
import { startMembers, urlsOf } from "@quorate/testkit/fixtures/discovery";

test("Fastify and gRPC services call each other by name, and shut down gracefully", async (context) => {
  const endpoints = urlsOf(await startMembers(1));
  const greeter = await start(context, "greeter.ts", endpoints);
  const web = await start(context, "web.ts", endpoints);
  const url = /http:\S+/.exec(web.line)?.[0] ?? "";
  const response = await fetch(url);
  assert.deepEqual(
    [response.status, await response.text()],
    [200, "Hello Ada, with enough members present."],
  );
  for (const { child } of [web, greeter])
    assert.deepEqual(await child.stop("SIGTERM"), { code: 0, signal: null });
});

/** Starts an example; resolves with its first line. */
async function start(context: TestContext, name: string, endpoints: readonly string[]) {
  const program = join(import.meta.dirname, "../../../examples/services", name);
  const child = new Subprocess([process.execPath, program, ...endpoints], {
    test: context,
    stdio: ["ignore", "pipe", "inherit"],
    // No list of this test in the home of whoever runs it.
    env: { ...process.env, CACHE_DIRECTORY: scratch() },
  });
  return { child, line: await child.line("") };
}
