/**
 * The playground: the production core, member and store in the simulator, in a page that needs no server.
 */

import { type Child, draw, h, type View } from "@quorate/dashboard/dom";
import { errorMessage } from "@quorate/foundation";
import { swarmPlan } from "../../index.ts";
import { button, memberControls, timeControls } from "./controls.ts";
import { firstScenario, readLink, scenarioBytesMax } from "./link.ts";
import { legend, logs, stage } from "./pictures.ts";
import { Player } from "./player.ts";
import { countUntil, type EventLine } from "./recording.ts";
import { share } from "./share.ts";
import { freePlan, type Tour, tourNamed, tours } from "./tours.ts";
import { verdictView } from "./verdict.ts";

/** docs/what-happens-when.md; the build puts it here. */
declare const guideText: string;

/** During playback, everything except members and messages is redrawn at this interval. */
const calmMs = 100;
const frameMsMax = 100;

const meta = (name: string): string | undefined =>
  document.querySelector<HTMLMetaElement>(`meta[name=${name}]`)?.content;
const version = meta("version") ?? "";
const mayMove = !matchMedia("(prefers-reduced-motion: reduce)").matches;
const player = new Player(redraw, (warning) => confirm(warning));
const lineViews = new WeakMap<EventLine, View>();
let isFrameAsked = false;
let lastFrameMs = 0;
let calm: { readonly atMs: number; readonly top: Child; readonly side: View; readonly time: View } | null =
  null;

// --- opening a run

async function openAddress(): Promise<void> {
  const fields = new URLSearchParams(location.hash.slice(1) || decodeURIComponent(meta("moment") ?? ""));
  const [seed, own] = [fields.get("seed"), meta("run")];
  if (fields.has("run")) return openLink(fields);
  if (location.hash === "" && own !== undefined) return openScenario(decodeURIComponent(own));
  if (seed !== null && !/^\d{1,15}$/.test(seed))
    throw new Error(`${seed.slice(0, 40)} is not a valid seed. Enter a whole number.`);
  const tour = tourNamed(fields.get("tour"));
  const plan = seed === null ? (tour?.plan ?? freePlan) : swarmPlan(Number(seed));
  await player.open(plan, tour?.captions[0]?.atUs ?? 200_000, tour);
  player.set({ isPlaying: mayMove });
}

async function openLink(fields: URLSearchParams): Promise<void> {
  const shared = await readLink(fields);
  await player.open(shared.plan, shared.atUs, tourNamed(shared.tour));
  if (player.run.recording.hashAt(shared.atUs) === shared.hash) return;
  player.set({
    notice: `This run differs from the one that was shared. The link comes from version ${shared.version.slice(0, 8)} of the page, and this is version ${version}.`,
  });
}

/** A scenario opens shortly before its first fault, or at the time of the failure that it records. */
async function openScenario(text: string): Promise<void> {
  const scenario = firstScenario(text);
  const { plan, description, expect } = scenario;
  const isFailure = expect.verdict !== "pass" || /^(?:violation of|no progress|crash at) /.test(description);
  const firstFaultMs = plan.faults.length === 0 ? 0 : Math.min(...plan.faults.map(({ atMs }) => atMs));
  const atUs = isFailure ? Number.POSITIVE_INFINITY : Math.max(1, firstFaultMs - 100) * 1000;
  await player.open(plan, atUs, null, scenario);
  if (!isFailure) player.set({ notice: description, isPlaying: mayMove });
  else if (player.run.verdict?.kind === "pass")
    player.set({
      notice:
        "This run does not fail with the code in this page. Replay it where it failed, with the command that its failure report names.",
    });
}

async function openFile(input: HTMLInputElement): Promise<void> {
  const file = input.files?.[0];
  if (file === undefined) return;
  try {
    if (file.size > scenarioBytesMax) throw new Error("the file exceeds the limit of 1 MB");
    if (/\.ya?ml$/i.test(file.name))
      throw new Error("this page reads only JSON; use quorate sim --open for YAML");
    const text = await file.text();
    if (/[\0\ufffd]/.test(text)) throw new Error("it is not UTF-8 text; save it in that encoding");
    if (player.mayOpen()) await openScenario(text);
  } catch (cause) {
    throw new Error(`${file.name}: ${(cause as Error).message}`, { cause });
  } finally {
    input.value = "";
  }
}

async function shareMoment(): Promise<void> {
  player.set({ isPlaying: false });
  const { run, atUs, branch } = player;
  const moment = { version, plan: run.plan, atUs, hash: run.recording.hashAt(atUs) };
  player.set({ notice: await share({ ...moment, tour: branch.tour?.name ?? null }) });
}

function attempt(work: Promise<void>): void {
  work.catch((error: unknown) => player.set({ notice: errorMessage(error) }));
}

// --- rendering

