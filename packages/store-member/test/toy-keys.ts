/** Keys for encrypted values that need no cipher: each value comes out as other bytes, differently each time. */

import { equalBytes, joinBytes } from "@quorate/foundation/bytes";
import type { EncryptionKeyName, ValueKeys } from "@quorate/store";
import { bytesOf } from "@quorate/testkit/text";

export class ToyKeys implements ValueKeys {
  names: readonly EncryptionKeyName[];
  readonly former: readonly EncryptionKeyName[] = [];
  private sealings = 0;

  constructor(...ids: readonly string[]) {
    this.names = ids.map(toyName);
  }

  seal(id: string, storeKey: Uint8Array, value: Uint8Array): Uint8Array {
    this.sealings++;
    const salt = Uint8Array.of(this.sealings, this.sealings >> 8);
    const hidden = value.map((byte, at) => byte ^ maskAt(id, salt, at));
    const place = Uint8Array.of(storeKey.length);
    return joinBytes(joinBytes(salt, joinBytes(place, storeKey)), hidden);
  }

  open(id: string, storeKey: Uint8Array, sealed: Uint8Array): Uint8Array | null {
    const end = 3 + storeKey.length;
    if (sealed[2] !== storeKey.length || !equalBytes(sealed.subarray(3, end), storeKey)) return null;
    const salt = sealed.subarray(0, 2);
    return sealed.slice(end).map((byte, at) => byte ^ maskAt(id, salt, at));
  }
}

/** What everybody may know of a key of that name. */
export function toyName(id: string): EncryptionKeyName {
  return { id, check: bytesOf(`check of ${id}`) };
}

/** Never zero. */
function maskAt(id: string, salt: Uint8Array, at: number): number {
  const mixed = id.charCodeAt(at % id.length) * 31 + (salt[at % 2] as number) * 17 + at * 7;
  return (mixed & 0x7f) | 0x80;
}
