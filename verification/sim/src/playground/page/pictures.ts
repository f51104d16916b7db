/**
 * The three views of a moment: members with their messages in flight, their logs, and the timeline. Nothing relies on colour
 * alone: terms have their numbers, messages their shapes, states their words.
 */

import { type Child, h, type View } from "@quorate/dashboard/dom";
import { faultLabel } from "./event-descriptions.ts";
import type { Player } from "./player.ts";
import type { Flight, MemberFrame } from "./recording.ts";

type Point = { readonly x: number; readonly y: number };
type Member = MemberFrame & { readonly name: string };

const radius = 30;
const ringLength = 2 * Math.PI * (radius + 6);
const fullRingUs = 300_000;
const flightsMax = 150;
const shapes: Readonly<Record<Flight["kind"], string>> = {
  heartbeat: "M-4 0a4 4 0 1 0 8 0a4 4 0 1 0-8 0",
  entries: "M-6-6h12v12h-12z",
  vote: "M0-8l8 8l-8 8l-8-8z",
  other: "M0-7l7 12h-14z",
};

const termClass = (term: number): string => `term${term % 6}`;
const at = ({ x, y }: Point): string => `translate(${x.toFixed(1)} ${y.toFixed(1)})`;

/** A point on the link from one member to another; the two directions lie side by side. */
function along(from: Point, to: Point, share: number): Point {
  const length = Math.hypot(to.x - from.x, to.y - from.y);
  const [x, y] = [(to.x - from.x) / length, (to.y - from.y) / length];
  const gone = radius + share * (length - 2 * radius);
  return { x: from.x + x * gone - y * 5, y: from.y + y * gone + x * 5 };
}

export function stage(player: Player): View {
  const {
    atUs,
    run: { recording },
  } = player;
  const members = recording.membersAt(atUs);
  const placeOf = (name: string): Point => {
    const angle = (2 * Math.PI * members.findIndex((one) => one.name === name)) / members.length;
    return { x: 170 * Math.sin(angle), y: -140 * Math.cos(angle) };
  };
  const cuts = new Set(recording.faultsAt(atUs).flatMap((fault) => fault.cuts));
  const ways = { open: "", cut: "" };
  for (const { name: from } of members) {
    for (const { name: to } of members.filter(({ name }) => name !== from)) {
      const isCut = cuts.has(`${from}>${to}`);
      const [start, end] = [
        along(placeOf(from), placeOf(to), 0),
        along(placeOf(from), placeOf(to), isCut ? 0.5 : 1),
      ];
      ways[isCut ? "cut" : "open"] +=
        `M${start.x} ${start.y}L${end.x} ${end.y}${isCut ? "m-4-4l8 8m0-8l-8 8" : ""}`;
    }
  }
  const flights = recording
    .flightsAt(atUs)
    .slice(-flightsMax)
    .map((flight): Child => {
      const share = (atUs - flight.atUs) / (flight.untilUs - flight.atUs);
      if (flight.isLost && share > 0.5) return null;
      return h("path", {
        d: shapes[flight.kind],
        class: `flight ${flight.kind}${flight.isAnswer ? " answer" : ""}`,
        transform: at(along(placeOf(flight.from), placeOf(flight.to), share)),
      });
    });
  return h(
    "svg",
    { class: "stage", viewBox: "-240 -200 480 400", role: "group", "aria-label": "The members" },
    h("path", { class: "way", d: ways.open }),
    h("path", { class: "way cut", d: ways.cut }),
    h("g", {}, flights),
    members.map((member) => circle(member, placeOf(member.name), player)),
  );
}

function circle({ name, state, term, dueUs }: Member, place: Point, player: Player): View {
  const isStill = state === "down" || state === "paused" || dueUs === Number.POSITIVE_INFINITY;
  const left = isStill ? 0 : Math.min(1, Math.max(0, dueUs - player.atUs) / fullRingUs);
  const choose = (): void => player.set({ chosen: name });
  return h(
    "g",
    {
      ...{ key: name, class: `member ${state} ${termClass(term)}`, transform: at(place) },
      ...{
        role: "button",
        tabindex: 0,
        "aria-pressed": `${name === player.chosen}`,
        "aria-label": `${name}: ${state} in term ${term}`,
      },
      onclick: choose,
      onkeydown: (event) => {
        if ((event as KeyboardEvent).key === "Enter") choose();
      },
    },
    h("circle", { class: "halo", r: radius + 12 }),
    h("circle", {
      class: "timer",
      r: radius + 6,
      transform: "rotate(-90)",
      "stroke-dasharray": `${(left * ringLength).toFixed(1)} 999`,
    }),
    h("circle", { class: "body", r: radius }),
    h("text", { class: "name", y: 1 }, name),
    h("text", { class: "term", y: 16 }, `term ${term}`),
    h("text", { class: "state", y: place.y < 0 ? -47 : 55 }, state === "leader" ? "★ leader" : state),
  );
}

