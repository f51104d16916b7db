/** Texts of any characters, half of them ASCII. */

import * as fc from "fast-check";

const character = fc.oneof(
  fc.nat(0x7f),
  fc.nat(0x10_ffff).filter((code) => code < 0xd800 || code > 0xdfff),
);

export const anyText: fc.Arbitrary<string> = fc
  .array(character, { maxLength: 100 })
  .map((codes) => String.fromCodePoint(...codes));
