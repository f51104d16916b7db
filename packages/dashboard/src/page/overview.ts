/**
 * The overview section, meant for an on-call operator: the cluster's health, the evidence for it, and any broken links.
 */

import { isLagging } from "@quorate/doctor";
import { spanText } from "@quorate/foundation";
import {
  archiveOf,
  findingsOf,
  type Headroom,
  isIsolated,
  judge,
  lastLoss,
  leaderOf,
  limitText,
  linkState,
  listText,
  nameOf,
  sizeText,
  takesPart,
} from "../assessment.ts";
import { mergeEvents } from "../event-history.ts";
import type { ClusterView, FindingView, KnownMember } from "../view.ts";
import type { Actions } from "./actions.ts";
import { type Child, h, type View } from "./dom.ts";
import type { Feed } from "./feed.ts";
import { levelSign, memberMark, timeText } from "./formatting.ts";
import { table } from "./tables.ts";
import type { Timelines } from "./timelines.ts";

/** Older data are shown in grey. */
const greyMs = 3000;
const momentsShown = 8;

/** The overview section. */
export class Overview {
  private readonly feed: Feed;
  private readonly timelines: Timelines;
  private readonly actions: Actions;
  private readonly redraw: () => void;
  private showsAllMoments = false;

  constructor(feed: Feed, timelines: Timelines, actions: Actions, redraw: () => void) {
    this.feed = feed;
    this.timelines = timelines;
    this.actions = actions;
    this.redraw = redraw;
  }

  view(cluster: ClusterView): Child {
    // Stale data never show a verdict: neither the summary, nor the doctor's, nor which links work.
    const { isStale } = this.feed;
    return [
      !isStale && this.verdict(cluster),
      !isStale && this.findings(cluster),
      this.members(cluster),
      !isStale && h("div", { class: "columns", key: "columns" }, links(cluster), limits(cluster)),
      !isStale && archive(cluster),
      !isStale && heaviestClients(cluster),
      this.timelines.view(),
      this.moments(cluster),
    ];
  }

  private verdict(cluster: ClusterView): View {
    const { level, title, details } = judge(cluster, this.feed.findings ?? []);
    const leader = leaderOf(cluster);
    const loss = lastLoss(cluster);
    const sinceMs = leader?.view?.lead === leader?.id ? (leader?.view?.leadMs ?? null) : null;
    return h(
      "section",
      { key: "verdict", class: `verdict ${level}`, "aria-labelledby": "verdict-title" },
      levelSign(level),
      h(
        "div",
        {},
        // Screen readers announce it when it changes, not every second.
        h("h1", { id: "verdict-title", role: "status" }, title),
        h("p", { class: "details" }, details.join(" ")),
        h(
          "p",
          { class: "aside" },
          leader !== null &&
            sinceMs !== null &&
            `Leader since ${timeText(Date.now() - sinceMs)} (${spanText(sinceMs)}). `,
          loss !== null &&
            `${leader === null ? "The last leader" : "The previous leader"} was lost ${spanText(loss.agoMs)} ago: ${loss.text}. `,
          level === "good" && this.feed.findings?.length === 0 && "The doctor finds nothing wrong.",
        ),
        cluster.alarms.map(({ member, alarm }) =>
          h(
            "p",
            { key: `${member} ${alarm}`, class: "alarm" },
            levelSign("critical"),
            ` Alarm ${alarm}${member === "" ? "" : ` of ${nameOf(cluster, member)}`} `,
            cluster.mayAdminister &&
              h(
                "button",
                { type: "button", onclick: () => this.actions.disarm(cluster, member, alarm) },
                "Disarm…",
              ),
          ),
        ),
      ),
    );
  }

  private findings(cluster: ClusterView): Child {
    const findings = findingsOf(cluster, this.feed.findings ?? []);
    if (findings.length === 0) return null;
    return h(
      "section",
      { key: "findings", "aria-labelledby": "findings-title" },
      h("h2", { id: "findings-title" }, "Findings"),
      h(
        "ul",
        { class: "findings" },
        findings.map((finding) => findingView(finding, cluster)),
      ),
    );
  }

