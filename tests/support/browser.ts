/** Reads, clicks and types in a page in headless Chromium, through the DevTools protocol over a pipe. */

import { type ChildProcess } from "node:child_process";
import { once } from "node:events";
import { rmSync } from "node:fs";
import type { Readable, Writable } from "node:stream";
import { isInstalled, Subprocess, scratch } from "@quorate/testkit";

/** The reason to skip browser tests, or false. */
export const noChromium: string | false =
  !isInstalled("chromium") && "chromium is not on PATH (on Debian: apt-get install chromium)";

const waitMs = 60_000;
const lookMs = 50;

type Message = {
  readonly id?: number;
  readonly method?: string;
  readonly params?: { readonly exceptionDetails?: unknown; readonly entry?: { readonly text?: string } };
  readonly result?: unknown;
  readonly error?: { readonly message: string };
};

/** The window size in pixels. */
export type WindowSize = { readonly width: number; readonly height: number; readonly isDark?: boolean };

type Waiting = { readonly resolve: (value: unknown) => void; readonly reject: (error: Error) => void };

/** One page in a browser of its own. */
export class Browser {
  private readonly child: ChildProcess;
  private readonly profile: string;
  private readonly answers = new Map<number, Waiting>();
  /** The errors that the page reported. */
  readonly complaints: string[] = [];
  private session = "";
  private last = 0;

  private constructor(child: ChildProcess, profile: string) {
    this.child = child;
    this.profile = profile;
    let rest = "";
    (child.stdio[4] as Readable).setEncoding("utf8").on("data", (piece: string) => {
      const messages = (rest + piece).split("\0");
      rest = messages.pop() ?? "";
      for (const message of messages) this.take(JSON.parse(message) as Message);
    });
    child.once("exit", () => {
      for (const { reject } of this.answers.values()) reject(new Error("the browser has ended"));
    });
  }

  /**
   * Starts the browser with an empty page. It resolves every name under `.test` to 127.0.0.1.
   * @param profile its profile and home folder, which {@link stop} removes
   */
  static async start(profile: string = scratch()): Promise<Browser> {
    const flags = [
      "--headless",
      "--no-sandbox",
      "--disable-gpu",
      "--no-first-run",
      "--remote-debugging-pipe",
      "--host-resolver-rules=MAP *.test 127.0.0.1",
    ];
    const quiet = ["--disable-background-networking", "--disable-component-update", "--disable-sync"];
    const { child } = new Subprocess(
      ["chromium", ...flags, ...quiet, `--user-data-dir=${profile}`, "about:blank"],
      {
        stdio: ["ignore", "ignore", "ignore", "pipe", "pipe"],
        env: { ...process.env, HOME: profile },
      },
    );
    const browser = new Browser(child, profile);
    const { targetInfos } = (await browser.send("Target.getTargets")) as {
      targetInfos: readonly { readonly targetId: string; readonly type: string }[];
    };
    const page = targetInfos.find(({ type }) => type === "page");
    const attached = await browser.send("Target.attachToTarget", { targetId: page?.targetId, flatten: true });
    browser.session = (attached as { sessionId: string }).sessionId;
    await Promise.all(["Page.enable", "Runtime.enable", "Log.enable"].map((method) => browser.send(method)));
    return browser;
  }

  /** Opens an address. */
  async open(url: string): Promise<void> {
    await this.send("Page.navigate", { url });
  }

  async resize({ width, height, isDark = false }: WindowSize): Promise<void> {
    const screen = { width, height, deviceScaleFactor: 1, mobile: width < 500 };
    await this.send("Emulation.setDeviceMetricsOverride", screen);
    const features = [{ name: "prefers-color-scheme", value: isDark ? "dark" : "light" }];
    await this.send("Emulation.setEmulatedMedia", { features });
  }

  /** The value of an expression in the page. */
  async evaluate<Value>(expression: string): Promise<Value> {
    const options = { expression, awaitPromise: true, returnByValue: true };
    const { result, exceptionDetails } = (await this.send("Runtime.evaluate", options)) as {
      result: { readonly value: Value; readonly description?: string };
      exceptionDetails?: unknown;
    };
    if (exceptionDetails !== undefined) throw new Error(`${expression}: ${result.description}`);
    return result.value;
  }

  /** The visible text of an element or of the whole page. Empty if the element does not exist. */
  text(selector = "body"): Promise<string> {
    return this.evaluate(`document.querySelector(${JSON.stringify(selector)})?.innerText ?? ""`);
  }

