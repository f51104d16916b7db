/**
 * Decodes keys and values directly from lmdb's memory during a scan. By default lmdb allocates a separate Buffer for
 * each, which costs more than the lookup and burdens the garbage collector.
 */

import { Slab } from "@quorate/foundation/bytes";

const slab = new Slab();
/** Whether lmdb is known to mark the buffers that it reuses. An unmarked buffer then belongs to one long value. */
let marksShared = false;

const keyEncoder = {
  writeKey(key: Uint8Array, target: Uint8Array, start: number): number {
    target.set(key, start);
    return start + key.length;
  },
  readKey(source: Uint8Array, start: number, end: number): Uint8Array {
    const key = slab.cut(end - start);
    for (let at = 0; at < key.length; at++) key[at] = source[start + at] as number;
    return key;
  },
};

const encoder = {
  encode: (value: Uint8Array): Uint8Array => value,
  decode(source: Uint8Array & { readonly isGlobal?: boolean }): Uint8Array {
    // Its `length` is the value's, whatever the array's is.
    const view = new Uint8Array(source.buffer, source.byteOffset, source.length);
    if (source.isGlobal === true) marksShared = true;
    else if (marksShared) return view;
    const value = slab.cut(view.length);
    value.set(view);
    return value;
  },
};

/** Options of a table that is only walked. It is `binary` all the same, so that a long value is read into memory of its own. */
export const walkingOptions = { encoding: "binary", cache: false, keyEncoder, encoder } as const;
