/**
 * The operator actions of the page. Each action shows its effect on the cluster and needs confirmation. If it would
 * stop writes, the user must type the member's name. Its request names the leader and the voters that the page showed.
 */

import { errorMessage } from "@quorate/foundation";
import { adviceAgainst, type MemberAction } from "../action-advice.ts";
import { type Effect, effectOf, endpointsFlagOf, isIsolated, leaderOf, nameOf } from "../assessment.ts";
import type { ClusterView, KnownMember } from "../view.ts";
import { type Api, failureText, type Shown } from "./api.ts";
import { type Child, h, type View, valueOf } from "./dom.ts";
import { dismissButton, levelSign, quiet } from "./formatting.ts";

/** Membership changes wait until members have caught up. */
const longMs = 120_000;

/** A member as an argument of a command that is shown for pasting: its name, or its ID where a shell would interpret the name. */
function argumentOf(name: string, id: string): string {
  return /^\w[\w.-]*$/.test(name) ? name : id;
}

/** A text input, or a choice from a list. */
type Field = {
  readonly name: string;
  readonly label: string;
  readonly placeholder?: string;
  readonly options?: readonly { readonly value: string; readonly text: string }[];
};

/** An action that is waiting for confirmation. */
type Plan = {
  readonly title: string;
  /** Null while the effect is being determined. */
  readonly effect: Effect | null;
  /** The failed safety checks. They block the action, unless it can be forced and the user forces it. */
  readonly objections?: readonly string[];
  readonly canForce?: boolean;
  /** The equivalent `quorate` command. */
  readonly command: string;
  readonly verb: string;
  readonly fields?: readonly Field[];
  /** The text that the user must type to confirm, if any. */
  readonly typed?: string;
  /** Performs the action, and returns the message to show. */
  readonly run: (fields: Readonly<Record<string, string>>) => Promise<string>;
};

/** The response of `/raft/stepdown`. */
type StepDown = {
  readonly leader: { readonly id: string };
  readonly to: { readonly id: string } | null;
  readonly reasons: readonly string[];
  readonly canForce: boolean;
};

/** Without `begin`, the action is not offered, and `effect` says what to do instead. */
type Choice = { readonly name: string; readonly effect: Effect; readonly begin: (() => void) | null };
type Open =
  | {
      readonly kind: "choice";
      readonly title: string;
      readonly facts: readonly string[];
      readonly choices: readonly Choice[];
    }
  | { readonly kind: "plan"; readonly plan: Plan };

/** The actions of one page, and the dialog in which they are confirmed. */
export class Actions {
  private readonly api: Api;
  private readonly redraw: () => void;
  private readonly onDone: () => void;
  private open: Open | null = null;
  /** The dialog whose request is under way. */
  private running: Open | null = null;
  private failure = "";
  private fields: Record<string, string> = {};
  /** Completes the command that the open dialog shows. */
  private endpointsFlag = "";
  /** The result of the last action. */
  private news = "";
  /** The element that had the focus before the dialog opened. */
  private opener: Element | null = null;

  /** `onDone` is called after each attempt of an action. */
  constructor(api: Api, redraw: () => void, onDone: () => void) {
    this.api = api;
    this.redraw = redraw;
    this.onDone = onDone;
  }

  /** Shows the actions that are available for a member. */
  choose(cluster: ClusterView, member: KnownMember): void {
    const { id, role, peerAddresses, clientUrls } = member;
    const name = nameOf(cluster, id);
    const isLeader = leaderOf(cluster)?.id === id;
    const isIsolatedNow = isIsolated(member);
    const toggle = isIsolatedNow ? "reinstate" : "isolate";
    const choice = (action: MemberAction, verb: string, effect: Effect, begin: () => void): Choice => {
      const text = adviceAgainst(cluster, action, action === "transfer" ? "" : id);
      return text === ""
        ? { name: verb, effect, begin }
        : { name: verb, effect: { isDangerous: false, text }, begin: null };
    };
    const replacement = {
      isDangerous: false,
      text: `A new member replaces ${name}, which is removed when the new member has caught up.`,
    };
    const choices = [
      isLeader &&
        choice("transfer", "Transfer leadership", transferLeadership(cluster, id), () =>
          this.stepDown(cluster),
        ),
      choice(toggle, isIsolatedNow ? "Reinstate" : "Isolate", effectOf(cluster, toggle, id), () =>
        this.setIsolated(cluster, id, !isIsolatedNow),
      ),
      role === "learner" &&
        choice("promote", "Promote", effectOf(cluster, "promote", id), () => this.promote(cluster, id)),
      choice("replace", "Replace", replacement, () => this.replace(cluster, id)),
      choice("remove", "Remove", effectOf(cluster, "remove", id), () => this.remove(cluster, id)),
    ].filter((one) => one !== false);
    const facts = [
      `ID ${id}`,
      `peer address: ${peerAddresses.join(", ") || "?"}`,
      `client URLs: ${clientUrls.join(", ") || "?"}`,
    ];
    this.show({ kind: "choice", title: name, facts, choices });
  }

