/**
 * The reader for this package's encodings. Malformed input throws a {@link WireError} with the code `corrupt`.
 */

import { ByteReader as Reader } from "@quorate/foundation/bytes";
import { corrupt } from "../transport-error.ts";

export type ByteReader = Reader;
export const ByteReader: new () => Reader = Reader.bind(null, corrupt);
