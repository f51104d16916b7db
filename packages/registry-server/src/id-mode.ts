/**
 * The setting of a namespace that says whether hosts may share a service ID, and the store key that holds it.
 *
 * The key is separate from that of the namespace's mode, where any key marks a CP namespace.
 * Format version 1 is `{"version":1,"ids":"unique"}`; no key means `per-host`.
 */

import { deleteRangeRequest, putRequest, rangeRequest } from "@quorate/store";
import type { StoreCaller, StoreMember } from "@quorate/store-member";

/**
 * What a service ID names in Consul's API. `per-host`: one instance for each host that registers it. `unique`: one floating
 * instance in the cluster, which the next registration replaces.
 */
export type IdMode = "per-host" | "unique";

const prefix = "quorate/registry/ids/";
/** The first key after those with the prefix. */
const prefixLimit = "quorate/registry/ids0";

/** The ID mode of a namespace in this member's copy of the store. It needs no quorum, and never throws. */
export function readIdMode({ store }: StoreMember, namespace: string): IdMode {
  try {
    const found = store.range(rangeRequest({ key: Buffer.from(prefix + namespace) }), { ignoresAlarm: true });
    const kv = found.ok ? found.response.kvs[0] : undefined;
    if (kv === undefined) return "per-host";
    const { ids } = JSON.parse(Buffer.from(kv.value).toString()) as { readonly ids?: unknown };
    return ids === "unique" ? ids : "per-host";
  } catch {
    // Without a readable setting, no registration may replace another host's instance.
    return "per-host";
  }
}

/** The namespaces that have the key, in this member's copy of the store. */
export function namespacesWithIdMode({ store }: StoreMember): readonly string[] {
  const range = { key: Buffer.from(prefix), rangeEnd: Buffer.from(prefixLimit), keysOnly: true };
  const found = store.range(rangeRequest(range), { ignoresAlarm: true });
  return found.ok
    ? found.response.kvs.map(({ key }) => Buffer.from(key).toString().slice(prefix.length))
    : [];
}

/** Commits the ID mode of a namespace. @throws the store's rejection; MemberError */
export async function writeIdMode(
  storeMember: StoreMember,
  namespace: string,
  ids: IdMode,
  caller: StoreCaller,
): Promise<void> {
  const key = Buffer.from(prefix + namespace);
  const command =
    ids === "unique"
      ? putRequest({ key, value: Buffer.from(JSON.stringify({ version: 1, ids })) })
      : deleteRangeRequest({ key });
  await caller((options) => storeMember.execute(command, options));
}
