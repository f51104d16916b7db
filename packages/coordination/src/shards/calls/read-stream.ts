/**
 * A stream at its reader. It resumes after a move only if its input is a function, so no gap is silent.
 */

import { canceledError } from "@quorate/etcd-client/endpoint";
import { ClientError } from "@quorate/etcd-client/error";
import { costOf, decodeValue, encodeValue, windowBytes } from "../exchange.ts";
import type { Outgoing, Receiver, ShardCaller } from "./shard-caller.ts";

type Arrival = Parameters<Receiver>[0];

const unread = new ClientError("canceled", "the stream is no longer read");

/** Yields a stream's items. `input` is its value, encoded, or the function that returns it. Throws ClientError, and what that function throws. */
export async function* readStream(
  caller: ShardCaller,
  request: Omit<Outgoing, "input" | "isStream">,
  input: Uint8Array | (() => unknown),
): AsyncGenerator<unknown, void, undefined> {
  const { signal } = request.options;
  for (;;) {
    let arrivals: Arrival[] = [];
    let wake = (): void => undefined;
    // The reader has taken every earlier item by now.
    const bytes =
      typeof input === "function" ? encodeValue(`the input of ${request.method}`, input()) : input;
    const stream = caller.start({ ...request, input: bytes, isStream: true }, (arrival) => {
      arrivals.push(arrival);
      wake();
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
            if ((readBytes += costOf(arrival.value)) >= windowBytes / 4) {
              stream.widen(readBytes);
              readBytes = 0;
            }
            yield decodeValue(arrival.value);
          }
        }
      }
    } finally {
      stream.end(unread);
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
