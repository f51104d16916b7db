/**
 * A rehype plugin that prepares a page for narrow screens. Each table cell gets its column's heading, which site.css shows when it
 * stacks a row. A long name in a table may wrap between its parts, and a flag stays with its dashes.
 */

/** After punctuation, and before the capital of a camelCase name. */
const partBoundary = /(?<=\w[_./:]|\/\/)(?=\w{3})|(?<=[a-z])(?=[A-Z][a-z])/;
const flagStart = /(?<![\w-])(--?[a-z]+)/;

export function prepareWrapping() {
  return (tree) => {
    for (const table of elementsOf(tree, "table")) prepareTable(table);
    for (const code of elementsOf(tree, "code")) keepFlagsWhole(code);
  };
}

function prepareTable(table) {
  const labels = elementsOf(table, "th").map(textOf);
  for (const row of elementsOf(table, "tr"))
    for (const [column, cell] of elementsOf(row, "td").entries()) cell.properties.dataLabel = labels[column];
  const columnLength = labels.length > 4 ? 12 : 20;
  for (const code of elementsOf(table, "code")) {
    if (textOf(code).length <= columnLength) continue;
    const parts = textOf(code).split(partBoundary);
    code.children = parts.flatMap((part) => [element("wbr", {}, []), text(part)]).slice(1);
  }
}

function keepFlagsWhole(node) {
  node.children = node.children.flatMap((child) => {
    if (child.type === "element") keepFlagsWhole(child);
    if (child.type !== "text") return [child];
    return child.value
      .split(flagStart)
      .map((part, place) =>
        place % 2 === 0 ? text(part) : element("span", { className: ["flag"] }, [text(part)]),
      );
  });
}

function elementsOf(node, tagName) {
  return node.tagName === tagName
    ? [node]
    : (node.children ?? []).flatMap((child) => elementsOf(child, tagName));
}

function textOf(node) {
  return node.value ?? (node.children ?? []).map(textOf).join("");
}

function element(tagName, properties, children) {
  return { type: "element", tagName, properties, children };
}

function text(value) {
  return { type: "text", value };
}