  /** Adds a member. */
  add(cluster: ClusterView): void {
    const advice = adviceAgainst(cluster, "add");
    if (advice !== "") {
      this.show({ kind: "choice", title: "Add a member", facts: [advice], choices: [] });
      return;
    }
    this.plan(cluster, {
      title: "Add a member",
      effect: effectOf(cluster, "add", ""),
      command: "quorate member add NAME --peer-urls URL",
      verb: "Add",
      fields: [addressField],
      run: ({ address = "" }) => this.join(address, false, shownOf(cluster, "add")),
    });
  }

  /** Saves the whole state as a file. */
  snapshot(cluster: ClusterView): void {
    this.plan(cluster, {
      title: "Download a snapshot",
      effect: {
        isDangerous: false,
        text: `Saves the current keys, leases and users of ${nameOf(cluster, cluster.self)} in one file. The cluster keeps running. Anyone with the file can read its contents.`,
      },
      command: "quorate snapshot save FILE",
      verb: "Download",
      run: async () => {
        const file = await this.api.download("/dashboard/snapshot");
        const link = document.createElement("a");
        link.href = URL.createObjectURL(file);
        link.download = `quorate-${new Date().toISOString().slice(0, 19).replaceAll(":", "-")}.db`;
        link.click();
        setTimeout(() => URL.revokeObjectURL(link.href), 60_000);
        return `The snapshot was saved as ${link.download}.`;
      },
    });
  }

  /** Disarms an alarm. */
  disarm(cluster: ClusterView, member: string, alarm: string): void {
    const others = cluster.alarms.filter((one) => one.alarm === alarm && one.member !== member);
    this.plan(cluster, {
      title: `Disarm ${alarm}`,
      effect: {
        isDangerous: false,
        text:
          others.length > 0
            ? `${alarm} stays in force until the other members' alarms are disarmed too.`
            : alarm === "NOSPACE"
              ? "Writes are accepted again. If there is still no space, the next write raises the alarm again."
              : "Members are trusted again. Replace the one that differs first.",
      },
      command: "quorate alarm disarm",
      verb: "Disarm",
      run: async () => {
        const id = member === "" ? "0" : BigInt(`0x${member}`).toString();
        await this.api.change("/v3/maintenance/alarm", { action: "DEACTIVATE", memberID: id, alarm });
        return `The alarm ${alarm} of ${nameOf(cluster, member)} was disarmed.`;
      },
    });
  }

  /** The open dialog, if any, and the result of the last action, which screen readers announce. */
  view(): Child {
    return [
      h(
        "p",
        { key: "news", class: "news", role: "status", "aria-live": "polite" },
        this.news !== "" && [
          h("span", {}, this.news),
          dismissButton(() => {
            this.news = "";
            this.redraw();
          }),
        ],
      ),
      this.open !== null && this.dialog(this.open),
    ];
  }

  private dialog(open: Open): View {
    const title = open.kind === "choice" ? open.title : open.plan.title;
    return h(
      "dialog",
      {
        // Each step is a new dialog, whose first control gets the focus.
        key: `dialog ${open.kind} ${title}`,
        "aria-labelledby": "dialog-title",
        onmounted: ({ currentTarget }) => (currentTarget as HTMLDialogElement).showModal(),
        onclose: () => this.close(),
      },
      h("h2", { id: "dialog-title" }, title),
      open.kind === "choice" ? choiceView(open.facts, open.choices) : this.planView(open.plan),
      open.kind === "choice" && h("div", { class: "buttons" }, this.cancelButton("Close")),
    );
  }

