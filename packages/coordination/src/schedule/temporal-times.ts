/**
 * The dates and intervals that a program gives as objects. The types are structural, so that they need no library for `Temporal`.
 */

import { ClientError } from "@quorate/etcd-client/error";
import { momentMsOf, temporalClassOf } from "@quorate/foundation";

type Duration = Readonly<Record<"years" | "months" | "weeks" | "days", number>> & {
  total(unit: "seconds"): number;
  toString(): string;
};

/** Milliseconds since 1970; null if the value is no date. Throws ClientError `invalid` for a date without a time zone. */
export function readMomentMs(value: unknown): number | null {
  const name = temporalClassOf(value);
  if (name?.startsWith("Temporal.Plain") !== true) return momentMsOf(value);
  throw new ClientError("invalid", `a ${name} has no time zone, so it names no moment`, {
    remedy: "give a Temporal.Instant, or the result of toZonedDateTime()",
  });
}

/** The length of a `Temporal.Duration`, with days of 24 hours; null for any other value. Throws ClientError `invalid`. */
export function readDurationMs(value: unknown, startAt?: unknown): number | null {
  if (temporalClassOf(value) !== "Temporal.Duration") return null;
  const duration = value as Duration;
  const subject = `the interval ${duration.toString()}`;
  const remedy = 'give it in hours, or use a cron expression such as "0 9 1 * *" with a timezone';
  if (duration.years !== 0 || duration.months !== 0 || duration.weeks !== 0)
    throw new ClientError("invalid", `${subject} has calendar units, whose length varies`, { remedy });
  if (duration.days !== 0 && temporalClassOf(startAt) === "Temporal.ZonedDateTime") {
    const text = `${subject} from a Temporal.ZonedDateTime has two readings: days of 24 hours, or the days of that zone`;
    throw new ClientError("invalid", text, { remedy });
  }
  const seconds = duration.total("seconds");
  if (seconds > 0 && Number.isInteger(seconds)) return seconds * 1_000;
  throw new ClientError("invalid", `${subject} is not a positive number of whole seconds`);
}
