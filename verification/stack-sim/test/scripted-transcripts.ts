/** Runs transcripts on scripted clients. A transcript alternates commands, `----`, and what happens during them. */

import assert from "node:assert/strict";
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { ClientError } from "@quorate/client";
import { type CommandLine, parseCommandLine, parseScript, rewriteScript } from "@quorate/testkit/transcript";
import { type Scene, withClients } from "./scripted-clients.ts";

/** The values of a command's `key=value` arguments. */
export type Values = Readonly<Record<string, string>>;

/** One line. `words` are its arguments without a value. */
export type Command = {
  readonly command: string;
  readonly words: readonly string[];
  readonly values: Values;
};

/** The commands of one transcript. */
export type Commands = {
  run(command: Command): Promise<void>;
  /** Returns a line for each event since the last call. */
  takeOutput(): string[];
};

/** Declares a test for each file in the folder `SUBJECT-transcripts`. `until 1:00.25` waits until that time after the start. */
export function testTranscripts(subject: string, start: (scene: Scene) => Commands): void {
  const folder = join(import.meta.dirname, `${subject}-transcripts`);
  for (const file of readdirSync(folder))
    test(`${subject} transcript: ${file}`, async () => {
      const path = join(folder, file);
      const expected = readFileSync(path, "utf8");
      const script = parseScript(expected);
      const outputs: string[] = [];
      await withClients(async (scene) => {
        const commands = start(scene);
        for (const directive of script.directives) {
          const further = directive.input === "" ? [] : directive.input.split("\n").map(parseCommandLine);
          for (const line of [directive, ...further].map(commandOf))
            if (line.command === "until") await scene.sleepUntil(parseTime(line.words[0] ?? ""));
            else await commands.run(line);
          outputs.push(commands.takeOutput().join("\n") || "nothing");
        }
      });
      const actual = rewriteScript(script, outputs);
      if (process.env["QUORATE_UPDATE"] === "1") writeFileSync(path, actual);
      else assert.equal(actual, expected);
    });
}

/** Converts minutes and seconds, such as `1:00.25`, to milliseconds. */
export function parseTime(text: string): number {
  const [minutes, seconds] = text.split(":");
  return 60_000 * Number(minutes) + 1000 * Number(seconds);
}

/** Formats whole seconds as minutes and seconds. */
export function formatSeconds(seconds: number): string {
  return `${Math.floor(seconds / 60)}:${String(seconds % 60).padStart(2, "0")}`;
}

/** The code of a ClientError, or the message of another error. */
export function codeOf(error: unknown): string {
  return error instanceof ClientError ? error.code : (error as Error).message;
}

function commandOf({ command, args, problem }: CommandLine): Command {
  assert.equal(problem, null);
  return {
    command,
    words: args.filter(({ values }) => values.length === 0).map(({ key }) => key),
    values: Object.fromEntries(
      args.flatMap(({ key, values }) => (values.length === 0 ? [] : [[key, values.join()]])),
    ),
  };
}