  private planView(plan: Plan): View {
    const { effect, objections = [], canForce = false, command, verb, fields = [], typed } = plan;
    const isRunning = this.running === this.open;
    const isReady =
      effect !== null &&
      (objections.length === 0 || this.fields["force"] === "yes") &&
      !isRunning &&
      fields.every(({ name }) => (this.fields[name] ?? "").trim() !== "") &&
      (typed === undefined || this.fields["typed"] === typed);
    const all =
      typed === undefined ? fields : [...fields, { name: "typed", label: `Type ${typed} to confirm` }];
    return h(
      "form",
      {
        onsubmit: (event) => {
          event.preventDefault();
          if (isReady) void this.run(plan);
        },
      },
      h(
        "p",
        { class: `effect ${effect?.isDangerous ? "critical" : ""}` },
        effect?.isDangerous === true && [levelSign("critical"), " "],
        effect === null ? "Checking the effect…" : effect.text,
      ),
      objections.length > 0 && [
        h(
          "p",
          { key: "objections-title", class: "failure" },
          levelSign("critical"),
          ` Rejected${canForce ? ", unless forced" : ""}:`,
        ),
        h(
          "ul",
          { key: "objections", class: "objections" },
          objections.map((text) => h("li", {}, text)),
        ),
        canForce &&
          h(
            "label",
            { key: "force", class: "check" },
            h("input", {
              type: "checkbox",
              checked: this.fields["force"] === "yes",
              onchange: ({ currentTarget }) => {
                this.fields["force"] = (currentTarget as HTMLInputElement).checked ? "yes" : "";
                this.redraw();
              },
            }),
            " Force",
          ),
      ],
      all.map((field) => this.fieldView(field)),
      h("p", { class: "command" }, "Equivalent command: ", h("code", {}, `${command} ${this.endpointsFlag}`)),
      this.failure !== "" &&
        h("p", { class: "failure", role: "alert" }, levelSign("critical"), ` ${this.failure}`),
      h(
        "div",
        { class: "buttons" },
        this.cancelButton(isRunning ? "Close" : "Cancel"),
        h(
          "button",
          { type: "submit", class: effect?.isDangerous ? "dangerous" : "main", disabled: !isReady },
          isRunning ? "Working…" : verb,
        ),
      ),
    );
  }

  private fieldView({ name, label, placeholder = "", options }: Field): View {
    const take = (event: Event): void => {
      this.fields[name] = valueOf(event);
      this.redraw();
    };
    const value = this.fields[name] ?? "";
    return h(
      "label",
      { key: name },
      label,
      options === undefined
        ? h("input", { name, placeholder, autocomplete: "off", spellcheck: "false", value, oninput: take })
        : h(
            "select",
            { name, onchange: take },
            [{ value: "", text: "Choose…" }, ...options].map((option) =>
              h(
                "option",
                { key: option.value, value: option.value, selected: option.value === value },
                option.text,
              ),
            ),
          ),
    );
  }

  private cancelButton(text: string): View {
    return h("button", { key: "cancel", type: "button", onclick: () => this.close() }, text);
  }

  private async run(plan: Plan): Promise<void> {
    const { open } = this;
    this.running = open;
    this.failure = "";
    this.news = "";
    this.redraw();
    // Meanwhile the user may close the dialog, and open another.
    try {
      this.news = await plan.run(this.fields);
      if (this.open === open) this.close();
    } catch (error) {
      if (this.open === open) this.failure = failureText(error);
      else this.news = `${plan.title}. ${failureText(error)}`;
    }
    if (this.running === open) this.running = null;
    this.onDone();
    this.redraw();
  }

  private plan(cluster: ClusterView, plan: Plan): void {
    this.endpointsFlag = endpointsFlagOf(cluster);
    this.show({ kind: "plan", plan });
  }

  private show(open: Open): void {
    if (this.open === null) this.opener = document.activeElement;
    this.open = open;
    this.failure = "";
    this.fields = {};
    this.redraw();
  }

  private close(): void {
    this.open = null;
    this.redraw();
    // Wait until the dialog has closed.
    queueMicrotask(() => (this.opener as HTMLElement | null)?.focus());
  }

