/**
 * The time during which an empty node founds a cluster without an operator's order. Its end is a fixed moment, so the setting can stay
 * in a manifest.
 */

import { isoTimeRule, parseIsoTimeMs } from "@quorate/foundation";
import { definiteError } from "@quorate/foundation/member-error";
import { settingName } from "../terms.ts";

/** Long enough for a review and a pipeline, and too short to serve as a permanent setting. */
const aheadMsMax = 2 * 24 * 3_600_000;

/** @internal */
export class FoundingWindow {
  private readonly until: string;
  private readonly untilMs: number;
  private readonly wallNow: () => number;
  private state: "open" | "passed" | "too-far" = "open";

  /**
   * `startedAtMs` is when the process got the setting, in milliseconds since 1970. A window that was not open then never opens.
   * @throws MemberError `invalid`
   */
  constructor(until: string, startedAtMs: number, wallNow: () => number) {
    const untilMs = parseIsoTimeMs(until);
    if (untilMs === null) throw definiteError("invalid", `bootstrapUntil must be ${isoTimeRule}`);
    this.until = until;
    this.untilMs = untilMs;
    this.wallNow = wallNow;
    this.closeUnlessOpenAt(startedAtMs);
  }

  /** Reads the clock. A closed window stays closed, even if the clock is set back. */
  isOpen(): boolean {
    this.closeUnlessOpenAt(this.wallNow());
    return this.state === "open";
  }

  /** What the setting means at this moment, for the operator. */
  describe(): string {
    const setting = `${settingName("--bootstrap-until")} is ${this.until}`;
    if (this.isOpen())
      return `${setting}: until then, members that have no data and find no cluster found an empty one by themselves, even if their volumes are only missing or the archive's URL is wrong`;
    return this.state === "passed"
      ? `${setting}, which has passed`
      : `${setting}, which is ignored because it was more than two days ahead of this machine's clock`;
  }

  private closeUnlessOpenAt(nowMs: number): void {
    if (this.state !== "open") return;
    if (nowMs >= this.untilMs) this.state = "passed";
    else if (this.untilMs - nowMs > aheadMsMax) this.state = "too-far";
  }
}
