import { readPage } from "../../verification/sim/src/playground/built-page.ts";

/** The playground, built from sources that contain a bug. */
export function playgroundWithBug({
  file,
  search,
  replace,
}: Record<"file" | "search" | "replace", string>): Promise<string> {
  return readPage((path, text) => (path.endsWith(file) ? text.replace(search, () => replace) : text));
}