  private setIsolated(cluster: ClusterView, id: string, on: boolean): void {
    const name = nameOf(cluster, id);
    const effect = effectOf(cluster, on ? "isolate" : "reinstate", id);
    const verb = on ? `Isolate ${name}` : `Reinstate ${name}`;
    const plan: Plan = {
      title: verb,
      effect,
      command: `quorate member ${on ? "isolate" : "reinstate"} ${argumentOf(name, id)}`,
      verb,
      ...(effect.isDangerous ? { typed: name } : {}),
      run: async ({ force }) => {
        const status = on ? "isolated" : "active";
        const request = { status, force: effect.isDangerous || force === "yes" };
        // A reinstatement has the same effect in any cluster, and must work while leaders come and go.
        await this.api.change(
          `/nodes/${id}/status`,
          request,
          on ? shownOf(cluster, "isolate", id) : {},
          longMs,
        );
        return on ? `${name} is isolated.` : `${name} was reinstated.`;
      },
    };
    this.plan(cluster, plan);
    if (!on || effect.isDangerous) return;
    // The member's own checks are more accurate than the page's.
    this.api.get<{ reasons: readonly string[] }>(`/nodes/${id}/status`).then(
      ({ reasons }) => this.applyCheck(plan, { ...plan, objections: reasons, canForce: true }),
      () => undefined,
    );
  }

  private stepDown(cluster: ClusterView): void {
    const planFor = (leader: string, to: string): Plan => ({
      title: "Transfer leadership",
      effect: leader === "" ? null : transferLeadership(cluster, leader, to),
      command:
        to === "" ? "quorate step-down" : `quorate step-down --to ${argumentOf(nameOf(cluster, to), to)}`,
      verb: "Transfer",
      run: async ({ force }) => {
        const request = { to, force: force === "yes" };
        const shown = { members: { ...shownOf(cluster).members, leader } };
        const answer = await this.api.change<Pick<StepDown, "leader">>(
          "/raft/stepdown",
          request,
          shown,
          longMs,
        );
        return `${nameOf(cluster, leader)} transferred its leadership to ${nameOf(cluster, answer.leader.id)}.`;
      },
    });
    const plan = planFor("", "");
    this.plan(cluster, plan);
    this.api.get<StepDown>("/raft/stepdown", longMs).then(
      ({ leader, to, reasons, canForce }) => {
        const advice = adviceAgainst(cluster, "transfer", to?.id);
        const check = advice === "" ? { objections: reasons, canForce } : { objections: [advice] };
        this.applyCheck(plan, { ...planFor(leader.id, to?.id ?? ""), ...check });
      },
      (error: unknown) => {
        if (this.isShown(plan)) this.failure = errorMessage(error);
        this.redraw();
      },
    );
  }

  /** Applies the result of a check, unless its dialog has been closed or confirmed. */
  private applyCheck(before: Plan, plan: Plan): void {
    if (!this.isShown(before) || this.running === this.open) return;
    this.open = { kind: "plan", plan };
    this.redraw();
  }

  private isShown(plan: Plan): boolean {
    return this.open?.kind === "plan" && this.open.plan === plan;
  }

  private promote(cluster: ClusterView, id: string): void {
    const name = nameOf(cluster, id);
    this.plan(cluster, {
      title: `Promote ${name}`,
      effect: effectOf(cluster, "promote", id),
      command: `quorate member promote ${id}`,
      verb: "Promote",
      run: async () => {
        await this.api.change(
          "/v3/cluster/member/promote",
          { ID: wireId(id) },
          shownOf(cluster, "promote", id),
          longMs,
        );
        return `${name} is now a voter.`;
      },
    });
  }

  private remove(cluster: ClusterView, id: string): void {
    const name = nameOf(cluster, id);
    const effect = effectOf(cluster, "remove", id);
    this.plan(cluster, {
      title: `Remove ${name}`,
      effect,
      command: `quorate member remove ${id}`,
      verb: `Remove ${name}`,
      typed: name,
      run: async () => {
        await this.api.change(
          "/v3/cluster/member/remove",
          { ID: wireId(id) },
          shownOf(cluster, "remove", id),
          longMs,
        );
        return `${name} was removed.`;
      },
    });
  }

