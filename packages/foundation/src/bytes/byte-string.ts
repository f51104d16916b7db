/**
 * Byte strings: comparison, equality, successors and slices. These are plain loops, because keys are short and a native
 * call would cost more than it saves.
 */

/** V8 stores larger arrays off the heap. Creating a view of a smaller array moves it there too, at the same cost. */
export const heapBytesMax = 64;

/** The one empty byte string. */
export const noBytes: Uint8Array = new Uint8Array(0);

/** Orders byte strings byte by byte, a prefix first, as etcd and LMDB do. Negative, zero or positive. */
export function compareBytes(left: Uint8Array, right: Uint8Array): number {
  const shared = left.length < right.length ? left.length : right.length;
  for (let at = 0; at < shared; at++) {
    const difference = (left[at] as number) - (right[at] as number);
    if (difference !== 0) return difference;
  }
  return left.length - right.length;
}

/** Whether two byte strings are the same. */
export function equalBytes(left: Uint8Array, right: Uint8Array): boolean {
  return left.length === right.length && startsWith(left, right);
}

/** Whether `bytes` begins with `prefix`. */
export function startsWith(bytes: Uint8Array, prefix: Uint8Array): boolean {
  if (bytes.length < prefix.length) return false;
  for (let at = 0; at < prefix.length; at++) if (bytes[at] !== prefix[at]) return false;
  return true;
}

/** Joins two byte strings into a new one. */
export function joinBytes(left: Uint8Array, right: Uint8Array): Uint8Array {
  const joined = new Uint8Array(left.length + right.length);
  joined.set(left);
  joined.set(right, left.length);
  return joined;
}

/** The smallest byte string that is greater than `bytes`. */
export function successorOf(bytes: Uint8Array): Uint8Array {
  const next = new Uint8Array(bytes.length + 1);
  next.set(bytes);
  return next;
}

/** The smallest byte string greater than all that begin with `prefix`; null when there is none (all bytes 0xff). */
export function prefixEnd(prefix: Uint8Array): Uint8Array | null {
  let last = prefix.length - 1;
  while (last >= 0 && prefix[last] === 0xff) last--;
  if (last < 0) return null;
  // A Buffer's own slice would be a view, and the prefix change.
  const end = copyOf(prefix, 0, last + 1);
  end[last] = (end[last] as number) + 1;
  return end;
}

/**
 * The bytes of `[from, to)`, to be read only: a view, which keeps all of `bytes` alive. Always a plain Uint8Array: a Buffer's own
 * `subarray` costs several times as much.
 */
export function viewOf(bytes: Uint8Array, from: number, to: number): Uint8Array {
  if (from === to) return noBytes;
  // A view would move such an array out of the heap, which costs more than a copy.
  if (bytes.length <= heapBytesMax) return copyOf(bytes, from, to);
  return new Uint8Array(bytes.buffer, bytes.byteOffset + from, to - from);
}

/**
 * The same for a caller that retains the result: a short part is copied, so that it does not keep the whole buffer
 * alive.
 */
export function partOf(bytes: Uint8Array, from: number, to: number): Uint8Array {
  return to - from > heapBytesMax ? viewOf(bytes, from, to) : copyOf(bytes, from, to);
}

function copyOf(bytes: Uint8Array, from: number, to: number): Uint8Array {
  const copy = new Uint8Array(to - from);
  for (let at = 0; at < copy.length; at++) copy[at] = bytes[from + at] as number;
  return copy;
}
