/** `cluster.machine`: who gets the retry of a task when the replicas' clocks differ. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { defineMachine } from "@quorate/client";
import { withClients } from "./scripted-clients.ts";

test("shared machine: a broken replica whose clock is ahead does not keep the retries", () =>
  withClients(async ({ start, sleep }) => {
    const runs: string[] = [];
    const open = (name: string, skewMs: number) => {
      const run = (kind: string): void => {
        runs.push(`${name} ${kind}`);
        // An outage first makes the delays longer than the clocks' difference.
        assert.ok(name === "healthy" && runs.length >= 8);
      };
      const code = defineMachine({
        initial: {},
        commands: {
          send: (_, __: undefined, { emit }) => emit("mail", ""),
          set: (_, __: undefined, { setTimer }) =>
            setTimer("t", { afterMs: 0, command: "ring", input: "timer" }),
          ring: (_, kind: string) => run(kind),
        },
      });
      const replica = start(name);
      replica.skewMs = skewMs;
      return replica.client.machine("post", code, { effects: { mail: () => run("mail") }, onError() {} });
    };
    await open("healthy", 0);
    const broken = await open("broken", 20_000);
    for (const [command, kind] of [
      ["send", "mail"],
      ["set", "timer"],
    ] as const) {
      await broken.propose(command);
      await sleep(300_000);
      assert.deepEqual(
        runs.splice(0),
        Array.from({ length: 4 }, () => [`broken ${kind}`, `healthy ${kind}`]).flat(),
      );
    }
  }));