function top(): Child {
  const { tour } = player.branch;
  const link = (name: string, title: string, isCurrent: boolean): View => {
    const href = `#tour=${name}`;
    const again = (): void => {
      if (location.hash === href && player.mayOpen()) attempt(openAddress());
    };
    return h("a", { href, "aria-current": isCurrent && "page", onclick: again }, title);
  };
  return [
    h(
      "header",
      {},
      h("h1", {}, "Quorate ", h("span", {}, "playground")),
      h("p", {}, "A real Raft cluster runs in this page. Try to break it."),
      h(
        "label",
        { class: "file" },
        "Open a scenario",
        h("input", {
          type: "file",
          onchange: (event) => attempt(openFile(event.currentTarget as HTMLInputElement)),
        }),
      ),
      button("Share", () => attempt(shareMoment())),
    ),
    h(
      "nav",
      { "aria-label": "Tours" },
      link("none", "Free play", player.run.plan.name === freePlan.name),
      tours.map((one) => link(one.name, one.title, one === tour)),
    ),
    h("div", { class: "caption" }, h("div", { role: "status" }, caption()), tour !== null && guide(tour)),
  ];
}

function caption(): Child {
  const { run, notice, caption: told } = player;
  const usual = `${originOf(run.plan.name)}Send a write, kill the leader or block a link. Drag the timeline back to try something else.`;
  return [
    h("p", {}, told ?? (notice || usual)),
    told !== undefined && notice !== "" && h("p", {}, notice),
    player.isAtEnd && run.decision !== null && verdictView(run.decision),
  ];
}

/** Where a run without captions comes from, as the first sentence of its hint. */
function originOf(name: string): string {
  if (name === freePlan.name) return "";
  const tour = tourNamed(name);
  return tour === null ? `The run "${name}". ` : `Based on the tour ${tour.title}. `;
}

/** The tour's section of the manual: paragraphs, and commands between fences. */
function guide({ title, name }: Tour): View {
  const section = guideText.split("\n## ").find((text) => text.startsWith(`${title}\n`)) ?? "";
  const blocks = section
    .trim()
    .split("\n\n")
    .slice(1)
    .map((block) =>
      block.startsWith("```")
        ? h("pre", {}, block.replaceAll("```", "").trim())
        : h(
            "p",
            {},
            block.split("`").map((part, place) => (place % 2 === 0 ? part : h("code", {}, part))),
          ),
    );
  return h("details", { key: name }, h("summary", {}, "Read more in the manual"), blocks);
}

/** A long run has thousands of lines. Each keeps its view, so that it is drawn only once. */
function eventLine(line: EventLine, place: number): View {
  const view =
    lineViews.get(line) ??
    h("li", { key: `${place}` }, h("code", {}, (line.atUs / 1e6).toFixed(3)), " ", line.text);
  lineViews.set(line, view);
  return view;
}

function side(): View {
  const { lines } = player.run.recording;
  const story = lines.slice(0, countUntil(lines, player.atUs)).map(eventLine).toReversed();
  return h(
    "div",
    { class: "side" },
    h("section", {}, memberControls(player)),
    h(
      "section",
      {},
      h("h2", {}, "Logs", h("small", {}, "by term · filled: committed · dashed: not on disk yet")),
      logs(player),
    ),
    h("section", { class: "story" }, h("ol", { tabindex: 0, "aria-label": "Events, newest first" }, story)),
  );
}

function redraw(): void {
  if (!isFrameAsked) requestAnimationFrame(frame);
  isFrameAsked = true;
}

function frame(nowMs: number): void {
  isFrameAsked = false;
  if (calm === null || !player.isPlaying || nowMs - calm.atMs >= calmMs)
    calm = { atMs: nowMs, top: top(), side: side(), time: timeControls(player) };
  draw(document.body, [
    calm.top,
    h("main", {}, h("section", { class: "scene" }, stage(player), legend), calm.time, calm.side),
  ]);
  void player.pass(Math.min(frameMsMax, nowMs - lastFrameMs));
  lastFrameMs = nowMs;
  if (player.isPlaying) redraw();
}

// The space bar pauses wherever the focus is, because a click leaves the focus on its button. Enter presses buttons.
addEventListener("keydown", (event) => {
  const { key, target, altKey, ctrlKey, metaKey, repeat } = event;
  if (altKey || ctrlKey || metaKey) return;
  const usesArrows = target instanceof Element && target.matches("input, select");
  if (key === " ") {
    if (!repeat) player.toggle();
  } else if (!usesArrows && (key === "ArrowLeft" || key === "ArrowRight"))
    player.step(key === "ArrowLeft" ? -1 : 1);
  else return;
  event.preventDefault();
});
addEventListener("hashchange", ({ oldURL }) => {
  if (player.mayOpen()) attempt(openAddress());
  else history.replaceState(null, "", oldURL);
});
attempt(openAddress());