  private members(cluster: ClusterView): View {
    const head = ["Member", "Leader", "For", "Term", "Lag", "Slowest sync", "Loop delay", "Store", ""];
    return h(
      "section",
      { key: "members", "aria-labelledby": "members-title" },
      h(
        "div",
        { class: "head" },
        h("h2", { id: "members-title" }, "Members"),
        cluster.mayAdminister && [
          h(
            "button",
            { key: "add", type: "button", onclick: () => this.actions.add(cluster) },
            "Add a member…",
          ),
          h(
            "button",
            { key: "snapshot", type: "button", onclick: () => this.actions.snapshot(cluster) },
            "Download a snapshot…",
          ),
        ],
      ),
      h(
        "table",
        { class: "members cards" },
        h(
          "thead",
          {},
          h(
            "tr",
            {},
            head.map((text) => h("th", { scope: "col" }, text || hidden("Actions"))),
          ),
        ),
        h(
          "tbody",
          {},
          cluster.members.map((member) => this.member(cluster, member)),
        ),
      ),
    );
  }

  private member(cluster: ClusterView, member: KnownMember): View {
    const { id, view, ageMs, error, via, role, awaitsVote, clientUrls } = member;
    const isOld = ageMs === null || ageMs > greyMs;
    const isCurrent = !isOld && !this.feed.isStale;
    const isIsolatedNow = isIsolated(member);
    const highest = Math.max(...cluster.members.map(({ view }) => view?.commit ?? 0));
    const behind = view === null ? null : Math.max(0, highest - view.applied);
    const kind = [
      view?.lead === id && isCurrent && leaderOf(cluster) === member
        ? "leader"
        : role === "voter"
          ? null
          : awaitsVote
            ? "catching up"
            : role,
      isIsolatedNow ? "isolated" : null,
      view?.isDiskStalled ? "disk stalled" : null,
      view?.limits.some((limit) => limit.kind === "disk" && limit.isFull) ? "disk full" : null,
      view !== null && /candidate/.test(view.role) && isCurrent ? "candidate" : null,
    ].filter((word) => word !== null);
    const cell = (label: string, content: Child, extra = ""): View =>
      h("td", { "data-label": label, class: extra }, content);
    const silence =
      (error === "" && !isOld) || isIsolatedNow
        ? null
        : ageMs === null
          ? "no response yet"
          : `no response for ${spanText(ageMs)}`;
    return h(
      "tr",
      { key: id, class: isCurrent ? "" : "old" },
      h(
        "th",
        { scope: "row" },
        h("span", { class: `dot ${memberMark(cluster, id)}`, "aria-hidden": "true" }),
        h("span", { class: "name", title: [id, ...clientUrls].join("\n") }, nameOf(cluster, id)),
        id === cluster.self && h("span", { class: "badge quiet" }, "this page"),
        kind.map((word) => h("span", { class: `badge ${word.replaceAll(" ", "-")}` }, word)),
        silence !== null &&
          h("span", { class: "silence", title: error }, levelSign("critical"), ` ${silence}`),
        via !== "" &&
          silence === null &&
          h("span", { class: "silence" }, `reported by ${nameOf(cluster, via)}`),
      ),
      cell(
        "Leader",
        view === null ? "–" : view.lead === "" ? h("strong", {}, "none") : nameOf(cluster, view.lead),
      ),
      cell("For", view === null ? "–" : spanText(view.leadMs)),
      cell("Term", view?.term ?? "–", "number"),
      cell(
        "Lag",
        behind === null
          ? "–"
          : [behind.toLocaleString("en"), isLagging(behind) && [" ", levelSign("warning")]],
        "number",
      ),
      cell(
        "Slowest sync",
        view?.syncMs === undefined || view.syncMs === null ? "–" : spanText(view.syncMs),
        "number",
      ),
      cell("Loop delay", view === null ? "–" : spanText(view.delayMs), "number"),
      cell("Store", view === null ? "–" : sizeText(view.dbInUseBytes), "number"),
      h(
        "td",
        { class: "act" },
        cluster.mayAdminister &&
          h(
            "button",
            {
              type: "button",
              "aria-label": `Actions for ${nameOf(cluster, id)}`,
              onclick: () => this.actions.choose(cluster, member),
            },
            "Actions…",
          ),
      ),
    );
  }

  private moments(cluster: ClusterView): View {
    const moments = mergeEvents(this.timelines.events(), cluster);
    const shown = this.showsAllMoments ? moments : moments.slice(0, momentsShown);
    return h(
      "section",
      { key: "moments", "aria-labelledby": "moments-title" },
      h("h2", { id: "moments-title" }, "Events"),
      moments.length === 0 && h("p", { class: "quiet" }, "No recent events."),
      h(
        "ol",
        { class: "moments" },
        shown.map(({ atMs, text, kind }, at) =>
          h(
            "li",
            { key: String(moments.length - at), class: kind },
            h("time", { datetime: new Date(atMs).toISOString() }, timeText(atMs)),
            h("span", {}, text),
          ),
        ),
      ),
      moments.length > momentsShown &&
        h(
          "button",
          {
            type: "button",
            onclick: () => {
              this.showsAllMoments = !this.showsAllMoments;
              this.redraw();
            },
          },
          this.showsAllMoments ? "Show fewer" : `Show all ${moments.length}`,
        ),
    );
  }
}

