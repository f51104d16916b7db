/**
 * Finds the batches in a log's segments, so that damage can be aimed at known entries. The format is in the README of `storage`.
 */

/** A batch, at `[position, end)` of its file. */
export type Batch = {
  readonly file: string;
  readonly position: number;
  readonly end: number;
  /** The indexes of its entries; both 0 if it has none. */
  readonly first: number;
  readonly last: number;
};

export const sectorBytes = 512;
const headerBytes = 64;

/** The batches of all segments among these files, oldest first. */
export function batchesIn(files: ReadonlyMap<string, Uint8Array>): readonly Batch[] {
  const batches: Batch[] = [];
  for (const [file, bytes] of files) {
    if (!/^log-\d+$/.test(file)) continue;
    const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
    for (let position = sectorBytes; position < bytes.length; position += sectorBytes) {
      // A batch's header has its own position.
      if (view.getUint32(position + 16, true) !== position) continue;
      const end = position + headerBytes + view.getUint32(position + 20, true);
      const records = view.getUint32(position + 24, true);
      const first = records === 0 ? 0 : view.getUint32(position + headerBytes + 20, true);
      batches.push({ file, position, end, first, last: first + Math.max(0, records - 1) });
    }
  }
  return batches;
}