const sample = (kind: Flight["kind"], text: string, more = ""): View =>
  h(
    "span",
    {},
    h(
      "svg",
      { viewBox: "-10 -10 20 20", "aria-hidden": "true" },
      h("path", { d: shapes[kind], class: `flight ${kind} ${more}` }),
    ),
    text,
  );

export const legend: View = h(
  "p",
  { class: "legend" },
  ...[sample("heartbeat", "heartbeat"), sample("entries", "append"), sample("vote", "vote")],
  ...[sample("other", "read, leadership transfer"), sample("entries", "response", "answer")],
);

export function logs({ atUs, run }: Player): View {
  const members = run.recording.membersAt(atUs);
  const offence = atUs === run.reachedUs ? run.recording.offence : null;
  const columns = 14;
  const end = Math.max(
    columns,
    offence === null ? Math.max(...members.map(({ log }) => log.lastIndex)) : offence.index + 3,
  );
  const indexes = Array.from({ length: columns }, (_, place) => end - columns + 1 + place);
  const cell = ({ name, log, commit, durable }: Member, index: number): View => {
    const term = log.terms[log.terms.length - 1 - (log.lastIndex - index)];
    const mark = offence?.index !== index ? "" : offence.member === name ? " offence" : " compared";
    if (term === undefined) return h("td", { class: `none${mark}` });
    const fate = index <= commit ? "committed" : index <= durable ? "stored" : "unwritten";
    return h(
      "td",
      { class: `${fate} ${termClass(term)}${mark}`, title: `entry ${index}: ${fate}` },
      term || "·",
    );
  };
  return h(
    "table",
    { class: "logs", "aria-label": "The term of each entry, by member and index" },
    h(
      "tr",
      {},
      h("th"),
      indexes.map((index) => h("th", { scope: "col" }, (end < 100 || index % 2 === 0) && index)),
    ),
    members.map((member) =>
      h(
        "tr",
        {},
        h("th", { scope: "row" }, member.name),
        indexes.map((index) => cell(member, index)),
      ),
    ),
  );
}

/** How far the timeline extends beyond a run in progress. */
export const aheadUs = 100_000;

/** The end of the timeline. It grows in steps, so that the scale rarely changes. */
export function horizonUs({ run }: Player): number {
  return run.verdict === null
    ? 2_500_000 * 2 ** Math.max(0, Math.ceil(Math.log2((run.reachedUs + aheadUs) / 2_500_000)))
    : run.reachedUs;
}

export function timeLine(player: Player): View {
  const { recording, reachedUs } = player.run;
  const endUs = Math.max(1, horizonUs(player));
  const percent = (us: number): string => `${((100 * us) / endUs).toFixed(2)}%`;
  const bar = (row: number, fromUs: number, toUs: number, name: string, text: string): Child => [
    h("rect", {
      class: name,
      x: percent(fromUs),
      width: percent(Math.max(endUs / 400, Math.min(toUs, reachedUs) - fromUs)),
      y: 15 * row,
      height: 13,
    }),
    Math.min(toUs, reachedUs) - fromUs > (endUs * text.length) / 60 &&
      text !== "" &&
      h("text", { class: name, x: percent(fromUs), dx: 3, y: 15 * row + 10 }, text),
  ];
  const { tracks, faults } = recording;
  return h(
    "svg",
    { class: "lanes", height: 15 * (tracks.length + 1), "aria-hidden": "true" },
    tracks.map(({ name, turns }, row) => [
      h("text", { x: -8, y: 15 * row + 10, "text-anchor": "end" }, name),
      turns.map(({ atUs, state, term }, place) =>
        bar(
          row,
          atUs,
          turns[place + 1]?.atUs ?? reachedUs,
          `${state} ${termClass(term)}`,
          state === "leader" ? `★ term ${term}` : ["down", "paused"].includes(state) ? state : "",
        ),
      ),
    ]),
    h("text", { x: -8, y: 15 * tracks.length + 10, "text-anchor": "end" }, "faults"),
    faults
      .filter(({ kind }) => kind !== "x-custom")
      .map(({ atUs, untilUs, kind }) => bar(tracks.length, atUs, untilUs, "fault", faultLabel(kind))),
    h("line", { x1: percent(player.atUs), x2: percent(player.atUs), y1: 0, y2: "100%" }),
  );
}
