/**
 * The playground's controls: playback, and the actions on the selected member and on the network.
 */

import { type Attributes, h, type View, valueOf } from "@quorate/dashboard/dom";
import { describeCuts, faultLabel } from "./event-descriptions.ts";
import { aheadUs, horizonUs, timeLine } from "./pictures.ts";
import type { Player } from "./player.ts";
import type { FaultSpan } from "./recording.ts";
import { call, named, type UntimedFault } from "./run.ts";

const speeds = [0.01, 0.02, 0.05, 0.1, 0.25, 1];

export function button(text: string, onclick: () => void, more: Attributes = {}): View {
  return h("button", { type: "button", onclick, ...more }, text);
}

/** A button that ignores the second half of a double click, which would undo or repeat the first. */
function singleButton(text: string, act: () => void, more: Attributes): View {
  const onclick = (event: Event): void => {
    if ((event as MouseEvent).detail !== 2) act();
  };
  return h("button", { type: "button", onclick, ...more }, text);
}

export function timeControls(player: Player): View {
  const { isPlaying, atUs, branches, branch, run } = player;
  const seconds = `${(atUs / 1e6).toFixed(3)} s`;
  const scrub = (event: Event): void => {
    const share = Number(valueOf(event)) / 1000;
    player.set({ isPlaying: false });
    const endUs = horizonUs(player);
    // Stops before the point where the timeline grows, or dragging at the end would double it with every move.
    void player.seek(
      Math.min(Math.round(share * endUs), player.run.verdict === null ? endUs - 2 * aheadUs : endUs),
    );
  };
  return h(
    "section",
    { class: "time" },
    h(
      "div",
      { class: "row" },
      button(isPlaying ? "Pause" : "Run", () => player.toggle(), {
        class: "main",
        title: "Space",
      }),
      button("‹", () => player.step(-1), { "aria-label": "Step back", title: "Step back: ←" }),
      button("›", () => player.step(1), { "aria-label": "Step forward", title: "Step forward: →" }),
      h(
        "select",
        {
          "aria-label": "Speed",
          onchange: (event) =>
            player.set({ speed: speeds[(event.currentTarget as HTMLSelectElement).selectedIndex] ?? 1 }),
        },
        speeds.map((speed) =>
          h(
            "option",
            { selected: speed === player.speed },
            speed === 1 ? "real time" : `${1 / speed} × slower`,
          ),
        ),
      ),
      singleButton("Fork", () => player.fork(), {
        title: "Fork the run from here",
        disabled: !run.isOpenAt(atUs),
      }),
      branches.length > 1 &&
        branches.map((one) =>
          button(one.title, () => player.set({ branch: one }), {
            class: "chip",
            "aria-pressed": `${one === branch}`,
          }),
        ),
      h(
        "span",
        { key: "clock", class: "clock" },
        h("b", {}, seconds),
        " ",
        h("code", { id: "hash", title: "The hash of all events so far" }, run.recording.hashAt(atUs)),
      ),
    ),
    h(
      "div",
      { class: "scrubber" },
      timeLine(player),
      h("input", {
        type: "range",
        min: 0,
        max: 1000,
        value: `${Math.round((1000 * atUs) / Math.max(1, horizonUs(player)))}`,
        "aria-label": "Time",
        "aria-valuetext": seconds,
        oninput: scrub,
      }),
    ),
  );
}

export function memberControls(player: Player): View {
  const { chosen, atUs, run } = player;
  const selector = named(chosen);
  const lasting = { selector, durationMs: null };
  const active = run.lastingAt(atUs);
  const toggle = (begin: string, end: string, action: UntimedFault, more: Attributes = {}): View => {
    const ids = run.equivalentsAt(atUs, action).map(({ id }) => id);
    return ids.length === 0
      ? singleButton(begin, () => player.act(action), more)
      : singleButton(end, () => player.heal(...ids), { ...more, class: "on", disabled: false });
  };
  const link = (from: string, to: string): View =>
    toggle(
      `${from} → ${to}`,
      `${from} ✕ ${to}`,
      { ...lasting, kind: "x-link-cut", links: [`${from}>${to}`] },
      { title: `Block or restore the link from ${from} to ${to}` },
    );
  const members = run.recording.membersAt(atUs);
  const others = members.filter(({ name }) => name !== chosen);
  const isDown = members.some(({ name, state }) => name === chosen && state === "down");
  return h(
    "fieldset",
    { disabled: !run.isOpenAt(atUs) },
    h(
      "legend",
      {},
      `Member ${chosen}`,
      h("small", {}, "click a circle to select a member · click an arrow to block that direction"),
    ),
    h(
      "div",
      { class: "row" },
      button("Write", () => player.act(call("write", selector))),
      button("Read", () => player.act(call("read", selector))),
      toggle("Kill", "Restart", { ...lasting, kind: "pod-failure" }),
      toggle("Freeze", "Thaw", { ...lasting, kind: "x-event-loop-pause" }, { disabled: isDown }),
      toggle("Isolate", "Reconnect", { ...lasting, kind: "network-partition", direction: "both" }),
      toggle("Slow disk", "Fast disk", { ...lasting, kind: "io-latency", delayMs: 60, percent: 100 }),
    ),
    h(
      "div",
      { class: "row links", role: "group", "aria-label": "Block or restore one direction of a link" },
      others.map(({ name }) => [link(chosen, name), link(name, chosen)]),
    ),
    partitionControls(player, active),
    active.length > 0 &&
      h(
        "div",
        { class: "row" },
        active.map((span) => {
          const text = `${faultLabel(span.kind)} ${span.cuts.length > 0 ? describeCuts(span.cuts) : run.targetsOf(span).join(" ")}`;
          return singleButton(`${text} ✕`, () => player.heal(span.id), {
            key: span.id,
            class: "chip on",
            "aria-label": `End: ${text}`,
          });
        }),
      ),
  );
}

function partitionControls(player: Player, active: readonly FaultSpan[]): View {
  const names = player.run.recording.membersAt(player.atUs).map(({ name }) => name);
  const group = names.filter((name) => player.group.includes(name));
  const blocking = active.filter(({ cuts }) => cuts.length > 0);
  const flip = (name: string): void =>
    player.set({
      group: player.group.includes(name)
        ? player.group.filter((one) => one !== name)
        : [...player.group, name],
    });
  const partition: UntimedFault = {
    kind: "network-partition",
    direction: "both",
    selector: named(...group),
    durationMs: null,
  };
  return h(
    "div",
    { class: "row group", role: "group", "aria-label": "Partition a group from the other members" },
    "Group",
    names.map((name) =>
      button(name, () => flip(name), { class: "chip", "aria-pressed": `${group.includes(name)}` }),
    ),
    h(
      "span",
      { class: "row" },
      singleButton("Partition", () => player.act(partition), {
        title: "Separate the group from the other members",
        disabled:
          [0, names.length].includes(group.length) ||
          player.run.equivalentsAt(player.atUs, partition).length > 0,
      }),
      singleButton("Heal", () => player.heal(...blocking.map(({ id }) => id)), {
        title: "End all partitions, and restore all links",
        disabled: blocking.length === 0,
      }),
    ),
  );
}
