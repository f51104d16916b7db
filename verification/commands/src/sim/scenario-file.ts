/**
 * Reads a scenario file: JSON or YAML, from a file, a pipe or standard input.
 */

import { extname } from "node:path";
import { decodeFileText, readBounded } from "@quorate/foundation/bounded-read";
import { checkJsonLimits, InputLimitError } from "@quorate/foundation/input-limits";
import { parseScenarios, readScenarios, type Scenario, ScenarioError } from "@quorate/sim";
import { failure } from "@quorate/terminal/command-error";
import { isStandardInput } from "@quorate/terminal/file-arguments";

/** @throws ScenarioError if the file is invalid; CommandError if it cannot be read */
export async function readScenarioFile(path: string): Promise<readonly Scenario[]> {
  const bytes = await readBounded(isStandardInput(path) ? process.stdin : path).catch((cause: unknown) => {
    throw failure(`${path} cannot be read: ${(cause as Error).message}`, { cause });
  });
  let text: string;
  try {
    text = decodeFileText(bytes).replaceAll(/\r\n?/g, "\n");
  } catch (error) {
    throw new ScenarioError("", null, (error as Error).message);
  }
  const extension = extname(path).toLowerCase();
  // A pipe has no extension.
  const isJson = extension === ".json" || (!/^\.ya?ml$/.test(extension) && text.trimStart().startsWith("{"));
  if (!isJson) return readScenarios(await readYaml(text));
  try {
    checkJsonLimits(text);
  } catch (error) {
    throw new ScenarioError("", null, (error as Error).message);
  }
  return parseScenarios(text);
}

async function readYaml(text: string): Promise<unknown> {
  const { parseYaml } = await import("@quorate/daemon/config");
  try {
    return parseYaml(text, { merge: true }).toJS();
  } catch (error) {
    const [reason = ""] = (error as Error).message.split("\n");
    throw new ScenarioError(
      "",
      null,
      error instanceof InputLimitError ? reason : `it is not valid YAML: ${reason}`,
    );
  }
}
