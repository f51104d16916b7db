/**
 * The entry point of the `quorate` command. It loads only the modules that the given command needs.
 */

import { applyNodeSettings } from "./serve/node-settings.ts";

const words = process.argv.slice(2);
if (words[0] === "serve") {
  applyNodeSettings();
  // By default this signal ends a process. A member that is still loading has nothing to reload.
  process.on("SIGHUP", () => undefined);
  const { runServeCommand } = await import("./serve/run-serve.ts");
  await runServeCommand();
} else if (words.length === 1 && /^(?:version|--?version|-V)$/.test(words[0] ?? "")) {
  const { printVersions } = await import("./version-text.ts");
  printVersions();
} else {
  const [{ rawArguments }, { runProgram }, { makeSingleCommand }] = await Promise.all([
    import("./raw-arguments.ts"),
    import("./program.ts"),
    import("./single-command.ts"),
  ]);
  const args = rawArguments();
  const single = await makeSingleCommand(args);
  await runProgram(single ?? (await import("./whole-program.ts")).makeWholeProgram(), args);
}
