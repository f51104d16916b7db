/**
 * Hidden instances: those that another service seems to have replaced at their address. They stay registered and checked, but
 * no list shows them.
 *
 * The mark is an attribute, so it is replicated and stored with its record, also by members that do not know it.
 */

import { excessOf } from "./draft.ts";
import type { Instance, Registration } from "./instance.ts";

/** The attribute with the mark: `hidden`, or `shown FENCE`. Any other value counts as none. */
export const hidingAttribute = "hiding";

/** `hidden`, or the fence up to which other instances at the same address are known to run beside this one. */
export type Hiding = "hidden" | number;

/** The mark of an instance; 0 if it has never been hidden. */
export function hidingOf({ attributes }: Pick<Registration, "attributes">): Hiding {
  const mark = attributes[hidingAttribute];
  return mark === "hidden" ? mark : Number(/^shown (\d+)$/.exec(mark ?? "")?.[1] ?? 0);
}

/** Whether lists leave an instance out. */
export function isHidden({ attributes }: Pick<Registration, "attributes">): boolean {
  return attributes[hidingAttribute] === "hidden";
}

/** An instance with a mark; the instance itself if its record has no room for one. */
export function withHiding(instance: Instance, hiding: Hiding): Instance {
  const mark = hiding === "hidden" ? hiding : `shown ${hiding}`;
  const marked = { ...instance, attributes: { ...instance.attributes, [hidingAttribute]: mark } };
  return excessOf(marked) === null ? marked : instance;
}
