/**
 * The parts of `/debug/vars` that could disclose something. The route needs no user, as in etcd.
 */

import type { MemberStatus } from "@quorate/member";

/** Flags whose values may hold a secret. */
const secretFlag = /^--?[\w-]{0,64}(?:command|token|password|secret)/i;
const hidden = "<redacted>";

/**
 * The command line without the values of flags that may hold secrets. While authentication is enabled (`isOpen` is false)
 * only the program is shown.
 */
export function shownCommandLine(argv: readonly string[], isOpen: boolean): readonly string[] {
  if (!isOpen) return argv.slice(0, 2);
  return argv.map((word, at) => {
    const before = argv[at - 1] ?? "";
    if (secretFlag.test(before) && !before.includes("=")) return hidden;
    return secretFlag.test(word) ? word.replace(/=.*/s, `=${hidden}`) : word;
  });
}

/** The member's status. While authentication is enabled it has no addresses: listing members needs a user. */
export function shownStatus(status: MemberStatus | null, isOpen: boolean): object | null {
  if (status === null || isOpen) return status;
  const peers = status.peers.map(({ id, name, health, role, match, roundTripMs, isIsolated }) => ({
    ...{ id, name, health, role },
    ...{ match, roundTripMs, isIsolated },
  }));
  return { ...status, peers };
}
