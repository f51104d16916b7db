/** The logs of `startMember` and `join`. */

import assert from "node:assert/strict";
import { join } from "node:path";
import { test } from "node:test";
import { defineMachine, startMember } from "@quorate/quorate";
import { freePorts, Subprocess, scratch, until } from "@quorate/testkit";
import { library } from "@quorate/testkit/fixtures/processes";

const machine = defineMachine({ initial: {}, commands: {} });

test("a start that waits says so on standard error, or in the given log", async (context) => {
  const [one, other] = await freePorts(2);
  const peers = { a: `127.0.0.1:${one}`, b: `127.0.0.1:${other}` };
  const directory = scratch(context);
  const stderr = context.mock.method(process.stderr, "write", () => true);
  const printed = (): string => stderr.mock.calls.map(({ arguments: [text] }) => String(text)).join("");
  const stop = new AbortController();
  const settingsOf = (name: string) => {
    const secret = `a secret that only ${name} knows`;
    return { name, peers, secret, dataDir: join(directory, name), machine, signal: stop.signal };
  };
  const events = new Set<unknown>();
  const log = {
    write(_level: string, _message: string, fields?: Readonly<Record<string, unknown>>) {
      events.add(fields?.["event"]);
      throw new Error("a broken logger");
    },
  };
  const starts = Promise.allSettled([startMember(settingsOf("a")), startMember({ ...settingsOf("b"), log })]);
  try {
    await until(() => events.has("bootstrap-waiting") && printed().includes(`no response from ${peers.b}`));
  } finally {
    stop.abort();
    await starts;
  }
  assert.match(printed(), /cannot connect to b.*secret/);
  assert.doesNotMatch(printed(), new RegExp(`no response from ${peers.a}|quorate init|knows`));
  await assert.rejects(startMember({ ...settingsOf("a"), log: "file" as never }), /log must be console/);
});

test("join writes a job's error to the given log once, and emits no process warning", async (context) => {
  const program = `const { join } = await import(${JSON.stringify(library)});
    const write = (level, message, { event }) => event === "job-failed" && (console.log(level, message), cluster.close());
    const cluster = await join({ log: { write } });
    cluster.schedule("report", new Date(Date.now() + 1000), () => Promise.reject(new Error("no paper")));`;
  const app = new Subprocess([process.execPath, "--input-type=module", "--eval", program], { test: context });
  assert.equal((await app.ended).code, 0, app.output);
  assert.match(app.output.trim(), /^error .*report.*no paper$/);
});
