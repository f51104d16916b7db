/**
 * The settings of a namespace other than its mode, and the store keys that hold them.
 *
 * Each has a key of its own, `quorate/registry/SETTING/NAMESPACE`, because any key among those of the modes marks a CP namespace.
 * Format version 1 is `{"version":1,"SETTING":"VALUE"}`; no key means the default.
 */

import { deleteRangeRequest, putRequest, rangeRequest } from "@quorate/store";
import type { StoreMember } from "@quorate/store-member";
import type { StoreCaller } from "./consistent/consistent-namespaces.ts";

/**
 * What a service ID names in Consul's API. `per-host`: one instance for each host that registers it. `unique`: one floating
 * instance in the cluster, which the next registration replaces.
 */
export type IdMode = "per-host" | "unique";

/** Whether callers get protected instances, which are critical, when too few healthy ones remain. */
export type FailingMode = "hide" | "offer";

/** The settings by name. */
export type NamespaceSettings = { readonly ids: IdMode; readonly failing: FailingMode };

type Name = keyof NamespaceSettings;

/** The default is the safe value, so it also holds when a key cannot be read. */
const choices: {
  readonly [Each in Name]: readonly [safe: NamespaceSettings[Each], NamespaceSettings[Each]];
} = {
  ids: ["per-host", "unique"],
  failing: ["hide", "offer"],
};

/** A setting in this member's copy of the store. It needs no quorum, and never throws. */
export function readSetting<Each extends Name>(
  { store }: StoreMember,
  namespace: string,
  name: Each,
): NamespaceSettings[Each] {
  const [safe, other] = choices[name];
  try {
    const found = store.range(rangeRequest({ key: keyOf(name, namespace) }), { ignoresAlarm: true });
    const kv = found.ok ? found.response.kvs[0] : undefined;
    if (kv === undefined) return safe;
    const stored = JSON.parse(Buffer.from(kv.value).toString()) as Readonly<Record<string, unknown>>;
    return stored[name] === other ? other : safe;
  } catch {
    return safe;
  }
}

/** The namespaces that have a setting, in this member's copy of the store. */
export function namespacesWithSettings({ store }: StoreMember): readonly string[] {
  return Object.keys(choices).flatMap((name) => {
    const key = keyOf(name, "");
    // "0" follows "/".
    const range = { key, rangeEnd: Buffer.from(`quorate/registry/${name}0`), keysOnly: true };
    const found = store.range(rangeRequest(range), { ignoresAlarm: true });
    return found.ok
      ? found.response.kvs.map((kv) => Buffer.from(kv.key.subarray(key.length)).toString())
      : [];
  });
}

/** Commits a setting. @throws the store's rejection; MemberError */
export async function writeSetting<Each extends Name>(
  storeMember: StoreMember,
  namespace: string,
  name: Each,
  value: NamespaceSettings[Each],
  caller: StoreCaller,
): Promise<void> {
  const key = keyOf(name, namespace);
  const command =
    value === choices[name][0]
      ? deleteRangeRequest({ key })
      : putRequest({ key, value: Buffer.from(JSON.stringify({ version: 1, [name]: value })) });
  await caller((options) => storeMember.execute(command, options));
}

function keyOf(name: string, namespace: string): Buffer {
  return Buffer.from(`quorate/registry/${name}/${namespace}`);
}
