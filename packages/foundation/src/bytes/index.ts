/**
 * The public interface of `@quorate/foundation/bytes`. See README.md.
 */

export { ByteReader, type CorruptError } from "./byte-reader.ts";
export {
  compareBytes,
  equalBytes,
  heapBytesMax,
  joinBytes,
  noBytes,
  partOf,
  prefixEnd,
  startsWith,
  successorOf,
  viewOf,
} from "./byte-string.ts";
export { ByteWriter, lentBytesMin } from "./byte-writer.ts";
export { crc32, crc32c } from "./checksum.ts";
export { putBefore, withHeadRoom } from "./head-room.ts";
export {
  readU32be,
  readU64be,
  varintBytesMax,
  varintLength,
  writeU32be,
  writeU64be,
  writeVarint,
} from "./numbers.ts";
export { Slab } from "./slab.ts";
export { decodeText, encodeText, printableText } from "./text.ts";
