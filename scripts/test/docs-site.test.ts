import assert from "node:assert/strict";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join, resolve } from "node:path";
import { type TestContext, test } from "node:test";
import { readSite } from "../docs/pages.ts";
import { readSidebar } from "../docs/sidebar.ts";

function repository(context: TestContext, files: Readonly<Record<string, string>>): string {
  const root = mkdtempSync(join(tmpdir(), "quorate-docs-"));
  context.after(() => rmSync(root, { recursive: true }));
  for (const [file, text] of Object.entries(files)) {
    mkdirSync(dirname(join(root, file)), { recursive: true });
    writeFileSync(join(root, file), text);
  }
  return root;
}

test("links lead to the pages of documents, source files and folders, and code is left alone", (context) => {
  const code = "`calls[0](x)`\n```ts\ncalls[1](y)\n```";
  const root = repository(context, {
    "README.md": "# Front",
    "docs/a.md": `[home](../README.md#front) [\`p\`](../p/) ![](images/b.svg) [web](https://example.org) ${code}`,
    "docs/images/b.svg": "",
    "p/README.md": "[file](src/main.ts#L1) [folder](src)",
    "p/src/main.ts": "/**\n * Starts\n * it. More.\n */\n// ```",
    "unlinked.md": "",
  });
  const { pages, images } = readSite(root, "/");
  assert.deepEqual(
    [...pages.values()].map(({ file }) => file),
    ["index.md", "docs/a.md", "p/index.md", "source/p/src/main-ts.md", "source/p/src.md"],
  );
  assert.deepEqual([...images], ["docs/images/b.svg"]);
  assert.equal(
    pages.get("docs/a.md")?.markdown,
    `[home](/index.md#front) [\`p\`](/p/index.md) ![](./images/b.svg) [web](https://example.org) ${code}`,
  );
  assert.match(pages.get("p/src/main.ts")?.markdown ?? "", /^````ts.*\/\/ ```\n````$/ms);
  assert.match(pages.get("p/src")?.markdown ?? "", /\(\/source\/p\/src\/main-ts\.md\) \| Starts it\. \|/);
});

test("a page whose address would begin with the base moves, with its links and images", (context) => {
  const root = repository(context, {
    "README.md": "[a](docs/a.md)",
    "docs/a.md": "![](b.svg)",
    "docs/b.svg": "",
  });
  assert.deepEqual(
    [...readSite(root, "/docs/").pages.values()].map(({ file, markdown }) => [file, markdown]),
    [
      ["index.md", "[a](/pages/docs/a.md)"],
      ["pages/docs/a.md", "![](./../../docs/b.svg)"],
    ],
  );
});

test("links to missing files and out of the repository are errors", (context) => {
  const root = repository(context, { "README.md": "[a](gone.md)", "docs/b.md": "[b](../..) ![](c.png)" });
  assert.throws(
    () => readSite(root, "/"),
    /README\.md: gone\.md\ndocs\/b\.md: \.\.\/\.\.\ndocs\/b\.md: c\.png$/,
  );
});

test("the sidebar follows the README's table, and includes guides that the table omits", (context) => {
  const table = [
    "| topic | page | contents |",
    "|---|---|---|",
    "| Build | [cron](docs/a.md), [etcd](docs/b.md#x) | see [there](docs/c.md) |",
    "| | [again](docs/a.md) | |",
    "| Operate | [Deploy](deploy) | |",
  ];
  const root = repository(context, {
    "README.md": `## Documentation\n\n${table.join("\n")}`,
    ...Object.fromEntries(["a", "b", "c", "d"].map((name) => [`docs/${name}.md`, `# Title ${name}`])),
    "deploy/README.md": "",
  });
  assert.deepEqual(
    readSidebar(root, readSite(root, "/")).map(({ text, items }) => [
      text,
      ...items.map((item) => `${item.text} ${item.link}`),
    ]),
    [
      ["Build", "Cron /docs/a", "etcd /docs/b", "Title c /docs/c"],
      ["Operate", "Deploy /deploy/"],
      ["More", "Title d /docs/d"],
    ],
  );
});

test("this repository's documents make a site with a sidebar", () => {
  const root = resolve(import.meta.dirname, "../..");
  const links = readSidebar(root, readSite(root, "/")).flatMap(({ items }) => items.map(({ link }) => link));
  assert.ok(links.includes("/docs/reference/api"));
});
