/**
 * `quorate registry register --role … -- COMMAND`: no process of the command outlives the role. The same for `quorate lock`.
 */

import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { once } from "node:events";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { before, describe, test } from "node:test";
import { Subprocess, scratch, until } from "@quorate/testkit";
import { Proxy } from "@quorate/testkit/fixtures/client/proxy";
import { singleSettings, startTestServer } from "@quorate/testkit/fixtures/server/server-fixture";
import { runCommand, startCommand } from "../support/run-client-command.ts";

/** Ignores SIGTERM, as do its child and its child in another process group. Prints the three process IDs. */
const stubborn = ["bash", "-c", 'trap "" TERM; sleep 300 & a=$!; set -m; sleep 300 & echo $$ $a $!; wait'];

/** Returns the IDs in the line whose processes are still running. */
function running(line: string): readonly string[] {
  const { stdout } = spawnSync("ps", ["-o", "stat=,pid=", "-p", line.trim().replaceAll(" ", ",")], {
    encoding: "utf8",
  });
  return stdout.split("\n").filter((row) => /^\s*[^Z\s]/.test(row));
}

const lacksTools = spawnSync("bash", ["-c", "ps -p $$"]).status === 0 ? false : "no bash or ps in the path";
const lacksScript =
  spawnSync("script", ["--version"]).status === 0 ? false : "no script of util-linux in the path";
const main = join(import.meta.dirname, "../../packages/cli/src/main.ts");

