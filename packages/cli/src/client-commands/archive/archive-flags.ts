/**
 * The arguments that the `archive` commands share: the archive, its secret and a moment.
 */

import { parseDaysMs } from "@quorate/foundation";
import { decodeFileText, readBoundedSync } from "@quorate/foundation/bounded-read";
import type { ArchiveAccess } from "@quorate/operations";
import { badArguments, messageOf } from "../command-failure.ts";
import { type FlagValues, text, toggle } from "../flags.ts";

export const secretFlag = {
  "archive-secret-file": text("file", "file with the secrets of an encrypted archive, one per line", {
    isNeverEmpty: true,
  }),
  "archive-encrypt": toggle("with a secret, false also accepts objects from before the archive had one", {
    initial: true,
  }),
} as const;

export const momentFlag = {
  to: text(
    "moment",
    "a revision, a time such as 2027-01-05T09:30:00Z, or an age such as 15m or 2d (default: the latest)",
    {
      isNeverEmpty: true,
    },
  ),
} as const;

/** @throws CommandFailure */
export function accessOf(args: readonly string[], flags: FlagValues<typeof secretFlag>): ArchiveAccess {
  const [url] = args;
  if (url === undefined || url === "" || args.length > 1)
    throw badArguments("give one archive: s3://BUCKET/PREFIX, or a directory");
  const path = flags["archive-secret-file"];
  if (path === "") return { url };
  try {
    return { url, secret: decodeFileText(readBoundedSync(path)), encrypt: flags["archive-encrypt"] };
  } catch (error) {
    throw badArguments(`--archive-secret-file ${path} cannot be read: ${messageOf(error)}`);
  }
}

/** A time needs its zone, because a wrong guess would restore another moment without an error. @throws CommandFailure */
export function targetOf({ to }: FlagValues<typeof momentFlag>): { readonly to?: number | Date } {
  if (to === "") return {};
  if (/^[1-9]\d*$/.test(to) && Number.isSafeInteger(Number(to))) return { to: Number(to) };
  const ageMs = parseDaysMs(to);
  if (ageMs !== null && ageMs > 0 && ageMs < Date.now()) return { to: new Date(Date.now() - ageMs) };
  const [, day, time, zone] =
    /^(\d{4}-\d\d-\d\d)[T ](\d\d:\d\d(?::\d\d(?:\.\d+)?)?) ?(Z|[+-]\d\d:?\d\d)$/i.exec(
      to.replace(/(?:UTC|GMT)$/i, "Z"),
    ) ?? [];
  const date = new Date(`${day}T${time}${zone?.toUpperCase().replace(/(\d\d)(\d\d)/, "$1:$2")}`);
  // `Date` turns February 30 into a day in March.
  if (date.getTime() > 0 && new Date(`${day}Z`).toISOString().startsWith(`${day}`)) return { to: date };
  throw badArguments(
    `--to ${to}: give a revision, a time with its zone such as 2027-01-05T09:30:00Z or 2027-01-05T10:30+01:00, or an age such as 15m or 2d`,
  );
}
