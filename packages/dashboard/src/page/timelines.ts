/**
 * Charts of the last hour: leaders, throughput and latencies. A cursor, moved by pointer or keyboard, reads all charts
 * at the same point in time.
 */

import { spanText } from "@quorate/foundation";
import { nameOf } from "../assessment.ts";
import {
  type LeaderPeriod,
  type Line,
  leaderPeriodsOf,
  lineOf,
  type ReportedEvent,
  rateOf,
} from "../event-history.ts";
import { type Child, h, type View, valueOf } from "./dom.ts";
import type { Feed } from "./feed.ts";
import { memberMark, timeText } from "./formatting.ts";

const minuteMs = 60_000;
const ranges = [5, 15, 60];
/** The coordinate size of a chart, which is stretched to the available space. */
const width = 1000;
const height = 100;

type Series = { readonly id: string; readonly line: Line };
type Chart = {
  readonly title: string;
  readonly unit: (value: number) => string;
  readonly series: readonly Series[];
  /** The minimum for the top of the scale. */
  readonly topMin: number;
};
type Window = { readonly fromMs: number; readonly toMs: number };

/** The charts of one page. */
export class Timelines {
  private readonly feed: Feed;
  private readonly redraw: () => void;
  /** The time range; null for all available data. */
  private minutes: number | null = null;
  /** The cursor's position as a fraction of the range; null for now. */
  private place: number | null = null;

  constructor(feed: Feed, redraw: () => void) {
    this.feed = feed;
    this.redraw = redraw;
  }

  /** The events of all members, on the browser's clock. */
  events(): readonly ReportedEvent[] {
    return [...this.feed.past].flatMap(([reporter, { events }]) => {
      const ahead = this.feed.aheadMs(reporter);
      return events.map((event) => ({ ...event, reporter, atMs: event.atMs - ahead }));
    });
  }

  view(): Child {
    const toMs = this.feed.answeredAtMs;
    const minutes = this.minutes ?? this.fittingMinutes(toMs);
    const window = { fromMs: toMs - minutes * minuteMs, toMs };
    const atMs = this.place === null ? null : window.fromMs + this.place * (toMs - window.fromMs);
    return h(
      "section",
      { class: "timelines", "aria-labelledby": "timelines-title" },
      h(
        "div",
        { class: "head" },
        h("h2", { id: "timelines-title" }, "Timelines"),
        h(
          "div",
          { class: "choice", role: "group", "aria-label": "Time range" },
          ranges.map((range) =>
            h(
              "button",
              {
                key: String(range),
                type: "button",
                "aria-pressed": String(range === minutes),
                onclick: () => {
                  this.minutes = range;
                  this.redraw();
                },
              },
              range === 60 ? "1 h" : `${range} min`,
            ),
          ),
        ),
      ),
      h(
        "div",
        {
          class: "charts",
          onpointermove: (event) => this.point(event as PointerEvent),
          onpointerleave: () => this.moveTo(null),
        },
        this.leaders(window, atMs),
        this.charts().map((chart) => chartView(this.feed, chart, window, atMs)),
      ),
      h(
        "div",
        { class: "moment" },
        h("input", {
          type: "range",
          min: 0,
          max: 100,
          value: String(Math.round((this.place ?? 1) * 100)),
          "aria-label": "Point in time",
          "aria-valuetext": atMs === null ? "now" : timeText(atMs),
          oninput: (event) => this.moveTo(Number(valueOf(event)) / 100),
        }),
        h("span", {}, timeText(window.fromMs)),
        h("output", {}, atMs === null ? "now" : timeText(atMs)),
      ),
    );
  }

  private fittingMinutes(nowMs: number): number {
    const firsts = [...this.feed.past.values()].map(({ samples }) => samples.atMs[0] ?? nowMs);
    const knownMs = nowMs - Math.min(nowMs, ...firsts);
    return ranges.find((range) => range * minuteMs >= knownMs) ?? 60;
  }

  private point(event: PointerEvent): void {
    const charts = event.currentTarget as Element;
    const plot = charts.querySelector(".plot");
    if (plot === null) return;
    const { left, width: room } = plot.getBoundingClientRect();
    this.moveTo((event.clientX - left) / room);
  }

