/**
 * Data that are loaded from the member on demand, with their state: loading, loaded or failed.
 */

import { errorMessage } from "@quorate/foundation";
import { type Child, h } from "./dom.ts";
import { levelSign } from "./formatting.ts";

/** The result of a request. If requests overlap, the latest one wins. */
export class LazyResult<Result> {
  result: Result | null = null;
  private failure = "";
  private generation = 0;
  private isWaiting = false;
  private readonly redraw: () => void;

  constructor(redraw: () => void) {
    this.redraw = redraw;
  }

  /** Sends a request. The previous result stays visible until the response arrives. */
  async load(request: () => Promise<Result>): Promise<void> {
    this.failure = "";
    await this.send(request);
  }

  /** Sends a request unless one is pending. An error also stays visible until the response arrives. */
  async reload(request: () => Promise<Result>): Promise<void> {
    if (!this.isWaiting) await this.send(request);
  }

  private async send(request: () => Promise<Result>): Promise<void> {
    const generation = ++this.generation;
    this.isWaiting = true;
    this.redraw();
    let failure = "";
    let result: Result | null = null;
    try {
      result = await request();
    } catch (error) {
      failure = errorMessage(error);
    }
    if (generation !== this.generation) return;
    this.result = result;
    this.failure = failure;
    this.isWaiting = false;
    this.redraw();
  }

  /** Discards the result and any pending request. */
  clear(): void {
    this.generation++;
    this.result = null;
    this.failure = "";
    this.isWaiting = false;
  }

  /** Renders the result, the error, or a loading notice. */
  view(show: (result: Result) => Child): Child {
    if (this.failure !== "")
      return h("p", { class: "failure", role: "alert" }, levelSign("warning"), ` ${this.failure}`);
    if (this.result !== null) return show(this.result);
    return this.isWaiting && h("p", { class: "quiet" }, "Loading…");
  }
}