describe("a supervised command", { skip: lacksTools, timeout: 180_000 }, () => {
  let endpoint = "";
  before(async () => {
    [endpoint = ""] = (await startTestServer(await singleSettings())).urls;
    await runCommand(["registry", "namespace", "core", "--mode", "cp", "--endpoints", endpoint]);
  });
  const primary = (service: string, id: string, at = endpoint, ttl = "2s"): string[] =>
    `registry register ${service} -n core --id ${service}-${id} --address 127.0.0.1 --role primary --checks ttl=${ttl} --endpoints ${at}`.split(
      " ",
    );
  const takeRole = (service: string): Promise<boolean> =>
    until(async () => (await runCommand(primary(service, "next"))).code === 0);

  describe("with a role", { concurrency: true }, () => {
    test("is stopped before another instance gets the role, when its connection goes silent", async (context) => {
      const proxy = new Proxy(endpoint);
      await proxy.start();
      context.after(() => proxy.stop());
      const first = startCommand([...primary("silent", "first", proxy.url, "3s"), "--", ...stubborn]);
      let pids = "";
      await first.printed((text) => (pids = text).endsWith("\n"));
      assert.equal(running(pids).length, 3);
      proxy.isSilent = true;
      await takeRole("silent");
      assert.deepEqual(running(pids), []);
      proxy.isSilent = false;
      await proxy.stop();
      await proxy.start();
      const { code, stderr } = await first.result;
      assert.equal(code, 1);
      assert.match(
        stderr,
        /Error: silent-first lost its registration, and another instance may be primary now\n$/,
      );
    });

    test("leaves no process behind when it exits", async () => {
      const script = "sleep 300 & echo $!; exit 7";
      const { stdout, code } = await runCommand([
        ...primary("exits", "first", endpoint, "1m"),
        "--",
        "sh",
        "-c",
        script,
      ]);
      assert.deepEqual([code, running(stdout)], [7, []]);
      assert.equal((await runCommand(primary("exits", "next"))).code, 0);
    });

    for (const signal of ["SIGKILL", "SIGSTOP"] as const) {
      test(`is stopped when quorate itself gets ${signal}`, async (context) => {
        const service = signal.toLowerCase();
        // As on a busy machine, listing the processes takes longer than the command's grace period.
        const slowTools = scratch(context);
        const slowPs = '#!/bin/sh\nsleep 0.5\nPATH=$(echo "$PATH" | cut -d: -f2-) exec ps "$@"\n';
        await writeFile(join(slowTools, "ps"), slowPs, { mode: 0o755 });
        const child = new Subprocess(
          [process.execPath, main, ...primary(service, "first"), "--", ...stubborn],
          {
            env: { ...process.env, PATH: `${slowTools}:${process.env["PATH"]}` },
            stdio: ["ignore", "pipe", "ignore"],
            test: context,
          },
        );
        const pids = await child.line("");
        // It has registered the command with the watchdog once it waits for events again.
        await until(() => /^[SI]/.test(running(`${child.pid}`).join().trim()));
        child.signal(signal);
        await takeRole(service);
        // The watchdog may still be starting on a busy machine.
        await until(() => running(pids).length === 0);
      });
    }
  });

  describe("under a lock", { concurrency: 3 }, () => {
    const lock = (name: string, at = endpoint): string[] => ["lock", name, "--ttl", "4", "--endpoints", at];
    /** Returns the processes that are still running when the next holder gets the lock. */
    const runningAtHandover = async (name: string, pids: string): Promise<readonly string[]> => {
      const next = startCommand(lock(name));
      await next.printed((text) => text.endsWith("\n"));
      const left = running(pids);
      next.interrupt();
      await next.result;
      return left;
    };

    test("is stopped before the next holder starts, when its connection goes silent", async (context) => {
      const proxy = new Proxy(endpoint);
      await proxy.start();
      context.after(() => proxy.stop());
      const first = startCommand([...lock("silent", proxy.url), "--", ...stubborn]);
      let pids = "";
      await first.printed((text) => (pids = text).endsWith("\n"));
      proxy.isSilent = true;
      assert.deepEqual(await runningAtHandover("silent", pids), []);
      const { code, stderr } = await first.result;
      assert.equal(code, 1);
      assert.match(stderr, /session expired: the lock is lost/);
    });

    for (const signal of ["SIGKILL", "SIGSTOP"] as const) {
      for (const hasTerminal of [false, true]) {
        const title = `is stopped when quorate itself gets ${signal}, ${hasTerminal ? "and can use its" : "without a"} terminal`;
        test(title, { skip: hasTerminal && lacksScript }, async (context) => {
          const name = `${signal}-${hasTerminal}`;
          // On Linux, the second process has lost its parent.
          const start = process.platform === "linux" ? "p=$(sleep 100 >&- & echo $!);" : "sleep 100 & p=$!;";
          const script = `trap "" TERM HUP; ${start} echo $PPID $$ $p ${hasTerminal ? ">/dev/tty" : ""}; exec sleep 100`;
          const words = [process.execPath, main, ...lock(name), "--", "sh", "-c", script];
          const line = `${words.map((word) => `'${word}'`).join(" ")}; read -r _`;
          const child = hasTerminal
            ? new Subprocess(["script", "-qc", line, "/dev/null"], {
                env: { ...process.env, SHELL: "/bin/sh" },
                test: context,
              })
            : new Subprocess(["sh", "-c", line], { detached: true, test: context });
          const printed = await until(() => child.stdout[0]);
          const [, holder = "", pids = ""] = /^(\d+) (\d+ \d+)/.exec(printed) ?? assert.fail(printed);
          await until(() => /^[SI]/.test(running(holder).join().trim()));
          process.kill(Number(holder), signal);
          try {
            await runningAtHandover(name, pids);
            await until(() => running(pids).length === 0);
          } finally {
            if (signal === "SIGSTOP") process.kill(Number(holder), "SIGKILL");
          }
        });
      }
    }

    for (const status of [0, 7]) {
      test(`${status === 0 ? "may leave a" : "leaves no"} process behind when it exits with ${status}`, {
        skip: process.platform !== "linux" && "only Linux shows the environment of a process",
      }, async () => {
        const script = `sleep 100 >&- 2>&- & echo $!; exit ${status}`;
        const child = new Subprocess(
          [process.execPath, main, ...lock(`exit-${status}`), "--", "sh", "-c", script],
          {
            detached: true,
          },
        );
        const exited = once(child.child, "exit");
        const pid = await until(() => child.stdout[0]);
        await exited;
        assert.equal(running(pid).length, status === 0 ? 1 : 0);
        if (status === 0) process.kill(Number(pid));
      });
    }
  });

  // Separate from the tests above, whose short TTLs suffer from a busy event loop.
  for (const kind of ["role", "lock"])
    test(`keeps its ${kind} after a signal for as long as it runs, beyond the TTL`, async () => {
      const words = (id: string): string[] =>
        kind === "role"
          ? primary("slow", id, endpoint, "3s")
          : ["lock", "slow", "--ttl", "3", "--endpoints", endpoint];
      const script = "trap 'sleep 6; exit 0' TERM; echo $$; while :; do sleep 0.1; done";
      const first = startCommand([...words("first"), "--", "sh", "-c", script]);
      let pid = "";
      await first.printed((text) => (pid = text).endsWith("\n"));
      first.interrupt();
      if (kind === "role") await takeRole("slow");
      else await runCommand([...words("next"), "--", "true"]);
      assert.deepEqual(running(pid), []);
      assert.equal((await first.result).code, 0);
    });

  describe("with a long TTL", { concurrency: true }, () => {
    test("starts only after another with the same ID has stopped", async () => {
      const words = [
        ...primary("twins", "same", endpoint, "1m"),
        "--",
        "sh",
        "-c",
        "echo $$; exec sleep 300",
      ];
      const first = startCommand(words);
      let pid = "";
      await first.printed((text) => (pid = text).endsWith("\n"));
      const second = startCommand(words);
      const started = second.printed((text) => text.endsWith("\n")).then(() => running(pid));
      await second.reported((text) => text.endsWith("\n"));
      first.interrupt();
      assert.deepEqual(await started, []);
      assert.equal((await first.result).code, 0);
      second.interrupt();
      assert.equal((await second.result).code, 0);
    });

    for (const event of ["lost", "interrupted"]) {
      test(`leaves no process behind when its lock is ${event}`, async () => {
        const command = event === "lost" ? stubborn : ["sh", "-c", "sleep 300 >&- 2>&- & echo $$ $!; wait"];
        const holder = startCommand([
          "lock",
          event,
          "--ttl",
          "60",
          "--endpoints",
          endpoint,
          "--",
          ...command,
        ]);
        let pids = "";
        await holder.printed((text) => (pids = text).endsWith("\n"));
        if (event === "lost") await runCommand(["del", "lost/", "--prefix", "--endpoints", endpoint]);
        else holder.interrupt();
        await until(() => running(pids).length === 0);
        assert.match((await holder.result).stderr, new RegExp(event));
      });
    }
  });
});
