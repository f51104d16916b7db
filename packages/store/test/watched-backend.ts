import type { Backend, BackendView } from "../src/backend/backend.ts";

/** A backend that counts the records which are read or passed over, and the bytes that are read, in pinned views too. */
export function watched(inner: Backend): { readonly backend: Backend; passed: number; readBytes: number } {
  const counted = (record: Uint8Array | undefined): Uint8Array | undefined => {
    watch.passed += 1;
    watch.readBytes += record?.length ?? 0;
    return record;
  };
  const counting = (view: BackendView): BackendView => ({
    get: (at) => counted(view.get(at)),
    peek: (at) => counted(view.get(at)),
    count: (from, to) => {
      const count = view.count(from, to);
      watch.passed += count;
      return count;
    },
    cursor: (from, to, reverse) => {
      const cursor = view.cursor(from, to, reverse);
      return {
        next: () => {
          watch.passed++;
          const isThere = cursor.next();
          if (isThere) watch.readBytes += cursor.value.length;
          return isThere;
        },
        skipDeleted: () => cursor.skipDeleted(),
        close: () => cursor.close(),
        get key() {
          return cursor.key;
        },
        get value() {
          return cursor.value;
        },
      };
    },
  });
  const backend: Backend = {
    ...counting(inner),
    isPersistent: true,
    commit: (changes, done) => inner.commit(changes, done),
    commitNow: (changes) => inner.commitNow(changes),
    pin: () => {
      const view = inner.pin();
      return { ...counting(view), close: () => view.close() };
    },
    sizes: () => inner.sizes(),
    spareBytes: () => inner.spareBytes(),
    openScratch: () => inner.openScratch(),
    defragment: () => inner.defragment(),
  };
  const watch = { passed: 0, readBytes: 0, backend };
  return watch;
}
