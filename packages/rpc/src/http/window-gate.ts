/**
 * Pauses a stream and charges its account for the one flow-control window that its client may still send.
 */

import type { CallAccount } from "@quorate/budget";
import { ErrorCode } from "../http2/http2-error.ts";
import type { Http2Stream } from "../http2/http2-stream.ts";

/** Pauses and resumes one stream. */
export class WindowGate {
  private readonly stream: Http2Stream;
  private readonly windowBytes: number;
  private readonly account: CallAccount;
  private takenBytes = 0;

  constructor(stream: Http2Stream, windowBytes: number, account: CallAccount) {
    this.stream = stream;
    this.windowBytes = windowBytes;
    this.account = account;
  }

  /** Pauses the stream, or resets it if the budget cannot cover its window. */
  pause(): void {
    if (this.takenBytes > 0 || this.stream.isClosed) return;
    if (this.account.take(this.windowBytes)) {
      this.takenBytes = this.windowBytes;
      this.stream.pause();
    } else {
      this.stream.reset(ErrorCode.enhanceYourCalm);
    }
  }

  /** Resumes the stream. */
  resume(): void {
    this.account.give(this.takenBytes);
    this.takenBytes = 0;
    this.stream.resume();
  }
}
