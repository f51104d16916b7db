/**
 * What catalog reads share: filters, selection of nodes by metadata, and the changes that a query waits for.
 */

import type { Instance } from "@quorate/registry";
import { FilterError } from "../filter/expression.ts";
import { Filter, type Shape } from "../filter/filter.ts";
import type { ConsulRequest } from "../http/request.ts";
import { badRequest } from "../http/response.ts";
import type { CatalogNode } from "./description.ts";

/** Computes something once for each request, however many elements it is then applied to. */
function perRequest<Value>(read: (request: ConsulRequest) => Value): (request: ConsulRequest) => Value {
  const known = new WeakMap<ConsulRequest, Value>();
  return (request) => {
    if (!known.has(request)) known.set(request, read(request));
    return known.get(request) as Value;
  };
}

const filtersOf = perRequest(() => new Map<Shape, Filter>());
const wantedTags = perRequest((request) =>
  [...new Set(request.texts("tag").map((tag) => tag.toLowerCase()))].filter((tag) => tag !== ""),
);
const wantedNodeMeta = perRequest((request) =>
  [...new Set(request.texts("node-meta"))].map((text) => {
    const [, name = text, value = ""] = /^([^:]*):(.*)$/s.exec(text) ?? [];
    return [name, value] as const;
  }),
);

/**
 * Keeps the items that match `filter`, or all if there is none.
 * @throws ConsulError 400 with the position of the error
 */
export function keep<Item>(request: ConsulRequest, shape: Shape, items: readonly Item[]): readonly Item[] {
  const source = request.text("filter") ?? "";
  if (source.trim() === "") return items;
  try {
    const filter = filtersOf(request).get(shape) ?? new Filter(source, shape);
    filtersOf(request).set(shape, filter);
    return filter.keep(items);
  } catch (error) {
    if (error instanceof FilterError) throw badRequest(error.message);
    throw error;
  }
}

/** Whether a host has all the requested metadata: `node-meta=rack:7`. */
export function hasNodeMeta(request: ConsulRequest, { Meta }: CatalogNode): boolean {
  return wantedNodeMeta(request).every(([name, value]) => Meta[name] === value);
}

/** Whether an instance has all the requested tags; their case does not matter. */
export function hasTags(request: ConsulRequest, { tags }: Instance): boolean {
  const wanted = wantedTags(request);
  if (wanted.length === 0) return true;
  const known = new Set(tags.map((tag) => tag.toLowerCase()));
  return wanted.every((tag) => known.has(tag));
}
