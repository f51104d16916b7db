/**
 * What replicas do with a schedule, as transcripts: a command, `----`, and what happens during it. `schedule-commands.ts` has the
 * commands. `npm test -- --update schedule-transcripts` records what happens as the new expectation.
 */

import assert from "node:assert/strict";
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { parseScript, rewriteScript } from "@quorate/testkit/transcript";
import { ScheduleCommands } from "./schedule-commands.ts";
import { withClients } from "./scripted-clients.ts";

const folder = join(import.meta.dirname, "schedule-transcripts");

for (const file of readdirSync(folder))
  test(`schedule transcript: ${file}`, async () => {
    const path = join(folder, file);
    const expected = readFileSync(path, "utf8");
    const script = parseScript(expected);
    const outputs: string[] = [];
    await withClients(async (scene) => {
      const commands = new ScheduleCommands(scene);
      for (const directive of script.directives) outputs.push(await commands.run(directive));
    });
    const actual = rewriteScript(script, outputs);
    if (process.env["QUORATE_UPDATE"] === "1") writeFileSync(path, actual);
    else assert.equal(actual, expected);
  });
