/**
 * The dialog that shows the effect of a change to a schedule, and sends it after the user's confirmation.
 */

import { parseTiming, usesZone } from "@quorate/coordination/schedule-changes";
import { errorMessage } from "@quorate/foundation";
import { type Api, failureText } from "./api.ts";
import { nameOfGroup, scheduleOf } from "./coordination-records.ts";
import { type Child, h, valueOf } from "./dom.ts";
import { dayAndTimeText, levelSign } from "./formatting.ts";
import type { Group } from "./key-groups.ts";
import { changeSchedule, type ScheduleChange } from "./schedule-requests.ts";

export type ScheduleAction = ScheduleChange["action"];

/** `declared` applies only to a schedule that the application's code declares. */
type Description = { readonly verb: string; readonly effect: string; readonly declared?: string };

/** The name and the effect of each action. */
export const scheduleActions: Readonly<Record<ScheduleAction, Description>> = {
  run: {
    verb: "Run now",
    effect:
      "One replica runs the job once more, even if the schedule is paused. Unless runs may overlap, it waits for a run in progress.",
  },
  pause: {
    verb: "Pause",
    effect:
      "No replica starts a slot until the schedule is resumed, not even after a restart. Running jobs continue.",
  },
  resume: {
    verb: "Resume",
    effect:
      "Slots start again. Those of the pause are skipped, except for a single date, or if the option missed is all.",
  },
  cancel: {
    verb: "Cancel runs",
    effect:
      "The signals of running jobs are aborted. Waiting retries and a requested run are dropped. Later slots run as usual.",
  },
  reschedule: {
    verb: "Change",
    effect: "All replicas follow the new times from now on. Slots that are already due still run.",
    declared: "The change lasts until a replica starts with other times in its code.",
  },
  remove: {
    verb: "Remove",
    effect:
      "The schedule stops on all replicas. Running jobs are aborted, and the record of its runs is deleted.",
    declared: "A replica that still declares it creates it again at its next start.",
  },
};

/** What the dialog needs from the page. */
export type ScheduleDialogDeps = {
  readonly api: Api;
  readonly redraw: () => void;
  /** The wall clock of the member that serves the page. */
  readonly nowMs: () => number;
  /** Called after each attempt of a change. */
  readonly onAttempt: () => void;
};

type Draft = ScheduleChange & {
  readonly isOrphan: boolean;
  when: string;
  timezone: string;
  failure: string;
  isRunning: boolean;
};

/** The dialog, which is closed at first. */
export class ScheduleDialog {
  /** Null while the dialog is closed. The page carries it over to the same user's next login. */
  draft: Draft | null = null;
  private readonly deps: ScheduleDialogDeps;
  private opener: Element | null = null;

  constructor(deps: ScheduleDialogDeps) {
    this.deps = deps;
  }

  open(action: ScheduleAction, group: Group, isStored: boolean, isOrphan: boolean): void {
    const { cron = "", timezone = "UTC" } = scheduleOf(group) ?? {};
    this.draft = { action, group, isStored, isOrphan, when: cron, timezone, failure: "", isRunning: false };
    this.opener = document.activeElement;
    this.deps.redraw();
  }

  view(): Child {
    const { draft } = this;
    if (draft === null) return null;
    const { verb, effect, declared = "" } = scheduleActions[draft.action];
    return h(
      "dialog",
      {
        key: "schedule-dialog",
        "aria-labelledby": "schedule-dialog-title",
        onmounted: ({ currentTarget }) => (currentTarget as HTMLDialogElement).showModal(),
        onclose: () => this.close(),
      },
      h("h2", { id: "schedule-dialog-title" }, `${verb}: ${nameOfGroup(draft.group)}`),
      h(
        "form",
        {
          onsubmit: (event) => {
            event.preventDefault();
            if (!draft.isRunning) void this.submit(draft);
          },
        },
        h(
          "p",
          { class: "effect" },
          effect,
          !draft.isStored && ` ${declared}`,
          draft.isOrphan &&
            draft.action === "run" &&
            " No running replica has the job, so it runs only when one does.",
        ),
        draft.action === "reschedule" && this.timingFields(draft),
        draft.failure !== "" &&
          h(
            "p",
            { key: "failure", class: "failure", role: "alert" },
            levelSign("critical"),
            ` ${draft.failure}`,
          ),
        h(
          "div",
          { key: "buttons", class: "buttons" },
          h(
            "button",
            { type: "button", onclick: () => this.close() },
            draft.action === "cancel" || draft.isRunning ? "Close" : "Cancel",
          ),
          h(
            "button",
            { type: "submit", class: "main", disabled: draft.isRunning },
            draft.isRunning ? "Working…" : verb,
          ),
        ),
      ),
    );
  }

  private timingFields(draft: Draft): Child {
    const field = (name: "when" | "timezone", label: string): Child =>
      h(
        "label",
        { key: name },
        label,
        h("input", {
          ...{ name, value: draft[name], maxlength: 200, autocomplete: "off", spellcheck: "false" },
          oninput: (event) => {
            draft[name] = valueOf(event);
            draft.failure = "";
            this.deps.redraw();
          },
        }),
      );
    return [
      field(
        "when",
        "A cron expression, an interval (@every 90m, @every 7d from 2030-01-07T09:00Z), a date (@at 2030-01-31T12:00Z) or @manual",
      ),
      usesZone(draft.when) && field("timezone", "The time zone of the expression"),
      h("p", { key: "outlook", role: "status" }, draft.failure === "" && outlookOf(draft, this.deps.nowMs())),
    ];
  }

  private async submit(draft: Draft): Promise<void> {
    draft.isRunning = true;
    this.deps.redraw();
    try {
      await changeSchedule(this.deps.api, draft, this.deps.nowMs);
      draft.failure = "";
    } catch (error) {
      draft.failure = failureText(error).replace(/runNow\(\)$/, scheduleActions.run.verb);
      // The user may have closed the dialog meanwhile.
      this.draft ??= draft;
    }
    draft.isRunning = false;
    if (draft.failure === "" && this.draft === draft) this.close();
    this.deps.redraw();
    this.deps.onAttempt();
  }

  private close(): void {
    this.draft = null;
    this.deps.redraw();
    // Wait until the dialog has closed.
    queueMicrotask(() => (this.opener as HTMLElement | null)?.focus());
  }
}

/** The first slot of the times that the user has typed, or what is wrong with them. */
function outlookOf({ when, timezone }: Draft, nowMs: number): string {
  try {
    if (when.trim() === "@manual") return "The job runs only on request.";
    const nextMs = parseTiming(when, timezone, "UTC", nowMs).slots.next(nowMs);
    return nextMs === null
      ? "These times have no slot in the future."
      : `Next run (local time): ${dayAndTimeText(nextMs)}`;
  } catch (error) {
    return errorMessage(error);
  }
}
