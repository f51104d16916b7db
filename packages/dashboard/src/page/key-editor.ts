/**
 * The dialog that creates, edits or deletes one key. Every change is a compare-and-swap against the version that the user saw.
 */

import { mapEntryProblem } from "@quorate/coordination/key-layout";
import { sizeText } from "../assessment.ts";
import { type Api, failureText, readPrefix } from "./api.ts";
import { bytesOf, editableText, fromBase64, fromHex, hexText, keyText } from "./bytes.ts";
import { type Child, h, type View, valueOf } from "./dom.ts";
import { levelSign } from "./formatting.ts";
import { changeKey, type KeyJson, leaseOf } from "./key-store.ts";

/** The largest value that the dialog edits. */
export const editableBytesMax = 256 * 1024;
const previewBytes = 1024;

const labels = {
  create: { title: "New key", verb: "Create", verbAfterConflict: "Create" },
  edit: { title: "Edit key", verb: "Save", verbAfterConflict: "Overwrite" },
  delete: { title: "Delete key", verb: "Delete", verbAfterConflict: "Delete anyway" },
};

/** The state of an open dialog. */
type Draft = {
  readonly kind: keyof typeof labels;
  /** The key of an edit or a deletion. */
  readonly key: Uint8Array | null;
  /** The key of a creation, as typed. */
  name: string;
  text: string;
  isHex: boolean;
  /** The version that the change is compared with. Null for a new key, and for one that was deleted meanwhile. */
  seen: KeyJson | null;
  hasConflict: boolean;
  failure: string;
  isRunning: boolean;
};

/** The dialog, which is closed at first. */
export class KeyEditor {
  /** Null while the dialog is closed. The page carries it over to the same user's next login. */
  draft: Draft | null = null;
  private readonly api: Api;
  private readonly redraw: () => void;
  private readonly onAttempt: (key: Uint8Array) => void;
  private opener: Element | null = null;

  /** `onAttempt` is called with the key after a change or a conflict. */
  constructor(api: Api, redraw: () => void, onAttempt: (key: Uint8Array) => void) {
    this.api = api;
    this.redraw = redraw;
    this.onAttempt = onAttempt;
  }

  /** Opens the dialog for a new key that begins with `prefix`. */
  create(prefix: Uint8Array): void {
    this.open("create", null, { name: editableText(prefix) ?? "" });
  }

  /** Opens the dialog with the key's value: as text if that is lossless, and otherwise in hexadecimal. */
  edit(seen: KeyJson): void {
    const value = fromBase64(seen.value ?? "");
    const text = editableText(value);
    this.open("edit", seen, { text: text ?? hexText(value), isHex: text === null });
  }

  /** Opens the confirmation of a deletion. */
  delete(seen: KeyJson): void {
    this.open("delete", seen, {});
  }

  view(): Child {
    const { draft } = this;
    if (draft === null) return null;
    const { kind, key, seen, hasConflict, failure, isRunning } = draft;
    const { title, verb, verbAfterConflict } = labels[kind];
    // Creating it again would drop its lease, and could revive a lock that nobody releases.
    const isGone = key !== null && seen === null;
    return h(
      "dialog",
      {
        key: "key-editor",
        class: "key-editor",
        "aria-labelledby": "key-editor-title",
        onmounted: ({ currentTarget }) => (currentTarget as HTMLDialogElement).showModal(),
        onclose: () => this.close(),
      },
      h("h2", { id: "key-editor-title" }, title),
      h(
        "form",
        {
          onsubmit: (event) => {
            event.preventDefault();
            if (!isRunning && !isGone) void this.submit(draft);
          },
        },
        key === null ? nameField(draft) : h("p", { key: "key" }, h("code", {}, keyText(key))),
        kind !== "delete" && this.valueField(draft),
        seen !== null && h("p", { key: "effect", class: "quiet" }, effectOf(kind, seen)),
        hasConflict && conflictView(seen),
        failure !== "" &&
          h("p", { key: "failure", class: "failure", role: "alert" }, levelSign("critical"), ` ${failure}`),
        h(
          "div",
          { key: "buttons", class: "buttons" },
          h("button", { type: "button", onclick: () => this.close() }, isRunning ? "Close" : "Cancel"),
          h(
            "button",
            {
              type: "submit",
              class: kind === "delete" || hasConflict ? "dangerous" : "main",
              disabled: isRunning || isGone,
            },
            isRunning ? "Working…" : hasConflict ? verbAfterConflict : verb,
          ),
        ),
      ),
    );
  }

  private valueField(draft: Draft): View {
    return h(
      "div",
      { key: "value" },
      h(
        "label",
        {},
        draft.isHex ? "Value, as pairs of hexadecimal digits" : "Value",
        h("textarea", {
          name: "value",
          rows: 10,
          spellcheck: "false",
          autocapitalize: "off",
          value: draft.text,
          oninput: (event) => {
            draft.text = valueOf(event);
          },
        }),
      ),
      h(
        "div",
        { class: "choice", role: "group", "aria-label": "Edit the value as" },
        [false, true].map((isHex) =>
          h(
            "button",
            {
              type: "button",
              "aria-pressed": String(draft.isHex === isHex),
              onclick: () => {
                if (draft.isHex !== isHex) draft.failure = switchNotation(draft);
                this.redraw();
              },
            },
            isHex ? "Hex" : "Text",
          ),
        ),
      ),
    );
  }