function hidden(text: string): View {
  return h("span", { class: "hidden" }, text);
}

function findingView(
  { rule, severity, title, cause, remedy, evidence }: FindingView,
  cluster: ClusterView,
): View {
  const level = severity === "info" ? "good" : severity;
  return h(
    "li",
    { key: `${rule} ${title}`, class: level },
    severity === "info" ? h("span", { class: "quiet" }, "note") : levelSign(level),
    h(
      "details",
      { open: severity === "critical" },
      h("summary", {}, title),
      h("p", {}, `Cause: ${cause}.`),
      remedy.length > 0 && h("p", { class: "label" }, "Remedy"),
      h(
        "ol",
        { class: "remedy" },
        remedy.map((step) => h("li", {}, h("code", {}, step))),
      ),
      evidence.length > 0 && h("p", { class: "label" }, "Evidence"),
      h(
        "ul",
        { class: "evidence" },
        evidence.map(({ member, place, text }) =>
          h("li", { title: place }, h("b", {}, nameOf(cluster, member)), ` ${text}`),
        ),
      ),
    ),
  );
}

/** The matrix of links, from the member in the row to the member in the column. */
function links(cluster: ClusterView): View {
  const { members } = cluster;
  if (members.length < 2)
    return h(
      "section",
      { key: "links", "aria-labelledby": "links-title" },
      h("h2", { id: "links-title" }, "Links"),
      h("p", { class: "quiet" }, "The cluster has one member, so there are no links."),
    );
  return h(
    "section",
    { key: "links", "aria-labelledby": "links-title" },
    h("h2", { id: "links-title" }, "Links"),
    h(
      "table",
      { class: "links" },
      h("caption", {}, "Round trips in milliseconds, from the member at the left to the one at the top"),
      h(
        "thead",
        {},
        h(
          "tr",
          {},
          h("td", {}),
          members.map(({ id }, at) =>
            h(
              "th",
              { key: id, scope: "col", title: nameOf(cluster, id) },
              isNumbered(cluster) ? at + 1 : nameOf(cluster, id),
            ),
          ),
        ),
      ),
      h(
        "tbody",
        {},
        members.map(({ id: from }, at) =>
          h(
            "tr",
            { key: from },
            h(
              "th",
              { scope: "row" },
              isNumbered(cluster) && h("span", { class: "quiet" }, `${at + 1} `),
              h("span", { class: "name" }, nameOf(cluster, from)),
            ),
            members.map(({ id: to }) => linkCell(cluster, from, to)),
          ),
        ),
      ),
    ),
  );
}

/** With many members and long names, columns are labelled by number, and rows by number and name. */
function isNumbered({ members }: ClusterView): boolean {
  return members.length > 4 && members.some(({ name, id }) => (name || id).length > 4);
}

function linkCell(cluster: ClusterView, from: string, to: string): View {
  if (from === to) return h("td", { key: to, class: "self", "aria-label": "itself" }, "·");
  const { state, silentMs, roundTripMs, isSlow, ageMs } = linkState(cluster, from, to);
  const names = `${nameOf(cluster, from)} to ${nameOf(cluster, to)}`;
  const age = ageMs === null ? "" : `, read ${spanText(ageMs)} ago`;
  const isOld = ageMs === null || ageMs > greyMs;
  if (state === "unknown")
    return h(
      "td",
      { key: to, class: "old", title: `${names}: unknown${age}`, "aria-label": `${names}: not known` },
      "?",
    );
  if (state === "silent") {
    const text = silentMs === null ? "no message received" : `no message for ${spanText(silentMs)}`;
    return h(
      "td",
      {
        key: to,
        class: `silent ${isOld ? "old" : ""}`,
        title: `${names}: ${text}${age}`,
        "aria-label": `${names}: ${text}`,
      },
      "✕",
    );
  }
  const text =
    roundTripMs === null ? "✓" : roundTripMs < 10 ? roundTripMs.toFixed(1) : String(Math.round(roundTripMs));
  const title = `${names}: ${isSlow ? "works, but slowly" : "works"}${age}`;
  const kind = `works ${isSlow ? "slow" : ""} ${isOld ? "old" : ""}`;
  return h("td", { key: to, class: kind, title }, isSlow ? `! ${text}` : text);
}

