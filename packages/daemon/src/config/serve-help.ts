/**
 * Renders the help of `quorate serve` from the schema, in 80 columns.
 */

import type { Flag, FlagKind } from "./flag.ts";
import { schema } from "./schema.ts";
import { ignoredFlags, rejectedFlags } from "./unsupported-flags.ts";

const width = 80;
const textColumn = 34;

const holders: Readonly<Record<FlagKind, string>> = {
  switch: "",
  text: "TEXT",
  path: "PATH",
  choice: "",
  whole: "N",
  milliseconds: "MS",
  seconds: "S",
  duration: "TIME",
  urls: "URL,…",
  list: "ITEM,…",
  members: "NAME=URL,…",
};

const introduction = `quorate serve [FLAG…]

Runs one member of a cluster. The flags have etcd's names; those marked *
exist only in Quorate.

Examples:
  $ quorate serve
      one member, for clients on http://localhost:2379, data in default.etcd
  $ quorate serve --join quorate.internal --expect 3 \\
      --peer-secret-file secret --root-password-file password \\
      --listen-client-urls http://0.0.0.0:2379
      a member of a cluster that manages itself; the same on every machine
  $ quorate serve --name a --data-dir /var/lib/quorate \\
      --listen-peer-urls http://10.0.0.1:2380 \\
      --initial-advertise-peer-urls http://10.0.0.1:2380 \\
      --listen-client-urls http://10.0.0.1:2379,http://127.0.0.1:2379 \\
      --advertise-client-urls http://10.0.0.1:2379 \\
      --initial-cluster a=http://10.0.0.1:2380,b=http://10.0.0.2:2380,\\
  c=http://10.0.0.3:2380
      a member of a static cluster of three; run it on b and c too
  $ quorate serve --name d … --initial-cluster-state existing
      a member that was added with quorate member add
  $ ETCD_NAME=a quorate serve        a flag from the environment
  $ quorate serve --config-file quorate.yaml
  $ quorate cluster                  three members on this machine
`;

/** The part of the help that follows the flags. The reference page includes it too. */
export const helpNotes = `Timing:
  By default, the leader sends a heartbeat every 50 ms, and election timeouts
  are random between 150 and 300 ms (--timing-profile). If you set either
  --heartbeat-interval or --election-timeout, the other flag gets etcd's
  default. Timeouts are then random between the election timeout and twice that.
  In both cases, timeouts grow while links or disks are slow.

Joining:
  --join changes some defaults. The member's name is the host name. The member
  advertises the URLs that it listens on, with this machine's address in place
  of 0.0.0.0. If --peer-secret-file is set too, the member listens for its peers
  on http://0.0.0.0:2380.

Syntax:
  --flag VALUE, --flag=VALUE or -flag VALUE. A switch: --flag or --flag=false.
  TIME is a Go duration: 300ms, 5s, 1h30m. Flags that were experimental in etcd
  also work as --experimental-NAME.
  The environment variable QUORATE_SOME_FLAG or ETCD_SOME_FLAG sets --some-flag.
  The command line overrides the environment. With --config-file, both are
  ignored; the keys of the file are the names of the flags.

Signals:
  SIGTERM, SIGINT  transfer leadership, shut down and exit with code 0;
                   a second signal exits immediately
  SIGHUP           reopen log files and reload encryption keys

Running as a service:
  Start this command directly, not through npx or a shell. The member supports
  systemd's Type=notify and WatchdogSec=. The client ports open before the
  member is ready, so test readiness with /readyz.

Exit codes:
  0   graceful shutdown, or the member was removed from the cluster
  1   the member cannot start; the message gives the remedy
  2   invalid configuration
  70  the member stopped because continuing would be unsafe
`;

/** The text of `quorate serve --help`. */
export function serveHelp(): string {
  const sections = [...Map.groupBy(schema, (flag) => flag.section)].map(
    ([heading, flags]) => `${heading}:\n${flags.map(flagLines).join("\n")}\n`,
  );
  const names = (flags: readonly Flag[]): string =>
    `  ${wrapText(flags.map(({ name }) => `--${name}`).join(" "), width - 2, "  ")}`;
  return [
    introduction,
    ...sections,
    `Accepted but ignored (the log names those that are set):\n${names(ignoredFlags)}\n`,
    `Not supported (the member does not start if one is enabled):\n${names(rejectedFlags)}\n`,
    "Other:\n  --help, -h                      show this help\n  --version                       show versions of etcd's API, Quorate and Node\n",
    helpNotes,
  ].join("\n");
}

/** The flag with a placeholder for its value. */
function flagUsage(flag: Flag): string {
  const holder = flag.kind === "choice" ? flag.choices.join("|") : holders[flag.kind];
  return holder === "" ? `--${flag.name}` : `--${flag.name} ${holder}`;
}

function flagLines(flag: Flag): string {
  const mark = flag.support === "quorate" ? "* " : "  ";
  // The long list of levels would push everything aside.
  const usage = flag.name === "log-level" ? "--log-level LEVEL" : flagUsage(flag);
  const choices = flag.name === "log-level" ? "debug, info, warn, error, fatal; " : "";
  const shownDefault =
    flag.default === "" || (flag.kind === "switch" && flag.default === "false") ? "" : ` (${flag.default})`;
  const text = wrapText(`${choices}${flag.help}${shownDefault}`, width - textColumn);
  const indented = text.replaceAll("\n", `\n${" ".repeat(textColumn)}`);
  const head = `${mark}${usage}`;
  return head.length + 2 <= textColumn
    ? `${head.padEnd(textColumn)}${indented}`
    : `${head}\n${" ".repeat(textColumn)}${indented}`;
}

/** Breaks at spaces; every line after the first begins with `indent`. A word longer than the width stands alone. */
function wrapText(text: string, width: number, indent = ""): string {
  const lines: string[] = [];
  let line = "";
  for (const word of text.split(" ")) {
    const room = width - (lines.length === 0 ? 0 : indent.length);
    if (line !== "" && line.length + 1 + word.length > room) {
      lines.push(line);
      line = word;
    } else line = line === "" ? word : `${line} ${word}`;
  }
  lines.push(line);
  return lines.join(`\n${indent}`);
}
