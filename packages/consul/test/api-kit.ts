/**
 * Consul's API without sockets, in virtual time.
 */

import type { MemberClock } from "@quorate/member";
import { VirtualClock } from "@quorate/testkit/fixtures/member/virtual-clock";
import { Api } from "../src/http/api.ts";
import type { RequestHead } from "../src/http/request.ts";
import type { ConsulResponse } from "../src/http/response.ts";
import type { Route } from "../src/http/routes.ts";

/** What a client sees. */
export type Seen = {
  readonly status: number;
  readonly text: string;
  readonly index: number;
  readonly headers: Readonly<Record<string, string>>;
};

/** What a request has besides its line. */
export type Extras = {
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: string | Uint8Array;
  readonly connection?: object;
  readonly peer?: string;
};

/** A clock of virtual time. */
export function clockOf(time: VirtualClock): MemberClock {
  return {
    now: () => time.nowMs,
    setTimer: (callback, delayMs) => {
      const timer = time.at(delayMs, callback);
      return () => {
        timer.isCancelled = true;
      };
    },
    defer: (callback) => void time.at(0, callback),
  };
}

/** Answers as text. */
export function seen({ status, headers, body }: ConsulResponse): Seen {
  return { status, headers, text: Buffer.from(body).toString(), index: Number(headers["X-Consul-Index"]) };
}

/** An API with some routes. */
export class ApiKit {
  readonly time: VirtualClock;
  readonly api: Api;
  readonly reports: unknown[] = [];
  private readonly closers = new Set<() => void>();

  constructor(routes: readonly Route[], time = new VirtualClock()) {
    this.time = time;
    const environment = {
      datacenter: "dc1",
      knowsLeader: () => true,
      lastContactMs: () => 0,
      isOpen: () => true,
      report: (_path: string, error: unknown) => void this.reports.push(error),
    };
    this.api = new Api(routes, environment, {
      clock: clockOf(time),
      random: { below: (bound) => bound - 1 },
    });
  }

  /** Sends a request: `GET /v1/…`. */
  async begin(
    line: string,
    { headers = {}, body = "", connection = {}, peer = "10.0.0.9:1234" }: Extras = {},
  ): Promise<Seen> {
    const [method = "", url = ""] = line.split(" ");
    const own: (() => void)[] = [];
    const head: RequestHead = {
      method,
      url,
      headers,
      peer,
      connection,
      onClose: (callback) => {
        own.push(callback);
        this.closers.add(callback);
      },
    };
    const found = this.api.find(head);
    const answer = "route" in found ? await this.api.answer(found, head, Buffer.from(body)) : found;
    for (const close of own) {
      this.closers.delete(close);
      close();
    }
    return seen(answer);
  }

  /** Sends a request, and lets time pass until it is answered. */
  send(line: string, extras: Extras = {}): Promise<Seen> {
    return this.time.run(this.begin(line, extras), 1_000_000);
  }

  /** Ends the connections of all who wait. */
  hangUp(): void {
    for (const close of this.closers) close();
  }
}
