/**
 * The dialog that runs, pauses or resumes a schedule. It changes the record by compare-and-swap, as the client does.
 */

import { formatState, scheduleKeys, withPause, withRequest } from "@quorate/client/schedule-state";
import { errorMessage } from "@quorate/foundation";
import { type Api, ApiError } from "./api.ts";
import { bytesOf, toBase64 } from "./bytes.ts";
import { nameOfGroup, stateOf } from "./coordination-records.ts";
import { type Child, h } from "./dom.ts";
import { levelSign } from "./formatting.ts";
import type { Group } from "./key-groups.ts";
import { changeKey, readRange } from "./key-store.ts";

/** The name and the effect of each action. */
export const scheduleActions = {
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
      "Slots start again. Those that were due during the pause count as missed: the option missed decides whether they run.",
  },
} as const;

export type ScheduleAction = keyof typeof scheduleActions;

/** What the dialog needs from the page. */
export type ScheduleDialogDeps = {
  readonly api: Api;
  readonly redraw: () => void;
  /** The wall clock of the member that serves the page. */
  readonly nowMs: () => number;
  /** Called after each attempt of a change. */
  readonly onAttempt: () => void;
};

type Draft = { readonly action: ScheduleAction; readonly group: Group; failure: string; isRunning: boolean };

const conflictsMax = 10;

/** The dialog, which is closed at first. */
export class ScheduleDialog {
  private readonly deps: ScheduleDialogDeps;
  private draft: Draft | null = null;
  private opener: Element | null = null;

  constructor(deps: ScheduleDialogDeps) {
    this.deps = deps;
  }

  open(action: ScheduleAction, group: Group): void {
    this.draft = { action, group, failure: "", isRunning: false };
    this.opener = document.activeElement;
    this.deps.redraw();
  }

  view(): Child {
    const { draft } = this;
    if (draft === null) return null;
    const { verb, effect } = scheduleActions[draft.action];
    return h(
      "dialog",
      {
        key: "schedule-dialog",
        "aria-labelledby": "schedule-dialog-title",
        onmounted: ({ currentTarget }) => (currentTarget as HTMLDialogElement).showModal(),
        onclose: () => this.close(),
      },
      h("h2", { id: "schedule-dialog-title" }, `${verb}: ${nameOfGroup(draft.group)}`),
      h("p", { class: "effect" }, effect),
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
        h("button", { type: "button", onclick: () => this.close() }, "Cancel"),
        h(
          "button",
          {
            type: "button",
            class: "main",
            disabled: draft.isRunning,
            onclick: () => void this.submit(draft),
          },
          draft.isRunning ? "Working…" : verb,
        ),
      ),
    );
  }

  private async submit(draft: Draft): Promise<void> {
    draft.isRunning = true;
    this.deps.redraw();
    try {
      draft.failure = await this.change(draft);
    } catch (error) {
      const isRejected = error instanceof ApiError && error.status >= 400 && error.status < 500;
      draft.failure = isRejected
        ? `Nothing was changed: ${errorMessage(error)}`
        : `${errorMessage(error)}. The change may still take effect, so check the schedule before you try again.`;
    }
    draft.isRunning = false;
    if (draft.failure === "" && this.draft === draft) this.close();
    this.deps.onAttempt();
  }

  /** Resolves to why nothing was changed, or to an empty text. Runs change the record too, so a conflict is retried. */
  private async change({ action, group }: Draft): Promise<string> {
    const { api, nowMs } = this.deps;
    const key = Uint8Array.of(...group.path, ...bytesOf(scheduleKeys.state));
    let seen = (await readRange(api, { key: toBase64(key), serializable: false })).kvs?.[0] ?? null;
    for (let conflicts = 0; conflicts < conflictsMax; conflicts++) {
      const before = stateOf(seen);
      if (before === null) return "Nothing was changed: the schedule's record is gone or cannot be read.";
      const state =
        action === "run" ? withRequest(before, nowMs()) : withPause(before, action === "pause", nowMs());
      if (state === before) return "";
      const outcome = await changeKey(api, key, seen, bytesOf(formatState(state)));
      if (outcome.isApplied) return "";
      seen = outcome.current;
    }
    return "Nothing was changed, because the replicas kept changing the schedule. Try again.";
  }

  private close(): void {
    this.draft = null;
    this.deps.redraw();
    // Wait until the dialog has closed.
    queueMicrotask(() => (this.opener as HTMLElement | null)?.focus());
  }
}
