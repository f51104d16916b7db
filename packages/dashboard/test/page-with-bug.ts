import { buildPage } from "../src/build-page.ts";

/** The playground as somebody gets it whose checkout has a bug. */
export function playgroundWithBug({
  file,
  search,
  replace,
}: Record<"file" | "search" | "replace", string>): Promise<string> {
  return buildPage("playground", (path, text) =>
    path.endsWith(file) ? text.replace(search, () => replace) : text,
  );
}
