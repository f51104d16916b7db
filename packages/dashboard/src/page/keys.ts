/**
 * The key browser: a tree of keys split at slashes, and one value at a time. It uses serializable reads from the member
 * that serves the page, which work without a quorum but may be slightly stale.
 */

import { sizeText } from "../assessment.ts";
import type { Api } from "./api.ts";
import { bytesOf, endOfPrefix, fromBase64, hexRows, keyText, startsWith, textIn, toBase64 } from "./bytes.ts";
import { type Child, h, type View, valueOf } from "./dom.ts";
import { editableBytesMax, KeyEditor } from "./key-editor.ts";
import { type KeyJson, leaseOf, type RangeJson, readRange } from "./key-store.ts";
import { LazyResult } from "./lazy-result.ts";
import { ReadableKeys } from "./readable-keys.ts";

const slash = 0x2f;
/** The number of entries per page, and of keys read per request. */
const pageEntries = 100;
const batchKeys = 200;
const requestsMax = 30;
/** The first limit applies until the user requests more; the second always applies. */
const shortBytes = 4096;
const longBytes = 256 * 1024;

/** A key, or all keys under a prefix that ends in a slash. */
type Entry = { readonly bytes: Uint8Array; readonly isFolder: boolean; readonly count: number | null };
/** `next`: the first key of the next page; null on the last page. */
type Page = {
  readonly entries: readonly Entry[];
  readonly next: Uint8Array | null;
  readonly readable: ReadableKeys;
};
type Shown = { readonly key: Uint8Array; readonly found: KeyJson | null; readonly value: Uint8Array };

/** The key browser. */
export class Keys {
  readonly editor: KeyEditor;
  private readonly api: Api;
  private readonly redraw: () => void;
  private readonly page: LazyResult<Page>;
  private readonly shown: LazyResult<Shown>;
  private prefix = new Uint8Array();
  private typed = "";
  /** Until the user or the permissions have chosen a prefix. */
  private isAtStart = true;
  private isHex = false;
  private isLong = false;

  constructor(api: Api, redraw: () => void) {
    this.api = api;
    this.redraw = redraw;
    this.page = new LazyResult(redraw);
    this.shown = new LazyResult(redraw);
    this.editor = new KeyEditor(api, redraw, (key) => {
      this.loadPage();
      this.show(key);
    });
  }

  /** Reloads the current view. */
  open(): void {
    this.loadPage();
    if (this.shown.result !== null) this.show(this.shown.result.key);
  }

  /** Lists the keys under a prefix. */
  go(prefix: Uint8Array): void {
    this.isAtStart = false;
    this.prefix = prefix.slice();
    this.typed = textIn(prefix) ?? "";
    this.shown.clear();
    this.loadPage(0);
  }

  view(): Child {
    return h(
      "section",
      { key: "keys", class: "keys", "aria-labelledby": "keys-title" },
      h(
        "div",
        { class: "head" },
        h("h2", { id: "keys-title" }, "Keys"),
        this.page.result?.readable.mayChangeAny === true &&
          h(
            "button",
            { key: "new", type: "button", onclick: () => this.editor.create(this.prefix) },
            "New key…",
          ),
        h("button", { key: "refresh", type: "button", onclick: () => this.open() }, "Refresh"),
      ),
      h(
        "form",
        {
          class: "search",
          role: "search",
          onsubmit: (event) => {
            event.preventDefault();
            this.go(bytesOf(this.typed));
          },
        },
        h(
          "label",
          {},
          "Key prefix",
          h("input", {
            type: "search",
            value: this.typed,
            placeholder: "all",
            autocomplete: "off",
            spellcheck: "false",
            oninput: (event) => {
              this.typed = valueOf(event);
            },
          }),
        ),
        h("button", { type: "submit" }, "Show"),
      ),
      this.path(),
      this.page.result?.readable.notice(this.prefix, "keys") ?? null,
      h(
        "div",
        { class: "columns browser" },
        h(
          "div",
          { class: "entries" },
          this.page.view((page) => this.entries(page)),
        ),
        h(
          "div",
          { class: "value", "aria-live": "polite" },
          this.shown.view((shown) => this.value(shown)),
        ),
      ),
    );
  }

