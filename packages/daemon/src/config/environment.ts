/**
 * Flags from the environment: `QUORATE_SOME_FLAG`, then `ETCD_SOME_FLAG`.
 */

import { nearest } from "@quorate/foundation";
import type { Assignment, Notice } from "./assignment.ts";
import { variableSuffix } from "./flag.ts";
import { type FlagName, findVariable, flagTable } from "./flag-table.ts";

/** Variables by their names. */
export type Environment = Readonly<Record<string, string | undefined>>;

/** The flags that the environment sets. */
export type FromEnvironment = {
  readonly assignments: ReadonlyMap<FlagName, Assignment>;
  readonly notices: readonly Notice[];
};

const prefixes = ["QUORATE_", "ETCD_"] as const;

/** Variables that container platforms and images set for a service named etcd or quorate. */
const foreign = /^(?:VER|VERSION|SERVICE_.*|PORT|PORT_.*|UNSUPPORTED_ARCH|UPDATE|NO_COLOR)$/;

/**
 * Reads the variables. An empty variable counts as unset, as in etcd, and `QUORATE_…` overrides `ETCD_…`. An unknown variable
 * causes only a warning, because platforms set some of their own.
 */
export function readEnvironment(environment: Environment): FromEnvironment {
  const assignments = new Map<FlagName, Assignment>();
  const notices: Notice[] = [];
  for (const prefix of prefixes) {
    for (const [variable, text] of Object.entries(environment).toSorted(([one], [other]) =>
      one < other ? -1 : 1,
    )) {
      if (!variable.startsWith(prefix) || text === undefined) continue;
      const suffix = variable.slice(prefix.length);
      // A secret that was meant to be set is rejected later.
      if (text === "" && !/^QUORATE_(?:ARCHIVE_SECRET|PEER_SECRET|ROOT_PASSWORD)_FILE$/.test(variable))
        continue;
      const flag = findVariable(suffix);
      if (flag === undefined) {
        if (!foreign.test(suffix) && !isClientVariable(prefix, suffix))
          notices.push(unknownVariable(variable, prefix, suffix));
        continue;
      }
      const earlier = assignments.get(flag.name);
      if (earlier === undefined) assignments.set(flag.name, { flag, text, spelling: variable });
      else notices.push(shadowed(variable, earlier.spelling));
    }
  }
  return { assignments, notices };
}

/** The warning for a variable that another source overrides. */
export function shadowed(variable: string, by: string): Notice {
  return { level: "warn", text: `${variable} has no effect: ${by} takes precedence` };
}

/** The client commands have `QUORATE_…` variables of their own. */
function isClientVariable(prefix: string, suffix: string): boolean {
  return (
    prefix === "QUORATE_" &&
    /^(?:ENDPOINTS|CACERT|CERT|KEY|USER|PASSWORD|WRITE_OUT|HEX|DEBUG|INSECURE_.*|DIAL_TIMEOUT|COMMAND_TIMEOUT|KEEPALIVE_.*)$/.test(
      suffix,
    )
  );
}

function unknownVariable(variable: string, prefix: string, suffix: string): Notice {
  const known = flagTable.map(({ name }) => variableSuffix(name));
  const near = nearest(suffix, known);
  const hint = near === null ? "" : `; did you mean ${prefix}${near}?`;
  return { level: "warn", text: `${variable} does not match any flag and has no effect${hint}` };
}