  private moveTo(place: number | null): void {
    this.place = place === null || place >= 1 ? null : Math.max(0, place);
    this.redraw();
  }

  private leaders(window: Window, atMs: number | null): View {
    const { cluster, answeredAtMs } = this.feed;
    const own = cluster?.members
      .map(({ view, ageMs }) => ({ view, ageMs }))
      .filter(({ view, ageMs }) => view !== null && view.lead !== "" && (ageMs ?? Infinity) < 5000)
      .sort((one, other) => (other.view?.term ?? 0) - (one.view?.term ?? 0))[0]?.view;
    const present =
      own === undefined || own === null
        ? null
        : { lead: own.lead, term: own.term, fromMs: answeredAtMs - own.leadMs };
    const events = this.events();
    const campaigns = events.flatMap(({ kind, atMs }) =>
      kind === "campaign" && atMs > window.fromMs ? [Math.round(atMs)] : [],
    );
    const periods = leaderPeriodsOf(events, present, answeredAtMs).filter(({ toMs }) => toMs > window.fromMs);
    const cursorMs = atMs ?? window.toMs;
    const then = periods.find(({ fromMs, toMs }) => fromMs <= cursorMs && cursorMs <= toMs);
    const reported = periods.map(
      ({ lead, term, fromMs }) => `${nameOf(cluster, lead)} in term ${term} from ${timeText(fromMs)}`,
    );
    return h(
      "figure",
      { key: "leaders" },
      h(
        "figcaption",
        {},
        h("span", {}, "Leaders and campaigns"),
        h(
          "span",
          { class: "reading" },
          then === undefined ? "none" : `${nameOf(cluster, then.lead)}, term ${then.term}`,
        ),
      ),
      h(
        "svg",
        {
          class: "plot leaders",
          role: "img",
          "aria-label": `${reported.length === 0 ? "No leader" : `Leaders: ${reported.join("; ")}`}; campaigns: ${campaigns.length}`,
        },
        h("rect", { class: "no-leader", width: "100%", height: "100%" }),
        periods.map((period) => this.period(period, window)),
        campaigns.map((time, at) => {
          const x = `${shareOf(window, time) * 100}%`;
          return h("line", { key: `campaign ${at}`, class: "campaign", x1: x, x2: x, y1: 0, y2: 5 });
        }),
        cursor(window, atMs),
      ),
    );
  }

  private period({ lead, term, fromMs, toMs }: LeaderPeriod, window: Window): View {
    const from = shareOf(window, Math.max(fromMs, window.fromMs)) * 100;
    const part = Math.max(0.2, shareOf(window, toMs) * 100 - from);
    // A nested SVG clips the name where the next period begins.
    return h(
      "svg",
      {
        key: String(term),
        class: memberMark(this.feed.cluster, lead),
        x: `${from}%`,
        width: `${part}%`,
        height: "100%",
      },
      h("rect", { width: "100%", height: "100%" }),
      h("text", { x: 6, y: 16 }, `${nameOf(this.feed.cluster, lead)} · term ${term}`),
    );
  }

  private charts(): readonly Chart[] {
    const order = this.feed.cluster?.members.map(({ id }) => id) ?? [];
    const past = [...this.feed.past]
      .map(([id, { samples }]) => {
        const ahead = this.feed.aheadMs(id);
        return { id, ...samples, atMs: samples.atMs.map((atMs) => atMs - ahead) };
      })
      .sort((one, other) => order.indexOf(one.id) - order.indexOf(other.id));
    // All members commit the same entries, so the longest history is used.
    const [longest] = past.toSorted((one, other) => (one.atMs[0] ?? Infinity) - (other.atMs[0] ?? Infinity));
    return [
      {
        title: "Commits per second",
        unit: (value) => (value < 10 ? Number(value.toFixed(1)) : Math.round(value)).toLocaleString("en"),
        series: longest === undefined ? [] : [{ id: "", line: rateOf(longest.atMs, longest.commit) }],
        topMin: 10,
      },
      {
        title: "Slowest log sync",
        unit: spanText,
        series: past.map(({ id, atMs, syncMs }) => ({ id, line: lineOf(atMs, syncMs) })),
        topMin: 10,
      },
      {
        title: "Longest event-loop delay",
        unit: spanText,
        series: past.map(({ id, atMs, delayMs }) => ({ id, line: lineOf(atMs, delayMs) })),
        topMin: 20,
      },
    ];
  }
}