  private path(): View {
    const places = [...this.prefix.keys()].filter((at) => this.prefix[at] === slash && at > 0);
    const steps = [0, ...places.map((at) => at + 1)];
    return h(
      "nav",
      { class: "path", "aria-label": "Key path" },
      steps.map((end, at) =>
        h(
          "button",
          { key: String(end), type: "button", onclick: () => this.go(this.prefix.slice(0, end)) },
          end === 0 ? "all keys" : keyText(this.prefix.slice(steps[at - 1], end)),
        ),
      ),
      steps.at(-1) !== this.prefix.length && h("span", {}, `${keyText(this.prefix.slice(steps.at(-1)))}…`),
    );
  }

  private entries({ entries, next, readable }: Page): Child {
    if (entries.length === 0)
      return readable.touches(this.prefix) && h("p", { class: "quiet" }, "There are no such keys.");
    return [
      h(
        "ul",
        {},
        entries.map((entry) => this.entry(entry)),
      ),
      next !== null &&
        h(
          "button",
          { type: "button", onclick: () => void this.page.load(() => this.list(readable, next, entries)) },
          "More…",
        ),
    ];
  }

  private entry({ bytes, isFolder, count }: Entry): View {
    const chosen = this.shown.result?.key;
    const isChosen =
      !isFolder && chosen !== undefined && chosen.length === bytes.length && startsWith(chosen, bytes);
    const open = (): void => {
      if (isFolder) this.go(bytes);
      else this.show(bytes);
    };
    return h(
      "li",
      { key: toBase64(bytes) },
      h(
        "button",
        {
          type: "button",
          class: isFolder ? "folder" : "",
          "aria-current": isChosen && "true",
          onclick: open,
        },
        h("span", { class: "name" }, keyText(bytes.subarray(this.prefix.length)) || keyText(bytes)),
        count !== null &&
          h("span", { class: "quiet" }, `${count.toLocaleString("en")} ${count === 1 ? "key" : "keys"}`),
      ),
    );
  }

  private value({ key, found, value }: Shown): Child {
    if (found === null) return h("p", { class: "quiet" }, `${keyText(key)} was deleted.`);
    const limit = this.isLong ? longBytes : shortBytes;
    const cut = value.subarray(0, limit);
    const text = textIn(this.isWhole(value, limit) ? value : withoutPartialCharacter(cut));
    const isHex = this.isHex || text === null;
    const lease = leaseOf(found);
    const facts = [
      sizeText(value.length),
      `version ${found.version}`,
      `written at revision ${found.mod_revision}`,
      `created at ${found.create_revision}`,
      ...(lease === null ? [] : [`lease ${lease}`]),
    ];
    return [
      h("h3", { class: "key" }, keyText(key)),
      h("p", { class: "quiet" }, facts.join(" · ")),
      this.page.result?.readable.mayChange(key) === true && this.changeButtons(found, value.length),
      h(
        "div",
        { class: "choice", role: "group", "aria-label": "Show the value as" },
        [false, true].map((hex) =>
          h(
            "button",
            {
              key: String(hex),
              type: "button",
              "aria-pressed": String(isHex === hex),
              disabled: !hex && text === null,
              onclick: () => {
                this.isHex = hex;
                this.redraw();
              },
            },
            hex ? "Hex" : "Text",
          ),
        ),
      ),
      value.length === 0
        ? h("p", { class: "quiet" }, "The value is empty.")
        : h("pre", { tabindex: 0, "aria-label": "Value" }, isHex ? hexRows(cut) : text),
      !this.isWhole(value, limit) &&
        h(
          "p",
          { class: "cut" },
          `These are the first ${limit.toLocaleString("en")} of ${value.length.toLocaleString("en")} bytes. `,
          !this.isLong &&
            h(
              "button",
              {
                type: "button",
                onclick: () => {
                  this.isLong = true;
                  this.redraw();
                },
              },
              "Show more",
            ),
        ),
    ];
  }

  private changeButtons(found: KeyJson, valueBytes: number): View {
    const isTooLarge = valueBytes > editableBytesMax;
    return h(
      "div",
      { key: "changes", class: "changes" },
      h("button", { type: "button", disabled: isTooLarge, onclick: () => this.editor.edit(found) }, "Edit…"),
      h("button", { type: "button", onclick: () => this.editor.delete(found) }, "Delete…"),
      isTooLarge &&
        h("span", { class: "quiet" }, `Use quorate put for values above ${sizeText(editableBytesMax)}.`),
    );
  }