/** The headroom of each limited resource. Members with equal values share a line. */
function limits(cluster: ClusterView): View {
  const near = cluster.members
    .filter((member) => takesPart(member))
    .flatMap(({ id, view }) =>
      (view?.limits ?? []).map((limit) => ({ id, kind: limit.kind, ...limitText(limit) })),
    );
  const kinds = Map.groupBy(near, ({ kind }) => kind);
  const worst = [...kinds.values()].map((all) => {
    const [first, ...others] = all.toSorted((one, other) => other.share - one.share);
    return { ...(first as Headroom & { id: string; kind: string }), others: others.length };
  });
  const clocks = cluster.members.flatMap(({ id, view }) =>
    (view?.links ?? []).flatMap(({ to, clockOffMs }) =>
      clockOffMs === null
        ? []
        : [
            `${nameOf(cluster, id)} measures a clock offset of ${spanText(Math.abs(clockOffMs))} to ${nameOf(cluster, to)}`,
          ],
    ),
  );
  return h(
    "section",
    { key: "limits", "aria-labelledby": "limits-title" },
    h("h2", { id: "limits-title" }, "Resource limits"),
    h(
      "ul",
      { class: "limits" },
      worst.map(({ id, kind, level, share, text, others }) =>
        h(
          "li",
          { key: kind },
          levelSign(level),
          h(
            "span",
            {},
            `${text.charAt(0).toUpperCase()}${text.slice(1)}`,
            // While there is enough headroom, the member that has the least is not named.
            level !== "good" && others > 0 && ` at ${nameOf(cluster, id)}`,
          ),
          h("meter", { min: 0, max: 1, high: 0.8, optimum: 0, value: String(share), "aria-hidden": "true" }),
        ),
      ),
      clocks.length > 0 &&
        h("li", { key: "clocks" }, levelSign("warning"), h("span", {}, `${listText(clocks)}.`)),
    ),
  );
}

/** What the loss of every disk would cost. A cluster without an archive has no such section. */
function archive(cluster: ClusterView): Child {
  const state = archiveOf(cluster);
  if (state === null) return null;
  const { name, isEncrypted, level, revision, lagMs, leaseMs, problem } = state;
  const lease = leaseMs === 0 ? "expired" : `${spanText(leaseMs ?? 0)} left`;
  const cells = [
    [levelSign(level), ` ${name}`],
    isEncrypted ? "yes" : "no",
    lagMs === 0 ? "none" : `${spanText(lagMs)} old`,
    revision === 0 ? "–" : String(revision),
    leaseMs === null ? "off" : `lease ${lease}`,
  ];
  return h(
    "section",
    { key: "archive", class: "archive", "aria-labelledby": "archive-title" },
    h("h2", { id: "archive-title" }, "Archive"),
    table(
      "archive",
      ["Location", "Encrypted", "Oldest unsaved write", "Archived revision", "Automatic recovery"],
      [[name, cells]],
    ),
    problem !== null && h("p", {}, `Last error: ${problem}.`),
  );
}

/** The clients that cause most of each member's work and memory. A cluster under light load has none. */
function heaviestClients({ members }: ClusterView): Child {
  const rate = (perSecond: number): string => perSecond.toLocaleString("en", { maximumSignificantDigits: 2 });
  const rows = members.flatMap(({ id, name, view }) =>
    (view?.clients ?? []).map(({ peer, user, connections, ...load }): [string, readonly Child[]] => [
      `${id} ${peer}`,
      [
        `${peer}${connections > 1 ? ` and ${connections - 1} more` : ""}`,
        user ?? "anonymous",
        name,
        rate(load.workPerSecond),
        sizeText(load.memoryBytes),
        rate(load.rejectionsPerSecond),
      ],
    ]),
  );
  return (
    rows.length > 0 &&
    h(
      "section",
      { key: "clients", "aria-labelledby": "clients-title" },
      h("h2", { id: "clients-title" }, "Heaviest clients"),
      table(
        "clients",
        ["Connection", "User", "Member", "Work per second", "Memory", "Rejections per second"],
        rows,
      ),
      h(
        "p",
        { class: "quiet" },
        "A unit of work is one request, one key, or 2 KiB. Rates cover the last 10 to 20 seconds.",
      ),
    )
  );
}
