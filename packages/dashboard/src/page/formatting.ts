/**
 * Formatting that several sections of the page share: times, member colours and severity icons.
 */

import type { Level } from "../assessment.ts";
import type { ClusterView } from "../view.ts";
import { h, type View } from "./dom.ts";

const time = new Intl.DateTimeFormat("en-GB", { hour: "2-digit", minute: "2-digit", second: "2-digit" });
const date = new Intl.DateTimeFormat("en-GB", { dateStyle: "medium", timeStyle: "short" });
const dayAndTime = new Intl.DateTimeFormat("en-GB", { dateStyle: "medium", timeStyle: "medium" });

/** `03:12:05`, in the browser's time zone. */
export function timeText(atMs: number): string {
  return time.format(atMs);
}

/** `20 Dec 2026, 03:12`. */
export function dateText(atMs: number): string {
  return date.format(atMs);
}

/** `20 Dec 2026, 03:12:05`, or only the time if that is today. */
export function dayAndTimeText(atMs: number): string {
  const isToday = new Date(atMs).toDateString() === new Date().toDateString();
  return (isToday ? time : dayAndTime).format(atMs);
}

/** The CSS class that gives a member the same colour and dash pattern everywhere on the page. */
export function memberMark(cluster: ClusterView | null, id: string): string {
  const at = cluster?.members.findIndex((member) => member.id === id) ?? -1;
  return at < 0 ? "member-gone" : `member-${at % 9}`;
}

const signs: Readonly<Record<Level, readonly [sign: string, word: string]>> = {
  good: ["✓", "good"],
  warning: ["!", "warning"],
  critical: ["✕", "critical"],
};

/** An icon that shows a severity by shape and colour, with a label for screen readers. */
export function levelSign(level: Level): View {
  const [sign, word] = signs[level];
  return h("span", { class: `sign ${level}`, role: "img", "aria-label": word }, sign);
}

/** The warning above data that the member cannot confirm. `things` names them. */
export function quorumNotice(things: string): View {
  return h(
    "p",
    { key: "stale", class: "failure", role: "alert" },
    levelSign("warning"),
    ` This member cannot reach a quorum. The ${things} below are the last that it knows of, and may have changed. Changes need a majority.`,
  );
}

/** Text of less importance. */
export function quiet(text: string): View {
  return h("span", { class: "quiet" }, text);
}

/** The button that closes a message. */
export function dismissButton(onclick: () => void): View {
  return h("button", { type: "button", class: "dismiss", "aria-label": "Dismiss", onclick }, "×");
}
