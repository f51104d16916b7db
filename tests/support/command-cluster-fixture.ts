/** Clusters in this process for tests of commands, and the program's command tree. */

import assert from "node:assert/strict";
import type { Server } from "@quorate/daemon";
import { untilCurrent } from "@quorate/daemon";
import type { ServerSettings } from "@quorate/server";
import { until } from "@quorate/testkit";
import { clusterSettings, startTestServer } from "@quorate/testkit/fixtures/server/server-fixture";
import type { Command } from "commander";
import { makeWholeProgram } from "../../packages/cli/src/whole-program.ts";
import {
  type CommandResult,
  type RunningCommand,
  type RunOptions,
  startCommand,
} from "./run-client-command.ts";

/** Every command that can be run, as it is typed: `put`, `member add`. */
export function commandNames(parent: Command = makeWholeProgram()): readonly string[] {
  return parent.commands.flatMap((command) =>
    command.commands.length === 0
      ? [command.name()]
      : [
          // The lab is both a command and a group.
          ...(command.name() === "lab" ? ["lab"] : []),
          ...commandNames(command).map((name) => `${command.name()} ${name}`),
        ],
  );
}

/** A space-separated command line, or an array of arguments. */
export type Line = string | readonly string[];

/** Runs commands against some endpoints. */
export class Shell {
  readonly endpoints: string;
  private readonly env: Readonly<Record<string, string>>;

  constructor(endpoints: string, env: Readonly<Record<string, string>> = {}) {
    this.endpoints = endpoints;
    this.env = { QUORATE_ENDPOINTS: endpoints, ...env };
  }

  /** The same shell, authenticated as `name:password`. */
  as(user: string): Shell {
    return new Shell(this.endpoints, { ...this.env, QUORATE_USER: user });
  }

  start(line: Line, options: RunOptions = {}): RunningCommand {
    return startCommand(typeof line === "string" ? line.split(" ") : line, { env: this.env, ...options });
  }

  run(line: Line, options: RunOptions = {}): Promise<CommandResult> {
    return this.start(line, options).result;
  }

  /** Asserts that the command succeeds; resolves with its standard output. */
  async ok(line: Line, options: RunOptions = {}): Promise<string> {
    const { code, stdout, stderr } = await this.run(line, options);
    assert.equal(code, 0, `${String(line)}: ${stdout}${stderr}`);
    return stdout;
  }

  /** Asserts that the command fails, with this on standard error and without a stack trace. */
  async fails(line: Line, message: RegExp, options: RunOptions = {}): Promise<CommandResult> {
    const result = await this.run(line, options);
    assert.notEqual(result.code, 0, `${String(line)}: ${result.stdout}${result.stderr}`);
    assert.match(result.stderr, message, `${String(line)}: ${result.stderr}`);
    assert.doesNotMatch(result.stderr, /\n {4}at /);
    return result;
  }

  /** Repeats a command until its exit code and its output, both streams joined, are as expected. */
  eventually(line: Line, expected: RegExp, code = 0): Promise<CommandResult> {
    let last = "";
    const attempt = async (): Promise<CommandResult | null> => {
      const result = await this.run(line);
      last = `${result.code}: ${result.stdout}${result.stderr}`;
      return result.code === code && expected.test(result.stdout + result.stderr) ? result : null;
    };
    return until(attempt, () => `${String(line)} to print ${expected}\n${last}`);
  }
}

/** A running member. */
export type TestMember = {
  readonly name: string;
  /** In hex. */
  readonly id: string;
  readonly peerUrl: string;
  readonly server: Server;
  readonly settings: ServerSettings;
  /** For this member's endpoint alone. */
  readonly shell: Shell;
};

/** A cluster, which stops with the test process. */
export type TestCluster<Names extends readonly string[]> = {
  readonly members: { readonly [At in keyof Names]: TestMember };
  /** For all endpoints. */
  readonly shell: Shell;
};

/** Starts a cluster, and resolves when every member serves and has published its URLs. */
export async function startCluster<const Names extends readonly string[]>(
  names: Names,
  changes: Partial<ServerSettings> = {},
): Promise<TestCluster<Names>> {
  // Prevents spurious elections on a busy machine.
  const timing = names.length > 1 ? { heartbeatMs: 100, electionMinMs: 1000, electionMaxMs: 1500 } : {};
  const all = await clusterSettings(names, { ...timing, ...changes });
  const members = await Promise.all(
    all.map(async (settings): Promise<TestMember> => {
      const server = await startTestServer(settings);
      await untilCurrent(server.storeMember, AbortSignal.timeout(30_000));
      const id = server.storeMember.member.id.toString(16);
      const peerUrl = settings.advertisePeerUrls.join();
      return { name: settings.name, id, peerUrl, server, settings, shell: new Shell(server.urls.join()) };
    }),
  );
  const published = new RegExp(`^(?:.*, https?:.*, http:.*\\n){${names.length}}$`);
  for (const { shell } of members) await shell.eventually("member list", published);
  const shell = new Shell(members.map((member) => member.shell.endpoints).join());
  return { members: members as TestCluster<Names>["members"], shell };
}
