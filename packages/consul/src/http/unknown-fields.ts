/**
 * Finds the fields of a request body that Consul's API does not have.
 *
 * Ignoring a misspelled field would register an instance without its check, or create a session that never expires. Rejecting every
 * unknown field would lock out the clients of a later Consul. So a field is an error only if it resembles a known one that is absent.
 */

import { nearest } from "@quorate/foundation";
import { isFilled, nameOf } from "./fields.ts";
import { badRequest } from "./response.ts";

/** The fields of an object in a body, or of each object in a list. */
export type KnownFields = {
  /** The names of those that have an effect. */
  readonly used: readonly string[];
  /** All of them by normalized name, each with its own fields if those are checked. The name `*` matches any key. */
  readonly byName: ReadonlyMap<string, KnownFields | null>;
};

/** Comparing names is expensive. Unknown fields beyond this number are not examined. */
const unknownMax = 32;
const nameCharsMax = 64;

/** Declares fields by names separated by white space. `unused` ones exist in Consul, but have no effect here. */
export function knownFields(
  used: string,
  unused = "",
  nested: Readonly<Record<string, KnownFields>> = {},
): KnownFields {
  const words = (text: string): readonly string[] => text.match(/\S+/g) ?? [];
  const names = [...words(used), ...Object.keys(nested)];
  return {
    used: names,
    byName: new Map([...words(unused), ...names].map((name) => [nameOf(name), nested[name] ?? null])),
  };
}

/**
 * Returns the paths of the unknown fields that have a value.
 * @throws ConsulError 400 if one of them looks like a misspelling
 */
export function findUnknownFields(body: unknown, fields: KnownFields): readonly string[] {
  const unknown: string[] = [];
  const visit = (value: unknown, known: KnownFields, place: string): void => {
    if (typeof value !== "object" || value === null) return;
    if (Array.isArray(value)) {
      for (const item of value) visit(item, known, place);
      return;
    }
    const entries = Object.entries(value).filter(([, field]) => field !== null);
    const present = new Set(
      entries.flatMap(([name]) => (known.byName.has(nameOf(name)) ? [stemOf(name)] : [])),
    );
    for (const [fullName, field] of entries) {
      const name = fullName.slice(0, nameCharsMax);
      const inner = known.byName.get("*") ?? known.byName.get(nameOf(name));
      if (inner === undefined && isFilled(field) && unknown.length < unknownMax) {
        const meant = resembled(name, known.used);
        if (meant !== null && !present.has(stemOf(meant)))
          throw badRequest(
            `Request decode failed: unknown field ${JSON.stringify(place + name)}; did you mean "${meant}"?`,
          );
        unknown.push(place + name);
      } else if (inner !== undefined && inner !== null) visit(field, inner, `${place}${name}.`);
    }
  };
  visit(body, fields, "");
  return unknown;
}

/** The name that is a few letters away (`Prot`), continues this one (`Addr`), or is its start (`Metadata`) or end (`HealthCheck`). */
function resembled(name: string, names: readonly string[]): string | null {
  const given = nameOf(name);
  const lastWord = nameOf(name.split(/[-_]|(?<=[a-z])(?=[A-Z])/).at(-1) ?? "");
  const isRelated = (known: string): boolean =>
    known === lastWord ||
    (known.length > 4 && given.endsWith(known)) ||
    (Math.min(known.length, given.length) >= 4 && (given.startsWith(known) || known.startsWith(given)));
  return nearest(given, names) ?? names.find((known) => isRelated(nameOf(known))) ?? null;
}

/** `Check` and `Checks` are alternatives: neither is absent if the other is there. */
function stemOf(name: string): string {
  return nameOf(name).replace(/s$/, "");
}