  /** Resolves with an element's text once it matches the pattern. */
  async sees(pattern: RegExp, selector = "body"): Promise<string> {
    const untilMs = performance.now() + waitMs;
    for (;;) {
      // A link that was just pressed may replace the page during the call.
      const text = await this.text(selector).catch((error: unknown) => {
        if (!/target navigated/.test(String(error)) || performance.now() > untilMs) throw error;
        return null;
      });
      if (text === null) continue;
      if (pattern.test(text)) return text;
      if (performance.now() > untilMs)
        throw new Error(`${pattern} was not seen in ${selector}:\n${text}\n${this.complaints.join("\n")}`);
      await new Promise((resolve) => setTimeout(resolve, lookMs));
    }
  }

  /** Clicks the button or link with a matching name, once it exists and is enabled. */
  async press(name: RegExp, within = "body"): Promise<void> {
    const find = `[...document.querySelectorAll(${JSON.stringify(`${within} :is(button, a, summary)`)})]
      .find((one) => !one.disabled && ${name}.test(one.getAttribute("aria-label") ?? one.textContent))`;
    const untilMs = performance.now() + waitMs;
    while (
      !(await this.evaluate<boolean>(
        `(() => { const found = ${find}; found?.click(); return found !== undefined; })()`,
      ))
    ) {
      if (performance.now() > untilMs) throw new Error(`there is no ${name} to press:\n${await this.text()}`);
      await new Promise((resolve) => setTimeout(resolve, lookMs));
    }
  }

  /** Types into the field that a selector finds. */
  async type(selector: string, text: string): Promise<void> {
    await this.evaluate(
      `(() => { const field = document.querySelector(${JSON.stringify(selector)}); field.focus(); field.select(); })()`,
    );
    await this.send("Input.insertText", { text });
  }

  /** Presses and releases a key, as a keyboard does. */
  async key(key: " " | "Enter" | "Tab"): Promise<void> {
    const code = { " ": 32, Enter: 13, Tab: 9 }[key];
    const event = { key, code: key === " " ? "Space" : key, windowsVirtualKeyCode: code };
    await this.send("Input.dispatchKeyEvent", { ...event, type: "keyDown", text: String.fromCharCode(code) });
    await this.send("Input.dispatchKeyEvent", { ...event, type: "keyUp" });
  }

  /** Saves downloads in a folder. */
  async downloadTo(downloadPath: string): Promise<void> {
    await this.send("Page.setDownloadBehavior", { behavior: "allow", downloadPath });
  }

  /** Takes a screenshot of the full page or of the viewport. */
  async picture(isWhole = true, format: "png" | "webp" = "png"): Promise<Buffer> {
    const options = { format, captureBeyondViewport: isWhole, ...(format === "webp" ? { quality: 80 } : {}) };
    const { cssContentSize } = (await this.send("Page.getLayoutMetrics")) as {
      cssContentSize: { readonly width: number; readonly height: number };
    };
    const clip = { x: 0, y: 0, ...cssContentSize, scale: 1 };
    const { data } = (await this.send("Page.captureScreenshot", {
      ...options,
      ...(isWhole ? { clip } : {}),
    })) as {
      data: string;
    };
    return Buffer.from(data, "base64");
  }

  /** Stops the browser. */
  async stop(): Promise<void> {
    const isOver = this.child.exitCode !== null || this.child.signalCode !== null;
    const ended = isOver ? null : once(this.child, "exit");
    this.child.kill("SIGKILL");
    await ended;
    rmSync(this.profile, { recursive: true, force: true, maxRetries: 5 });
  }

  private send(method: string, params: object = {}): Promise<unknown> {
    const id = ++this.last;
    const target = this.session === "" ? {} : { sessionId: this.session };
    (this.child.stdio[3] as Writable).write(`${JSON.stringify({ id, method, params, ...target })}\0`);
    return new Promise((resolve, reject) => this.answers.set(id, { resolve, reject }));
  }

  private take({ id, method, params, result, error }: Message): void {
    if (method === "Runtime.exceptionThrown") this.complaints.push(JSON.stringify(params?.exceptionDetails));
    if (method === "Log.entryAdded") this.complaints.push(params?.entry?.text ?? "");
    if (id === undefined) return;
    const waiting = this.answers.get(id);
    this.answers.delete(id);
    if (error === undefined) waiting?.resolve(result);
    else waiting?.reject(new Error(error.message));
  }
}
