/**
 * Lets the commits of a backend wait for room on its volume. Meanwhile their changes stay readable in the write buffer, and the
 * owner's log keeps them durable.
 */

import { isCausedBy, toError } from "@quorate/foundation";
import { type Backend, type BackendView, pinnedView } from "./backend.ts";
import { ByteArena } from "./byte-arena.ts";
import { recoverCommit } from "./large-commit.ts";
import { Layer, LayeredView } from "./layers.ts";

/**
 * Repeats each commit that fails as `full` when `wait` calls back with true, and reports the failure after false.
 * `failures` counts the attempts at that commit. `commitNow` does not wait.
 *
 * It also completes an interrupted large commit. Without room for that, reads see the result from memory, and the next commit does it.
 * @throws StoreError `corrupt`, `io`
 * @internal
 */
export function waitingBackend(
  backend: Backend,
  wait: (failures: number, resume: (mayRetry: boolean) => void) => void,
): Backend {
  let unwritten = recoverOrRead(backend);
  const over = (base: BackendView): BackendView =>
    unwritten === null ? base : new LayeredView([unwritten], base);
  let view = over(backend);
  const recover = (): void => {
    if (unwritten === null) return;
    recoverCommit(backend);
    unwritten = null;
    view = backend;
  };
  return {
    isPersistent: backend.isPersistent,
    copiesChanges: backend.copiesChanges === true,
    get capacityBytes() {
      return backend.capacityBytes;
    },
    get: (key) => view.get(key),
    peek: (key) => view.peek(key),
    cursor: (low, high, reverse) => view.cursor(low, high, reverse),
    count: (low, high) => view.count(low, high),
    sizes: () => backend.sizes(),
    pin() {
      const pinned = backend.pin();
      return unwritten === null ? pinned : pinnedView(over(pinned), () => pinned.close());
    },
    commit(changes, done) {
      let failures = 0;
      const end = (error: Error | null): void => {
        if (isCausedBy(error, "full")) wait(++failures, (mayRetry) => (mayRetry ? attempt() : done(error)));
        else done(error);
      };
      const attempt = (): void => {
        try {
          recover();
        } catch (error) {
          end(toError(error));
          return;
        }
        backend.commit(changes, end);
      };
      attempt();
    },
    commitNow(changes) {
      recover();
      backend.commitNow(changes);
    },
    spareBytes: () => backend.spareBytes(),
    openScratch: () => backend.openScratch(),
    defragment: () => backend.defragment(),
  };
}

/** Completes an interrupted large commit. Returns the changes that do so if the volume has no room for them, and otherwise null. */
function recoverOrRead(backend: Backend): Layer | null {
  try {
    recoverCommit(backend);
    return null;
  } catch (error) {
    if (!isCausedBy(error, "full")) throw error;
  }
  const layer = new Layer(new ByteArena());
  recoverCommit(backend, (changes) => changes.forEach((key, value) => void layer.set(key, value)));
  return layer;
}
