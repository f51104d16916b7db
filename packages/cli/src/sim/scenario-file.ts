/**
 * Reads a scenario file: JSON or YAML, from a file, a pipe or standard input.
 */

import { readFile } from "node:fs/promises";
import { extname } from "node:path";
import { buffer } from "node:stream/consumers";
import { decodeSavedText } from "@quorate/bytes";
import { parseScenarios, readScenarios, type Scenario, ScenarioError } from "@quorate/sim";
import { failure } from "../command-error.ts";
import { isStandardInput } from "../file-arguments.ts";

/** @throws ScenarioError if the file is invalid; CommandError if it cannot be read */
export async function readScenarioFile(path: string): Promise<readonly Scenario[]> {
  const bytes = await (isStandardInput(path) ? buffer(process.stdin) : readFile(path)).catch(
    (cause: unknown) => {
      throw failure(`${path} cannot be read: ${(cause as Error).message}`, { cause });
    },
  );
  const text = decodeSavedText(bytes);
  if (text === null) throw new ScenarioError("", null, "it is not text; save it as UTF-8");
  const extension = extname(path).toLowerCase();
  // A pipe has no extension.
  const isJson = extension === ".json" || (!/^\.ya?ml$/.test(extension) && text.trimStart().startsWith("{"));
  return isJson ? parseScenarios(text) : readScenarios(await parseYaml(text));
}

async function parseYaml(text: string): Promise<unknown> {
  // The bundle has only the default export of this CommonJS package.
  const { default: yaml } = await import("yaml");
  try {
    const document: unknown = yaml.parse(text, { merge: true, logLevel: "error" });
    // An alias inside its own anchor makes a cycle, which this rejects.
    JSON.stringify(document);
    return document;
  } catch (error) {
    const [reason = ""] = (error as Error).message.split("\n");
    throw new ScenarioError("", null, `it is not valid YAML: ${reason.replace(/:$/, "")}`);
  }
}
