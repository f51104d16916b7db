/**
 * Iterates over a client's message stream until it closes or a signal aborts, so that a handler cannot hang on a silent
 * client.
 */

/** Yields the messages until the client half-closes or `signal` is aborted; check the signal to distinguish the two. */
export async function* untilAborted<Request>(
  requests: AsyncIterable<Request>,
  signal: AbortSignal,
): AsyncGenerator<Request, void, undefined> {
  const iterator = requests[Symbol.asyncIterator]();
  // Avoids Promise.race: every race against a signal that lasts as long as the stream would leak a reaction.
  let giveUp = (): void => undefined;
  const abort = (): void => giveUp();
  signal.addEventListener("abort", abort, { once: true });
  try {
    while (!signal.aborted) {
      const next = await new Promise<IteratorResult<Request, unknown>>((resolve, reject) => {
        giveUp = () => resolve({ done: true, value: undefined });
        iterator.next().then(resolve, reject);
      });
      if (next.done === true) return;
      yield next.value;
    }
  } finally {
    signal.removeEventListener("abort", abort);
    // Not awaited: a generator handles `return` only after its pending message arrives.
    iterator.return?.().catch(() => undefined);
  }
}
