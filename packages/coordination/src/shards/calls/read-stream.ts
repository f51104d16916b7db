/**
 * A stream at its reader. It resumes after a move only if its input is a function, so no gap is silent.
 */

import { canceledError } from "@quorate/etcd-client/endpoint";
import { ClientError } from "@quorate/etcd-client/error";
import type { HeapBudget } from "@quorate/etcd-client/heap-budget";
import { busyError } from "../../errors.ts";
import { costOf, decodeValue, encodeValue, windowBytes } from "../exchange.ts";
import type { Outgoing, Receiver, ShardCaller, Started } from "./shard-caller.ts";

type Arrival = Parameters<Receiver>[0];

const unread = new ClientError("canceled", "the stream is no longer read");

/** Of the client's memory budget. */
const budgetShare = 1 / 4;

/** The memory of the items that one client's readers have not taken. A reader may be anybody's socket, so they must not crowd out data. */
export class UnreadItems {
  private readonly budget: HeapBudget;
  private bytes = 0;

  constructor(budget: HeapBudget) {
    this.budget = budget;
  }

  hasRoom(bytes: number): boolean {
    return this.bytes + bytes <= budgetShare * this.budget.limitBytes && this.budget.hasRoom(bytes);
  }

  /** A negative number gives bytes back. */
  add(bytes: number): void {
    this.bytes += bytes;
    this.budget.add(bytes);
  }
}

/** Yields a stream's items. `input` is its value, encoded, or the function that returns it. Throws ClientError, and what that function throws. */
export async function* readStream(
  caller: ShardCaller,
  budget: UnreadItems,
  request: Omit<Outgoing, "input" | "isStream">,
  input: Uint8Array | (() => unknown),
): AsyncGenerator<unknown, void, undefined> {
  const { signal } = request.options;
  for (;;) {
    let arrivals: Arrival[] = [];
    let wake = (): void => undefined;
    let unreadBytes = 0;
    const charge = (bytes: number): void => {
      unreadBytes += bytes;
      budget.add(bytes);
    };
    // The reader has taken every earlier item by now.
    const bytes =
      typeof input === "function" ? encodeValue(`the input of ${request.method}`, input()) : input;
    const stream: Started = caller.start({ ...request, input: bytes, isStream: true }, (arrival) => {
      wake();
      if (arrival instanceof ClientError || arrival.kind !== "item") return void arrivals.push(arrival);
      const cost = costOf(arrival.value);
      // A reader that keeps up is not to blame.
      if (unreadBytes > 0 && !budget.hasRoom(cost))
        return stream.end(
          busyError(`the stream ${request.method} is read too slowly for the client's memory budget`),
        );
      charge(cost);
      // A view would keep all that has arrived with it.
      arrivals.push({ kind: "item", value: new Uint8Array(arrival.value) });
    });
    let [last, readBytes] = [null as Arrival | null, 0];
    try {
      while (last === null) {
        if (arrivals.length === 0) await new Promise<void>((resolve) => (wake = resolve));
        const taken = arrivals;
        arrivals = [];
        for (const arrival of taken) {
          if (arrival instanceof ClientError || (arrival.kind !== "item" && arrival.kind !== "started"))
            last = arrival;
          else if (arrival.kind === "item" && signal?.aborted !== true) {
            charge(-costOf(arrival.value));
            if ((readBytes += costOf(arrival.value)) >= windowBytes / 4) {
              stream.exchange?.widen(readBytes);
              readBytes = 0;
            }
            yield decodeValue(arrival.value);
          }
        }
      }
    } finally {
      stream.end(unread);
      charge(-unreadBytes);
    }
    // Items were dropped, so it must not seem complete.
    if (signal?.aborted)
      throw last instanceof ClientError && last.code === "canceled"
        ? last
        : canceledError(signal, null, "unknown");
    if (last instanceof ClientError && last.code !== "unavailable" && last.code !== "lost") throw last;
    if (!(last instanceof ClientError) && last.kind === "end") return;
    if (typeof input !== "function")
      throw new ClientError(
        "lost",
        `the stream ${request.method} of the key ${JSON.stringify(request.key)} was cut off, because its holder has changed or its link has broken`,
        {
          outcome: "unknown",
          remedy: "to resume it by itself, pass a function that returns the input for the position reached",
          isTransient: true,
        },
      );
  }
}