  private isWhole(value: Uint8Array, limit: number): boolean {
    return value.length <= limit;
  }

  /** Lists at least `count` entries if there are so many: by default, as many as are shown. */
  private loadPage(count = this.page.result?.entries.length ?? 0): void {
    void this.page.load(async () => {
      const readable = await ReadableKeys.load(this.api);
      const [only, other] = readable.starts;
      if (this.isAtStart && only?.at(-1) === slash && other === undefined && readable.covers(only)) {
        this.prefix = only.slice();
        this.typed = textIn(only) ?? "";
      }
      this.isAtStart = false;
      const { prefix } = this;
      let page = await this.list(readable, prefix, []);
      while (page.next !== null && page.entries.length < count && prefix === this.prefix)
        page = await this.list(readable, page.next, page.entries);
      return page;
    });
  }

  private show(key: Uint8Array): void {
    this.isLong = false;
    void this.shown.load(async () => {
      const { kvs = [] } = await readRange(this.api, { key: toBase64(key) });
      const found = kvs[0] ?? null;
      return { key, found, value: fromBase64(found?.value ?? "") };
    });
  }

  /** Lists entries from a key onwards, skipping the keys below each slash. */
  private async list(readable: ReadableKeys, from: Uint8Array, before: readonly Entry[]): Promise<Page> {
    const { prefix } = this;
    const end = prefix.length === 0 ? Uint8Array.of(0) : endOfPrefix(prefix);
    const entries: Entry[] = [];
    let next: Uint8Array | null = from.length === 0 ? Uint8Array.of(0) : from;
    for (
      let questions = 0;
      next !== null && entries.length < pageEntries && questions < requestsMax;
      questions++
    ) {
      const { kvs = [], more = false } = await readable.read(next, end, {
        limit: batchKeys,
        keys_only: true,
      });
      let folder: Uint8Array | null = null;
      let last: Uint8Array = next;
      for (const { key: text } of kvs) {
        const key = fromBase64(text);
        last = key;
        if (folder !== null && startsWith(key, folder)) continue;
        if (entries.length === pageEntries) {
          // What does not fit begins the next page.
          return { entries: [...before, ...(await this.counted(readable, entries))], next: key, readable };
        }
        // A slash at the beginning belongs to the first name.
        const at = key.indexOf(slash, prefix.length + 1);
        folder = at < 0 ? null : key.slice(0, at + 1);
        entries.push({ bytes: folder ?? key, isFolder: folder !== null, count: null });
      }
      next = !more ? null : folder === null ? Uint8Array.of(...last, 0) : endOfPrefix(folder);
      if (next?.length === 1 && next[0] === 0) next = null;
    }
    return { entries: [...before, ...(await this.counted(readable, entries))], next, readable };
  }

  /** Adds the number of keys under each prefix that is wholly readable. Members count keys without reading them. */
  private async counted(readable: ReadableKeys, entries: readonly Entry[]): Promise<readonly Entry[]> {
    const folders = entries.filter(({ bytes, isFolder }) => isFolder && readable.covers(bytes));
    if (folders.length === 0) return entries;
    const success = folders.map(({ bytes }) => ({
      request_range: {
        key: toBase64(bytes),
        range_end: toBase64(endOfPrefix(bytes)),
        count_only: true,
        serializable: true,
      },
    }));
    try {
      const { responses = [] } = await this.api.post<{
        responses?: readonly { response_range?: RangeJson }[];
      }>("/v3/kv/txn", { success });
      return entries.map((entry) => {
        const at = folders.indexOf(entry);
        return at < 0 ? entry : { ...entry, count: Number(responses[at]?.response_range?.count ?? 0) };
      });
    } catch {
      return entries;
    }
  }
}

/** Drops a multi-byte character that the truncation has split, so that the rest can be decoded. */
function withoutPartialCharacter(bytes: Uint8Array): Uint8Array {
  let end = bytes.length;
  while (end > 0 && end > bytes.length - 4 && ((bytes[end - 1] as number) & 0xc0) === 0x80) end--;
  return end > 0 && (bytes[end - 1] as number) >= 0xc0 ? bytes.subarray(0, end - 1) : bytes;
}