function shareOf({ fromMs, toMs }: Window, atMs: number): number {
  return (atMs - fromMs) / (toMs - fromMs);
}

function cursor(window: Window, atMs: number | null): Child {
  if (atMs === null) return null;
  const x = `${shareOf(window, atMs) * 100}%`;
  return h("line", { key: "cursor", class: "cursor", x1: x, x2: x, y1: 0, y2: "100%" });
}

function chartView(
  feed: Feed,
  { title, unit, series, topMin }: Chart,
  window: Window,
  atMs: number | null,
): View {
  const shown = series.map(({ id, line }) => ({
    id,
    line: line.filter(([time]) => time >= window.fromMs - 6000),
  }));
  const values = shown.flatMap(({ line }) => line.flatMap(([, value]) => (value === null ? [] : [value])));
  const top = niceTop(Math.max(topMin, ...values));
  const readings = shown.map(({ id, line }) => {
    const value = valueAt(line, atMs ?? window.toMs);
    return { id, text: value === null ? "–" : unit(value) };
  });
  const label = `${title}: ${values.length === 0 ? "nothing was measured" : `at most ${unit(Math.max(...values))} since ${timeText(window.fromMs)}; now ${readings.map(({ id, text }) => (id === "" ? text : `${nameOf(feed.cluster, id)} ${text}`)).join(", ")}`}`;
  return h(
    "figure",
    { key: title },
    h(
      "figcaption",
      {},
      h("span", {}, title),
      h(
        "span",
        { class: "reading" },
        readings.map(({ id, text }) =>
          h(
            "span",
            { key: id, class: id === "" ? "all" : memberMark(feed.cluster, id) },
            id !== "" && [sample(), h("span", { class: "who" }, nameOf(feed.cluster, id))],
            h("b", {}, text),
          ),
        ),
      ),
    ),
    h(
      "div",
      { class: "plot" },
      h("span", { class: "top", "aria-hidden": "true" }, unit(top)),
      h(
        "svg",
        { role: "img", "aria-label": label },
        h("line", { class: "grid", x1: 0, x2: "100%", y1: "50%", y2: "50%" }),
        h(
          "svg",
          { viewBox: `0 0 ${width} ${height}`, preserveAspectRatio: "none", width: "100%", height: "100%" },
          shown.map(({ id, line }) =>
            h("path", {
              key: id,
              class: id === "" ? "all" : memberMark(feed.cluster, id),
              d: pathOf(line, window, top),
            }),
          ),
        ),
        cursor(window, atMs),
      ),
    ),
  );
}

/** The legend sample of a member's line: its colour and dash pattern. */
function sample(): View {
  return h(
    "svg",
    { class: "stroke", "aria-hidden": "true" },
    h("line", { x1: 0, x2: "100%", y1: "50%", y2: "50%" }),
  );
}

/** The last value measured by that time; null if there is none, or it is too old. */
function valueAt(line: Line, atMs: number): number | null {
  const found = line.findLast(([time]) => time <= atMs);
  return found === undefined || atMs - found[0] > 15_000 ? null : found[1];
}

function pathOf(line: Line, window: Window, top: number): string {
  let isDown = false;
  let path = "";
  for (const [time, value] of line) {
    if (value === null) {
      isDown = false;
      continue;
    }
    const x = (shareOf(window, time) * width).toFixed(1);
    const y = (height - 2 - (value / top) * (height - 6)).toFixed(1);
    // A single value is drawn as a point: a line of zero length with round caps.
    path += isDown ? `L${x} ${y}` : `M${x} ${y}h0`;
    isDown = true;
  }
  return path;
}

/** 1, 2 or 5 times a power of ten. */
function niceTop(value: number): number {
  const power = 10 ** Math.floor(Math.log10(value));
  return ([1, 2, 5, 10].find((factor) => factor * power >= value) ?? 10) * power;
}
