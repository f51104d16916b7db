/**
 * Returns the free memory of the C library's heap to the system. Buffers live in that heap, which glibc shrinks only from its end.
 */

let trim: ((padBytes: number) => unknown) | undefined;

/** Calls malloc_trim(3). Rejects without glibc or the optional dependency koffi. */
export async function trimCHeap(): Promise<void> {
  trim ??= (await import("koffi")).default.load(null).func("int malloc_trim(size_t pad)");
  trim(0);
}
