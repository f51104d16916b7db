/**
 * The entry point of the `quorate` command. It loads only the modules that the given command needs.
 */

import { endWithReader } from "./broken-pipe.ts";
import { followLauncher } from "./follow-launcher.ts";
import { rawArguments } from "./raw-arguments.ts";
import { applyNodeSettings } from "./serve/node-settings.ts";

if (process.argv[2] === "serve") {
  applyNodeSettings();
  // By default this signal ends a process. A member that is still loading has nothing to reload.
  process.on("SIGHUP", () => undefined);
}
const args = rawArguments();
if (args[0] === "serve") {
  followLauncher();
  endWithReader();
  const { runServeAndReport } = await import("./serve/run-serve.ts");
  await runServeAndReport(args.slice(1));
} else if (args.length === 1 && /^(?:version|--?version|-V)$/.test(args[0] ?? "")) {
  const { printVersions } = await import("./version-text.ts");
  printVersions();
} else {
  const [{ runProgram }, { makeSingleCommand }] = await Promise.all([
    import("./program.ts"),
    import("./single-command.ts"),
  ]);
  const single = await makeSingleCommand(args);
  await runProgram(single ?? (await import("./whole-program.ts")).makeWholeProgram(), args);
}
