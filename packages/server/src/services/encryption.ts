/**
 * quorate.encryption.Encryption: the operations on encrypted values that operators and external tools need.
 */

import { encryptionService } from "@quorate/etcd-api";
import { type MemberClock, nextIteration } from "@quorate/member";
import type { Router } from "@quorate/rpc";
import { RpcCode, RpcError } from "@quorate/rpc";
import { StoreError } from "@quorate/store";
import { etcdPrefix } from "../protocol/error-table.ts";
import type { ServerCore } from "./core.ts";

/** Values that are encrypted or decrypted in one iteration of the event loop; a request may have 100,000. */
const valuesPerStep = 500;

/** Registers the service. */
export function registerEncryption(router: Router, core: ServerCore): void {
  const { methods } = encryptionService;
  const { encryption } = core.storeMember;

  router.unary(methods.status, () => {
    const status = encryption.status();
    if (status === null) return { prefixes: [], keys: [], complete: true, resealed: 0, obstacle: "" };
    const { prefixes, keys, isSwept, resealed, obstacle } = status;
    return {
      prefixes,
      keys: keys.map(({ id, isNeeded, isHere }) => {
        const archived = !isNeeded && core.archive?.needsKey(id) === true;
        return { id, needed: isNeeded || archived, here: isHere, archived };
      }),
      complete: isSwept,
      resealed,
      obstacle: obstacle ?? "",
    };
  });

  router.unary(methods.seal, async ({ values }) => ({
    values: await mapInSteps(core.clock, values, ({ key, value }) => encryption.seal(key, value)),
  }));

  router.unary(methods.open, async ({ values }) => {
    try {
      return {
        values: await mapInSteps(core.clock, values, ({ key, value }) => encryption.open(key, value)),
      };
    } catch (error) {
      if (!(error instanceof StoreError && error.code === "corrupt")) throw error;
      const text = `${etcdPrefix}a value is damaged, or was encrypted for another key`;
      throw new RpcError(RpcCode.invalidArgument, text, { cause: error });
    }
  });
}

async function mapInSteps<Item>(
  clock: MemberClock,
  items: readonly Item[],
  convert: (item: Item) => Uint8Array,
): Promise<readonly Uint8Array[]> {
  const converted: Uint8Array[] = [];
  for (const item of items)
    if (converted.push(convert(item)) % valuesPerStep === 0) await nextIteration(clock);
  return converted;
}
