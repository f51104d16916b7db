/**
 * Collects the doctor's input from a running member. It is what `quorate doctor` fetches over the network, except for
 * the data hash, which is too expensive for a page that polls every few seconds.
 */

import { type Examination, examine, examinedMetrics, type Reading, readMetrics } from "@quorate/doctor";
import type { MetricSet, ServerCore } from "@quorate/server";
import { resourceLimits, serverVersion, statusErrorsOf, toRpcError } from "@quorate/server";
import { idText, type MemberHistory } from "./member-history.ts";
import type { QueryOutcome, ReadingView } from "./peer-queries.ts";

/** The timeout of the test read. */
const readLimitMs = 600;
const stallsOfMs = 60_000;
/** Reading the event loop's metrics would reset them for Prometheus, so they are derived from the history or left out. */
const delayMetric = "event_loop_delay_seconds";
const startMetric = "process_start_time_seconds";
const stallMetric = "quorate_event_loop_stall_seconds";

/** Collects this member's reading. */
export async function ownReading(
  core: ServerCore,
  metricSet: MetricSet,
  history: MemberHistory,
): Promise<ReadingView> {
  const { storeMember } = core;
  const beganMs = core.clock.now();
  const readError = await storeMember.confirm({ timeoutMs: readLimitMs }).then(
    () => "",
    (error: unknown) => toRpcError(error).message,
  );
  const readMs = readError === "" ? core.clock.now() - beganMs : null;
  const { lead, term, commitIndex, dbSizeBytes } = storeMember.status();
  const { samples } = history.since(core.wallNow() - stallsOfMs);
  const stallMs = Math.max(history.latest().delayMs, ...samples.delayMs);
  const wanted = examinedMetrics.filter((name) => ![startMetric, stallMetric, delayMetric].includes(name));
  return {
    status: {
      id: idText(storeMember.member.id),
      leader: idText(lead),
      term,
      index: commitIndex,
      dbBytes: dbSizeBytes,
      version: serverVersion,
      errors: statusErrorsOf(core),
    },
    readMs,
    readError,
    limits: resourceLimits(core, history.measuresProcess),
    metrics: [
      metricSet.text(wanted),
      `${startMetric} ${(core.wallNow() - history.uptimeMs) / 1000}`,
      `${stallMetric} ${stallMs / 1000}`,
    ].join("\n"),
  };
}

/** Runs the doctor on the readings of all members. */
export function examineAll(
  { storeMember, wallNow }: ServerCore,
  outcomes: ReadonlyMap<number, QueryOutcome<ReadingView>>,
): Examination {
  const { config, peers: members } = storeMember.member.status();
  const voters = [config.voters, config.votersOutgoing]
    .filter(({ length }) => length > 0)
    .map((ids) => ids.map(idText));
  const listed = members.map(({ id, name, clientUrls, role, isIsolated }) => ({
    id: idText(id),
    name: name || idText(id),
    clientUrls,
    isLearner: role === "learner",
    isIsolated,
  }));
  const readings = members.map(({ id, name, clientUrls, addresses }): Reading => {
    const outcome = outcomes.get(id);
    const known = { name: name || idText(id), endpoint: clientUrls[0] ?? addresses[0] ?? name, hash: null };
    if (outcome?.ok !== true) {
      const error = outcome?.error ?? "the member was not queried";
      return { ...known, error, status: null, readMs: null, readError: "", metrics: null };
    }
    const { metrics, ...reading } = outcome.answer;
    return { ...known, ...reading, error: "", metrics: readMetrics(metrics), members: listed, voters };
  });
  return examine(readings, members.length, wallNow());
}
