/**
 * The entry point of the `quorate` command. It loads only the modules that the given command needs.
 */

import { applyNodeSettings } from "@quorate/daemon/node-settings";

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
} else if (words.some((word) => /^(?:serve|cluster|sim|lab)$/.test(word))) {
  // These may need `import()`, which the package's script of the client commands cannot use.
  const { runCommand } = await import("./run-command.ts");
  await runCommand();
} else {
  const { runClientCommand } = await import("./run-client-command.ts");
  await runClientCommand();
}
