/**
 * Runs each `sh` block of the examples' READMEs in order, and compares its output with the `text` block after it.
 * Ports and directories are replaced to avoid conflicts.
 */

import assert from "node:assert/strict";
import { type ChildProcess, spawnSync } from "node:child_process";
import { readFileSync, rmSync } from "node:fs";
import { delimiter, join, resolve } from "node:path";
import { type TestContext, test } from "node:test";
import { freePort, Subprocess, scratch, until } from "@quorate/testkit";
import { type RealStatus } from "./counter-cluster.ts";

const root = resolve(import.meta.dirname, "../..");
/** Programs that run until they are stopped. */
const servers = /npm run example:counter|cluster\.ts|main\.ts/;
/** A request that had no effect because the leader changed, as it may on a busy machine. A reader repeats it. */
const isRefusal = /"code":"(?:superseded|no-leader|no-quorum|transferring)","definite":true/;

type Step = { readonly command: string; readonly output: string | null };

/** The commands of a README, with what they should print. */
function stepsOf(readme: string): readonly Step[] {
  const text = readFileSync(join(root, readme), "utf8");
  return [...text.matchAll(/^```sh\n(.*?)\n```(?:\n```text\n(.*?)\n```)?$/gms)].map(
    ([, command = "", output]) => ({
      command,
      output: output ?? null,
    }),
  );
}

/** Runs the steps of a README. */
class Reader {
  private readonly directory = scratch();
  private readonly portOf = new Map<string, number>();
  private running: { readonly child: ChildProcess; readonly command: string }[] = [];
  private readonly printed: string[] = [];
  /** The HTTP ports, as the README has them, of the servers that must respond. */
  private expected: string[] = [];

  async read(readme: string): Promise<void> {
    const steps = stepsOf(readme);
    assert.ok(steps.length > 1, `no commands found in ${readme}`);
    for (const step of steps) {
      if (servers.test(step.command)) await this.serve(step.command);
      else if (step.command === "kill -9 PID") await this.killLeader();
      else await this.run(step);
    }
  }

  // --- servers

  private async serve(command: string): Promise<void> {
    const isCluster = !command.includes("main.ts");
    // The README uses the program's default ports, so pass them explicitly to have them translated.
    const first = command.includes("scheduler") ? 11 : 1;
    const numbers = [first, first + 1, first + 2].map((number) => String(number).padStart(2, "0"));
    const http = isCluster
      ? numbers.map((number) => `80${number}`)
      : [/--http (\d+)/.exec(command)?.[1] ?? ""];
    if (isCluster || http.some((port) => this.expected.includes(port))) await this.stopAll();
    const data = command.includes("--data") ? "" : ` --data ./quorate-data/${this.portOf.size}`;
    const ports = ` --http ${http.join(",")} --peer ${numbers.map((number) => `70${number}`).join(",")}`;
    const dashes = command.startsWith("npm run example:counter") && !command.includes(" -- ") ? " --" : "";
    const full = isCluster ? `${command}${dashes}${ports}${data}` : command;
    this.running.push({ child: this.spawn(await this.translate(full)), command });
    this.expected.push(...http);
    // A joining member responds before it has a leader.
    const isReady = (status: RealStatus | null): boolean =>
      status !== null && (command.includes("--join") || status.lead !== 0);
    await this.untilStatuses(`${command} to be ready`, (all) => all.every(isReady));
  }

  private spawn(command: string): ChildProcess {
    // A process group, so that the children of npm and npx are stopped too.
    const onLine = (line: string) => this.printed.push(`${line}\n`);
    return new Subprocess(["bash", "-c", command], { cwd: root, env: environment(), detached: true, onLine })
      .child;
  }

  private async statuses(): Promise<readonly (RealStatus | null)[]> {
    return Promise.all(
      this.expected.map(async (written) => {
        try {
          const url = `http://127.0.0.1:${await this.port(written)}/status`;
          return (await (await fetch(url, { signal: AbortSignal.timeout(2_000) })).json()) as RealStatus;
        } catch {
          return null;
        }
      }),
    );
  }

  private untilStatuses(
    what: string,
    isSo: (statuses: readonly (RealStatus | null)[]) => boolean,
  ): Promise<readonly (RealStatus | null)[]> {
    return until(
      async () => {
        const statuses = await this.statuses();
        return isSo(statuses) ? statuses : null;
      },
      () => `${what}\n${this.printed.join("")}`,
    );
  }

