/**
 * Certificate encodings: a reader for the subset of DER (ITU-T X.690) that revocation needs (definite lengths, one-byte tags), and
 * files in PEM (RFC 7468) or DER, which many tools write under the same file names.
 */

/** A DER value: its tag, its content and its whole encoding. */
export type Der = { readonly tag: number; readonly content: Buffer; readonly bytes: Buffer };

/** Tags by the names of RFC 5280. */
export const DerTag = {
  integer: 0x02,
  utf8String: 0x0c,
  printableString: 0x13,
  teletexString: 0x14,
  ia5String: 0x16,
  utcTime: 0x17,
  generalizedTime: 0x18,
  bmpString: 0x1e,
  sequence: 0x30,
} as const;

/** The value that begins at a byte. @throws RangeError if it does not end within the bytes */
export function readDer(bytes: Buffer, at = 0): Der {
  const tag = bytes[at];
  const first = bytes[at + 1];
  if (tag === undefined || first === undefined) throw new RangeError(`DER ends at byte ${bytes.length}`);
  const lengthBytes = first < 0x80 ? 0 : first & 0x7f;
  if (first === 0x80 || lengthBytes > 4) throw new RangeError(`DER has an invalid length at byte ${at + 1}`);
  const begin = at + 2 + lengthBytes;
  if (begin > bytes.length) throw new RangeError(`DER ends at byte ${bytes.length}`);
  const length = lengthBytes === 0 ? first : bytes.readUIntBE(at + 2, lengthBytes);
  const end = begin + length;
  if (end > bytes.length) throw new RangeError(`DER ends at byte ${bytes.length} instead of ${end}`);
  return { tag, content: bytes.subarray(begin, end), bytes: bytes.subarray(at, end) };
}

/** The children of a constructed value. @throws RangeError */
export function* partsOf({ content }: Pick<Der, "content">): Generator<Der, undefined> {
  for (let at = 0; at < content.length;) {
    const part = readDer(content, at);
    yield part;
    at += part.bytes.length;
  }
}

/** The DER of each PEM block with this label. A file in DER is returned as one block. */
export function blocksOf(file: Buffer, label: string): readonly Buffer[] {
  const text = file.toString("latin1");
  const pattern = new RegExp(`-----BEGIN ${label}-----([^-]+)-----END ${label}-----`, "g");
  const blocks = [...text.matchAll(pattern)].map(([, base64 = ""]) => Buffer.from(base64, "base64"));
  return blocks.length > 0 || !isDer(file) ? blocks : [file];
}

/** A block as PEM. */
export function pemOf(bytes: Buffer, label: string): string {
  const lines = bytes.toString("base64").match(/.{1,64}/g) ?? [];
  return [`-----BEGIN ${label}-----`, ...lines, `-----END ${label}-----`, ""].join("\n");
}

/** Certificates, keys and revocation lists are sequences; their first byte in DER is also the digit 0. */
export function isDer(file: Buffer): boolean {
  return file[0] === 0x30 && !file.includes("-----BEGIN ");
}
