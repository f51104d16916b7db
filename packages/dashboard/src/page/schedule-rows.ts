/**
 * A schedule's row in the coordination section: its next slot, its runs, how reliable they are, and its buttons.
 */

import { usesZone } from "@quorate/coordination/schedule-changes";
import { spanText } from "@quorate/foundation";
import { nameOfGroup, type Run, scheduleOf } from "./coordination-records.ts";
import { type Child, h } from "./dom.ts";
import { dayAndTimeText, levelSign, quiet } from "./formatting.ts";
import type { Group } from "./key-groups.ts";
import { type ScheduleAction, scheduleActions } from "./schedule-dialog.ts";

/** A slot that nobody has claimed for this long is shown as overdue. */
const overdueMs = 5000;

/** The titles of {@link scheduleCells}. */
export const scheduleHead = ["Next run (local time)", "Running", "Last runs"];

/** What a row needs besides the schedule's keys. */
export type ScheduleRow = {
  readonly nowMs: number;
  /** Whether it is known that no running replica has the job. */
  readonly isOrphan: boolean;
  /** Whether the user's permissions allow an action. */
  readonly isPermitted: (action: ScheduleAction) => boolean;
  /** Called when a button is pressed. */
  readonly onAction: (action: ScheduleAction) => void;
};

/** The cells after the schedule's name. */
export function scheduleCells(
  group: Group,
  { nowMs, isOrphan, isPermitted, onAction }: ScheduleRow,
): readonly Child[] {
  const schedule = scheduleOf(group);
  if (schedule === null) return [quiet("The record is damaged, or from a later release."), "", ""];
  const { cron, timezone, nextMs, isPaused, hasRequest, active, history, handler, argument } = schedule;
  const next =
    cron === "@manual"
      ? "on request"
      : nextMs === null
        ? "never"
        : [dayAndTimeText(nextMs), " ", dueText(nextMs - nowMs, active)];
  const button = (action: ScheduleAction): Child => {
    const { verb } = scheduleActions[action];
    const label = `${verb}: ${nameOfGroup(group)}`;
    return (
      isPermitted(action) &&
      h("button", { type: "button", "aria-label": label, onclick: () => onAction(action) }, `${verb}…`)
    );
  };
  return [
    [
      h("p", {}, isPaused ? h("span", { class: "badge" }, "paused") : next),
      h("p", { class: "quiet" }, h("code", {}, cron), usesZone(cron) && ` ${timezone}`),
      schedule.warning !== null && h("p", {}, levelSign("warning"), ` ${schedule.warning}`),
      handler !== "" &&
        h("p", { class: "quiet" }, `handler ${handler} `, argument !== "" && h("code", {}, argument)),
      isOrphan &&
        h(
          "p",
          { class: "quiet" },
          `No running replica has the ${handler === "" ? "job" : "handler"}. If that is on purpose, remove the schedule.`,
        ),
      h(
        "div",
        { class: "steer" },
        button("run"),
        button(isPaused ? "resume" : "pause"),
        button("reschedule"),
        button("remove"),
      ),
    ],
    [
      active.map((run) => runView(run, nowMs, run.status !== "running")),
      hasRequest ? h("p", {}, "a requested run is waiting") : active.length === 0 && quiet("none"),
      schedule.isCancelable && h("div", { key: "cancel", class: "steer" }, button("cancel")),
    ],
    [
      history.length === 0 ? quiet("none") : historyView(history, nowMs),
      history[0]?.status !== "succeeded" &&
        schedule.lastSuccessMs !== null &&
        h("p", { key: "success", class: "quiet" }, `last success: ${dayAndTimeText(schedule.lastSuccessMs)}`),
    ],
  ];
}

/** The sign judges all recorded runs, so that one success does not hide the failures before it. A cancellation is no failure. */
function historyView(history: readonly Run[], nowMs: number): Child {
  const attempts = history.filter(({ status }) => status !== "skipped");
  const others = history.filter(({ status }) => status !== "succeeded");
  const problems = others.filter(({ status }) => status !== "canceled");
  const counts = [...Map.groupBy(others, ({ status }) => status)].map(
    ([status, { length }]) => `${length} ${status}`,
  );
  const level = attempts[0]?.status === "failed" ? "critical" : problems.length > 0 ? "warning" : "good";
  const summary = `Last ${history.length}: ${counts.join(", ") || "succeeded"}`;
  const shown = history.filter(
    (run, at) => at === 0 || run === attempts.find((one) => problems.includes(one)),
  );
  return [
    h("p", { class: "run" }, levelSign(level), " ", h("strong", {}, summary)),
    shown.map((run) => runView(run, nowMs, false)),
    history.length > shown.length &&
      h(
        "details",
        { key: "all" },
        h("summary", {}, `All ${history.length}`),
        history.map((run) => runView(run, nowMs, true)),
      ),
  ];
}

/** A slot in the past is no problem while a run is active: the overlap rule decides about it when that run ends. */
function dueText(inMs: number, active: readonly Run[]): Child {
  if (inMs >= -overdueMs)
    return h("span", { class: "quiet due" }, inMs < 1000 ? "now" : `in ${spanText(inMs)}`);
  if (active.some(({ status }) => status !== "lost")) return quiet("behind an active run");
  return h("span", { class: "badge" }, `overdue by ${spanText(-inMs)}`);
}

function runView(run: Run, nowMs: number, hasSign: boolean): Child {
  const { slotMs, attempt, replica, startedAtMs, endedAtMs, status, detail, result } = run;
  const isRunning = status === "running";
  const endMs = isRunning ? nowMs : attempt > 0 && status !== "lost" ? endedAtMs : null;
  const facts = [
    status !== "skipped" && replica,
    run.isRequested && "on request",
    attempt > 1 && `attempt ${attempt}`,
    startedAtMs !== null && isRunning && `since ${dayAndTimeText(startedAtMs)}`,
    startedAtMs !== null &&
      endMs !== null &&
      `${isRunning ? "for" : "took"} ${spanText(Math.max(0, endMs - startedAtMs))}`,
    detail,
    result !== "" && `result: ${result}`,
  ].filter((fact) => fact !== false && fact !== "");
  const level =
    status === "succeeded" || status === "canceled" ? "good" : status === "failed" ? "critical" : "warning";
  return h(
    "div",
    { class: "run" },
    h("p", {}, hasSign && [levelSign(level), " "], slotMs !== null && dayAndTimeText(slotMs), ` ${status}`),
    h("p", { class: "quiet" }, facts.join(" · ")),
  );
}