  private async submit(draft: Draft): Promise<void> {
    const key = draft.key ?? bytesOf(draft.name);
    const value = draft.kind === "delete" ? null : valueIn(draft);
    draft.failure = draft.kind === "delete" ? "" : problemOf(value);
    const mayHideEntry = draft.failure === "" && value !== null && mapEntryProblem(key, value, null) !== "";
    const entryProblem = mayHideEntry
      ? mapEntryProblem(key, value) || mapEntryProblem(key, value, await readPrefix(this.api))
      : "";
    if (entryProblem !== "") draft.failure = `Nothing was changed: ${entryProblem}.`;
    draft.isRunning = draft.failure === "";
    this.redraw();
    if (!draft.isRunning) return;
    let isApplied = false;
    try {
      const outcome = await changeKey(this.api, key, draft.seen, value);
      if (outcome.isApplied) {
        isApplied = true;
        if (this.draft === draft) this.close();
      } else if (draft.kind === "create") {
        draft.failure = "This key already exists. Choose another name, or cancel and edit it.";
      } else {
        draft.seen = outcome.current;
        draft.hasConflict = true;
      }
      this.onAttempt(key);
    } catch (error) {
      draft.failure = failureText(error);
    }
    // The user may have closed the dialog meanwhile, and must still learn of a failure.
    if (!isApplied) this.draft ??= draft;
    draft.isRunning = false;
    this.redraw();
  }

  private open(kind: Draft["kind"], seen: KeyJson | null, fields: Partial<Draft>): void {
    const key = seen === null ? null : fromBase64(seen.key);
    const blank = { name: "", text: "", isHex: false, hasConflict: false, failure: "", isRunning: false };
    this.draft = { ...blank, ...fields, kind, key, seen };
    this.opener = document.activeElement;
    this.redraw();
  }

  private close(): void {
    this.draft = null;
    this.redraw();
    // Wait until the dialog has closed.
    queueMicrotask(() => (this.opener as HTMLElement | null)?.focus());
  }
}

function nameField(draft: Draft): View {
  return h(
    "label",
    { key: "name" },
    "Key",
    h("input", {
      name: "key",
      required: true,
      autocomplete: "off",
      autocapitalize: "off",
      spellcheck: "false",
      value: draft.name,
      oninput: (event) => {
        draft.name = valueOf(event);
      },
    }),
  );
}

function effectOf(kind: Draft["kind"], seen: KeyJson): string {
  const lease = leaseOf(seen);
  if (kind === "edit") return lease === null ? "" : `The key keeps its lease ${lease}, and expires with it.`;
  const effect = `Deletes this key and its value of ${sizeText(fromBase64(seen.value ?? "").length)}.`;
  return lease === null
    ? effect
    : `${effect} It belongs to lease ${lease}: if it is a lock or a permit, another client can take it while its holder still works.`;
}

function conflictView(current: KeyJson | null): View {
  const value = fromBase64(current?.value ?? "");
  const preview = value.subarray(0, previewBytes);
  const text =
    current === null
      ? "Nothing was changed: the key was deleted after you opened it."
      : `Nothing was changed: the key was written at revision ${current.mod_revision}, after you opened it. Its value is now:`;
  return h(
    "div",
    { key: "conflict", class: "conflict", role: "alert" },
    h("p", { class: "failure" }, levelSign("warning"), ` ${text}`),
    current !== null &&
      h(
        "pre",
        { tabindex: 0 },
        editableText(value)?.slice(0, previewBytes) ?? hexText(preview),
        value.length > previewBytes && "…",
      ),
  );
}

/** Null if the hexadecimal digits are malformed. */
function valueIn({ text, isHex }: Draft): Uint8Array | null {
  return isHex ? fromHex(text) : bytesOf(text);
}

/** Empty if the value can be saved. */
function problemOf(value: Uint8Array | null): string {
  if (value === null) return "The value must consist of pairs of hexadecimal digits, such as 00 ff.";
  if (value.length <= editableBytesMax) return "";
  return `The value has ${value.length.toLocaleString("en")} bytes, and the dashboard saves up to ${editableBytesMax.toLocaleString("en")}. Use quorate put.`;
}

/** Converts the draft between text and hexadecimal. Returns why that is not possible, or an empty string. */
function switchNotation(draft: Draft): string {
  const value = valueIn(draft);
  if (value === null || value.length > editableBytesMax) return problemOf(value);
  const text = draft.isHex ? editableText(value) : hexText(value);
  if (text === null)
    return "The value is not UTF-8 or contains control characters, so it can be edited only as hex.";
  draft.text = text;
  draft.isHex = !draft.isHex;
  return "";
}