  // --- steps

  /** Follows the README: kills the leader, waits for a new one, and types `r` to restart the old one. */
  private async killLeader(): Promise<void> {
    const statuses = await this.untilStatuses("a leader", (all) => all.some((one) => one?.role === "leader"));
    const position = statuses.findIndex((one) => one?.role === "leader");
    const old = statuses[position] as RealStatus;
    // The PID comes from the member's status, so this test started the process.
    process.kill(old.pid, "SIGKILL");
    await this.untilStatuses("another leader", (all) =>
      all.some((one) => one !== null && one.role === "leader" && one.term > old.term),
    );
    this.portOf.set("PORT", await this.port(this.expected[(position + 1) % 3] ?? ""));
    await until(
      async () => (this.printed.join("").includes("was killed by SIGKILL") ? true : null),
      () => `the command that starts it again\n${this.printed.join("")}`,
    );
    this.running.at(-1)?.child.stdin?.write("r\n");
    await this.untilStatuses("all three again", (all) => all.every((one) => one !== null && one.lead !== 0));
  }

  private async run({ command, output }: Step): Promise<void> {
    const suffix = command.includes("single.ts")
      ? ` ${this.directory}/single 127.0.0.1:${await freePort()}`
      : "";
    const translated = `${await this.translate(command)}${suffix}`;
    const { status, stdout, stderr } = await until(
      async () => {
        const options = { cwd: root, env: environment(), encoding: "utf8", timeout: 60_000 } as const;
        const result = spawnSync("bash", ["-c", translated], options);
        return isRefusal.test(result.stdout) ? null : result;
      },
      () => `a response to ${command} other than a refusal\n${this.printed.join("")}`,
    );
    const seen = `${command}\n${stdout}${stderr}\n${this.printed.join("")}`;
    assert.equal(status, 0, seen);
    assert.doesNotMatch(stdout, /"error"/, seen);
    if (output !== null) assert.equal(stdout.trim(), output, seen);
  }

  /** Replaces the README's ports and directories with those of this run. */
  private async translate(command: string): Promise<string> {
    let translated = command.replaceAll("./quorate-data", this.directory);
    for (const [written] of command.matchAll(/\b[78]0\d\d\b|\bPORT\b/g))
      translated = translated.replaceAll(written, String(await this.port(written)));
    return translated;
  }

  private async port(written: string): Promise<number> {
    const known = this.portOf.get(written);
    if (known !== undefined) return known;
    const port = await freePort();
    this.portOf.set(written, port);
    return port;
  }

  // --- the end

  private async stopAll(): Promise<void> {
    const { running } = this;
    this.running = [];
    this.expected = [];
    await Promise.all(running.map(({ child, command }) => stop(child, command, () => this.printed.join(""))));
  }

  async close(): Promise<void> {
    await this.stopAll();
    rmSync(this.directory, { recursive: true, force: true });
  }
}

/** Ctrl-C, as a terminal sends it: to the whole group. */
async function stop(child: ChildProcess, command: string, explain: () => string): Promise<void> {
  const group = -(child.pid ?? 0);
  const isThere = (): boolean => {
    try {
      return process.kill(group, 0);
    } catch {
      return false;
    }
  };
  if (isThere()) process.kill(group, "SIGINT");
  try {
    await until(
      () => !isThere(),
      () => `the exit of ${command}\n${explain()}`,
    );
  } finally {
    if (isThere()) process.kill(group, "SIGKILL");
  }
}

/** `npx` and `npm` of this machine, the Node that runs this test. */
function environment(): NodeJS.ProcessEnv {
  return {
    ...process.env,
    PATH: `${join(root, "node_modules/.bin")}${delimiter}${process.env["PATH"] ?? ""}`,
  };
}

async function readAll(t: TestContext, readme: string): Promise<void> {
  for (const tool of ["bash", "curl", "npm"]) {
    if (spawnSync(tool, ["--version"]).error !== undefined) {
      t.skip(`${tool} is not installed`);
      return;
    }
  }
  const reader = new Reader();
  t.after(() => reader.close());
  await reader.read(readme);
}

for (const readme of ["examples/counter/README.md", "examples/scheduler/README.md"])
  test(`the commands in ${readme} print the documented output`, (t) => readAll(t, readme));
