/**
 * Cancels the watches of ended streams over several event-loop iterations. A lost connection or a deadline can end tens of thousands
 * at once, which would delay heartbeats beyond the election timeout.
 */

import type { MemberClock } from "@quorate/member";
import type { OpenWatch } from "@quorate/store-member";

/** More than clients can create in one iteration, so the backlog, which no account is charged for, cannot grow. */
const canceledMax = 1024;

/** All streams of a member share one. */
export class WatchCloser {
  private readonly clock: MemberClock;
  private readonly waiting: OpenWatch[] = [];
  private canceled = 0;

  constructor(clock: MemberClock) {
    this.clock = clock;
  }

  /** Cancels a watch now, or later if this iteration has cancelled too many. */
  close(watch: OpenWatch): void {
    if (this.canceled === canceledMax) {
      this.waiting.push(watch);
      return;
    }
    if (this.canceled++ === 0) this.clock.defer(this.resume);
    watch.cancel();
  }

  private readonly resume = (): void => {
    this.canceled = 0;
    for (const watch of this.waiting.splice(-canceledMax)) this.close(watch);
  };
}