  /** Replaces a member in two steps: the new member joins as a learner, and is then swapped with the old one. */
  private replace(cluster: ClusterView, id: string): void {
    const name = nameOf(cluster, id);
    const learners = cluster.members.filter(({ role, awaitsVote }) => role === "learner" && !awaitsVote);
    if (learners.length === 0) {
      this.plan(cluster, {
        title: `Replace ${name}: the first step`,
        effect: {
          isDangerous: false,
          text: `A new member joins as a learner, without a vote, and copies the data. When it has caught up, choose Replace again to swap it with ${name}. Until then nothing changes for ${name}.`,
        },
        command: "quorate member add NEW --learner --peer-urls URL",
        verb: "Add the learner",
        fields: [addressField],
        run: ({ address = "" }) => this.join(address, true, shownOf(cluster)),
      });
      return;
    }
    this.plan(cluster, {
      title: `Replace ${name}`,
      effect: {
        isDangerous: false,
        text: `The learner gets the vote of ${name} in one step, so fault tolerance is never reduced. ${name} is permanently removed.`,
      },
      command: `quorate member replace ${argumentOf(name, id)} NEW --peer-urls URL`,
      verb: `Replace ${name}`,
      fields: [
        {
          name: "by",
          label: "Replacement",
          options: learners.map((learner) => ({ value: learner.id, text: nameOf(cluster, learner.id) })),
        },
      ],
      run: async ({ by = "" }) => {
        await this.api.change(`/nodes/${id}/replace`, { by }, shownOf(cluster), longMs);
        return `${nameOf(cluster, by)} has replaced ${name}.`;
      },
    });
  }

  private async join(address: string, isLearner: boolean, shown: Shown): Promise<string> {
    const request = { peerURLs: [urlOf(address)], isLearner };
    const { member } = await this.api.change<{ member: { ID: string } }>(
      "/v3/cluster/member/add",
      request,
      shown,
      longMs,
    );
    const id = BigInt(member.ID).toString(16);
    return `Member ${id} is expected at ${address}: start it with --initial-cluster-state existing and an empty data directory.`;
  }
}

const addressField: Field = {
  name: "address",
  label: "Peer URL of the new member",
  placeholder: "http://10.0.0.4:2380",
};

/** What a dialog showed. Members disagree about each other's health, so the page itself compares the effect of `action`. */
function shownOf(cluster: ClusterView, action?: Parameters<typeof effectOf>[1], id = ""): Shown {
  return {
    members: { leader: leaderOf(cluster)?.id ?? "0", voters: cluster.voters.flat().join() },
    holdsIn:
      action &&
      ((now) =>
        adviceAgainst(now, action, id) === "" &&
        effectOf(now, action, id).text === effectOf(cluster, action, id).text),
  };
}

/** Transfers leadership. An empty successor selects the follower with the longest log. */
function transferLeadership(cluster: ClusterView, leader: string, successor = ""): Effect {
  if (cluster.voters.flat().length === 1) return { isDangerous: false, text: "This needs another voter." };
  const name = nameOf(cluster, leader);
  const next = successor === "" ? "The follower with the longest log" : nameOf(cluster, successor);
  return {
    isDangerous: false,
    text: `${next} immediately replaces ${name} as the leader. Writes pause for a few milliseconds.`,
  };
}

function choiceView(facts: readonly string[], choices: readonly Choice[]): View {
  return h(
    "div",
    {},
    h(
      "ul",
      { class: choices.length === 0 ? "effect" : "facts" },
      facts.map((fact) => h("li", {}, fact)),
    ),
    h(
      "ul",
      { class: "choices" },
      choices.map(({ name, effect, begin }) =>
        h(
          "li",
          { key: name },
          begin === null ? quiet(name) : h("button", { type: "button", onclick: begin }, `${name}…`),
          h("p", {}, effect.isDangerous && [levelSign("critical"), " "], effect.text),
        ),
      ),
    ),
  );
}

/** The gateway's JSON has member IDs as decimal strings. */
function wireId(id: string): string {
  return BigInt(`0x${id}`).toString();
}

function urlOf(address: string): string {
  const trimmed = address.trim();
  return /^https?:\/\//.test(trimmed) ? trimmed : `http://${trimmed}`;
}
