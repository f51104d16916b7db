/**
 * Reads the configuration from the command line, the environment and a YAML file, with etcd's order of precedence. This entry of the
 * package loads no server code, so help and completion stay fast.
 */

import type { Assignment, Given, Notice } from "./config/assignment.ts";
import { readConfigFile } from "./config/config-file.ts";
import { type Environment, readEnvironment, shadowed } from "./config/environment.ts";
import { type FlagName, findFlag, suggestFlag } from "./config/flag-table.ts";
import { configError } from "./daemon-error.ts";

export type { EarlyPorts } from "@quorate/rpc/early-ports";
export { parseYaml } from "./config/bounded-yaml.ts";
export { readConfigText } from "./config/config-text.ts";
export { isEffective } from "./config/flag.ts";
export { flagTable } from "./config/flag-table.ts";
export { serveHelp } from "./config/serve-help.ts";
export { DaemonError } from "./daemon-error.ts";
export { openEarlyPorts } from "./early-ports.ts";
export { failureReasonOf, withExitReason } from "./failure-reason.ts";
export { areSamePlaces, normalizeUrl, parseMembers } from "./settings/urls.ts";
export { findFlag, type Given };

/** Reads a file's text. @throws DaemonError */
export type ReadText = (path: string) => string;

/** The configuration of a start, or a request for the help or the version. */
export type ServeRequest =
  { readonly wants: "help" } | { readonly wants: "version" } | ({ readonly wants: "server" } & Given);

/**
 * The command line overrides the environment. A configuration file, named by either, overrides both, but
 * `--root-password-file` only by setting it. Notices name what was overridden.
 * @throws DaemonError
 */
export function readGiven(
  args: readonly string[],
  environment: Environment,
  readText: ReadText,
): ServeRequest {
  const line = readArguments(args);
  if (line.wantsHelp) return { wants: "help" };
  if (line.wantsVersion) return { wants: "version" };
  const variables = readEnvironment(environment);
  const file = line.assignments.get("config-file") ?? variables.assignments.get("config-file");
  if (file !== undefined) {
    const assignments = new Map(readConfigFile(readText(file.text), file.text));
    // The image and the unit set it, and a file that was written without it must not open a new cluster.
    const login =
      line.assignments.get("root-password-file") ?? variables.assignments.get("root-password-file");
    if (login !== undefined && !assignments.has("root-password-file"))
      assignments.set("root-password-file", login);
    const ignored = [...line.assignments.values(), ...variables.assignments.values()]
      .filter(
        ({ flag, text }) =>
          flag.name !== "config-file" &&
          (flag.name !== "root-password-file" || text !== assignments.get(flag.name)?.text),
      )
      .map(({ spelling }) => spelling);
    const notices: Notice[] =
      ignored.length === 0
        ? []
        : [
            {
              level: "warn",
              text: `${file.text} overrides all flags and environment variables, as in etcd; ignored: ${ignored.join(", ")}`,
            },
          ];
    return { wants: "server", assignments, notices };
  }
  const assignments = new Map(line.assignments);
  const notices = [...variables.notices];
  for (const [name, assignment] of variables.assignments) {
    const winner = assignments.get(name);
    if (winner === undefined) assignments.set(name, assignment);
    else if (winner.text !== assignment.text) notices.push(shadowed(assignment.spelling, winner.spelling));
  }
  return { wants: "server", assignments, notices };
}

/** A parsed command line. */
export type ServeArguments = {
  readonly assignments: ReadonlyMap<FlagName, Assignment>;
  readonly wantsHelp: boolean;
  readonly wantsVersion: boolean;
};

/**
 * Reads `--flag value`, `--flag=value`, `-flag value`, `-flag=value`, and switches without a value. Of a flag that is
 * given twice the last one counts, as in Go. `--help`, `-h` and `--version` end the reading.
 * @throws DaemonError for anything that is no known flag, or a flag without its value
 */
export function readArguments(args: readonly string[]): ServeArguments {
  const assignments = new Map<FlagName, Assignment>();
  for (let at = 0; at < args.length; at++) {
    const arg = args[at] ?? "";
    if (arg === "-h" || arg === "-help" || arg === "--help")
      return { assignments, wantsHelp: true, wantsVersion: false };
    if (arg === "-version" || arg === "--version" || arg === "-V")
      return { assignments, wantsHelp: false, wantsVersion: true };
    const match = /^--?([^=-][^=]*)(?:=(.*))?$/s.exec(arg);
    if (match === null) throw notAFlag(arg, args[at - 1]);
    const [, name = "", value] = match;
    const flag = findFlag(name);
    if (flag === undefined) throw unknownFlag(name);
    let text = value;
    if (text === undefined && flag.kind === "switch") text = "true";
    if (text === undefined) {
      at++;
      text = args[at];
    }
    if (text === undefined) throw configError(`--${name} has no value; write --${name} VALUE`);
    assignments.set(flag.name, { flag, text, spelling: `--${name}` });
  }
  return { assignments, wantsHelp: false, wantsVersion: false };
}

function unknownFlag(name: string): Error {
  const suggestion = suggestFlag(name);
  const hint = suggestion === null ? "" : ` did you mean --${suggestion}?`;
  return configError(`unknown flag --${name};${hint} quorate serve --help lists all flags`);
}

function notAFlag(arg: string, before: string | undefined): Error {
  const switchName = /^--?([^=-][^=]*)$/.exec(before ?? "")?.[1];
  const isForSwitch = switchName !== undefined && findFlag(switchName)?.kind === "switch";
  const hint = isForSwitch ? `; a boolean flag takes its value after =, as in --${switchName}=${arg}` : "";
  return configError(`"${arg}" is not a flag, and quorate serve takes no other arguments${hint}`);
}
