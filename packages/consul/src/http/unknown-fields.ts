/**
 * Finds the fields of a request body that Consul's API does not have.
 *
 * Ignoring a misspelled field would register an instance without its check, or create a session that never expires. Rejecting every
 * unknown field would lock out clients that send fields of their own, such as `instanceId`, or those of a later Consul. So a field is
 * an error only if it is another spelling of a known one that is absent.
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
/** No other word with the same letters is close to a name of this length. */
const longNameChars = 12;

/** Without one of these, an instance is unreachable or unchecked, or a request affects other data or lasts longer than intended. */
const essentialNames =
  /^(?:Address|Port|Checks?|TTL|Deregister.*|(?:Service|Check)?ID|Behavior|Key|Value|Index|Session)$/;
const flagNames = /TLS$|Skip|^(?:En|Dis)able/;

/** Other names for known fields, each with the type of the field's value. */
const synonyms: ReadonlyMap<string, readonly [name: string, type: string]> = new Map([
  ["addr", ["Address", "string"]],
  ["serviceport", ["Port", "number"]],
  ["metadata", ["Meta", "object"]],
  ["healthcheck", ["Check", "object"]],
  ["healthchecks", ["Checks", "object"]],
  ["check", ["CheckID", "string"]],
  ["sessionttl", ["TTL", "string"]],
]);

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
        const meant = intendedName(name, field, known.used);
        if (meant !== null && !present.has(stemOf(meant)) && fits(field, meant, known))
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

/** The known name that a field stands for; null if it may be a field of the client's own. */
function intendedName(name: string, value: unknown, names: readonly string[]): string | null {
  const given = nameOf(name);
  const [synonym = "", type] = synonyms.get(given) ?? [];
  // Consul capitalizes its names, so one in lower case is more likely the client's own.
  const candidates = /^[A-Z]/.test(name) ? names : names.filter((each) => essentialNames.test(each));
  if (candidates.includes(synonym) && typeof value === type) return synonym;
  const near = nearest(given, candidates);
  return near !== null && isTypo(given, nameOf(near)) ? near : null;
}

/** Whether a value could have been meant for the known field. */
function fits(value: unknown, name: string, known: KnownFields): boolean {
  if ((typeof value === "boolean") !== flagNames.test(name)) return false;
  if (name.endsWith("ID")) return typeof value === "string";
  const inner = known.byName.get(nameOf(name));
  if (!inner || inner.byName.has("*")) return true;
  return [value]
    .flat()
    .some(
      (item) =>
        typeof item === "object" && Object.keys(item ?? {}).some((key) => inner.byName.has(nameOf(key))),
    );
}

/**
 * Whether a name that is close to a known one swaps or omits letters (`Prot`, `Adress`), or adds one (`Behaviour`). Other changes tend
 * to make another word: `IP`, `pid`, `Mode`, `ipAddress`.
 */
function isTypo(given: string, known: string): boolean {
  if (given[0] !== known[0] || /\d$/.test(given)) return false;
  const hasLettersOf = (word: string, other: string): boolean =>
    other.split("").every((letter) => word.includes(letter));
  if (given.length < known.length || known.length >= longNameChars) return hasLettersOf(known, given);
  if (given.length === known.length) return hasLettersOf(known, given) && hasLettersOf(given, known);
  return known.length > 2 && given.length === known.length + 1 && hasLettersOf(given, known);
}

/** `Check` and `Checks` are alternatives: neither is absent if the other is there. */
function stemOf(name: string): string {
  return nameOf(name).replace(/s$/, "");
}
