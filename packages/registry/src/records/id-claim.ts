/**
 * Who took an ID, and what it knew at the time: enough to tell a successor from a concurrent registration of another host.
 *
 * The claim is stored in an instance's attributes, and stays with its removal.
 */

import type { Instance, Registration, RegistryRecord } from "./instance.ts";

/** The attribute with the ID that an instance moves to when another host's instance displaces it. */
export const fallbackIdAttribute = "fallbackId";
/** The attribute with the rest of the claim: `FREED_AT ORIGIN`. */
const claimAttribute = "idClaim";

/** A host's claim to an ID. */
export type IdClaim = {
  /** The host that began this incarnation. Updates do not change it. */
  readonly origin: string;
  /** The fence of the record that had the ID before; 0: none. No incarnation up to that one was displaced. */
  readonly freedAt: number;
  readonly fallbackId: string;
};

/** The claim of a record; null: its front end makes none. */
export function claimOf({ attributes }: RegistryRecord): IdClaim | null {
  const [claim, fallbackId] = [attributes?.[claimAttribute], attributes?.[fallbackIdAttribute]];
  if (claim === undefined || fallbackId === undefined) return null;
  const space = claim.indexOf(" ");
  return { origin: claim.slice(space + 1), freedAt: Number(claim.slice(0, space)), fallbackId };
}

/** A registration with a claim in its attributes. */
export function withClaim(registration: Registration, claim: IdClaim): Registration {
  return { ...registration, attributes: { ...registration.attributes, ...attributesOf(claim) } };
}

/** The field that a removal inherits from the record before it; null: there is no claim. */
export function inheritedClaim(former: RegistryRecord | undefined): Pick<Instance, "attributes"> | null {
  const claim = former === undefined ? null : claimOf(former);
  return claim === null ? null : { attributes: attributesOf(claim) };
}

/** Whether `present` is another host's instance, or its removal, and was registered without knowledge of `former`. */
export function isDisplaced(former: Instance, present: RegistryRecord | null): boolean {
  const [own, other] = [claimOf(former), present === null ? null : claimOf(present)];
  if (own === null || other === null) return false;
  return own.origin !== other.origin && own.fallbackId !== other.fallbackId && former.fence > other.freedAt;
}

function attributesOf({ origin, freedAt, fallbackId }: IdClaim): Instance["attributes"] {
  return { [claimAttribute]: `${freedAt} ${origin}`, [fallbackIdAttribute]: fallbackId };
}
