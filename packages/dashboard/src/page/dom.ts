/**
 * Draws a page from plain data: what is wanted is compared with what is there, and only the difference is changed. So focus, scroll
 * positions and what a reader has selected stay while figures change every second.
 *
 * Text becomes text nodes, and nothing else: whatever keys, values and names hold, it is never read as HTML.
 */

type Value = string | number | boolean | null | undefined | ((event: Event) => void);

/**
 * Attributes by name, `value` and `checked` as properties; `onclick` and its like are called with the event, and `onmounted` once,
 * when the element is in the page.
 */
export type Attributes = {
  /** Tells an element from its neighbours, so that it stays itself when others come and go. */
  readonly key?: string;
  readonly [name: string]: Value;
};

/** An element that is wanted. */
export type View = {
  readonly tag: string;
  readonly attributes: Attributes;
  readonly children: readonly Child[];
};

/** What can be inside of one; nothing is drawn for null and false. */
export type Child = View | string | number | null | false | readonly Child[];

/** Says which element is wanted. */
export function h(tag: string, attributes: Attributes = {}, ...children: readonly Child[]): View {
  return { tag, attributes, children };
}

const drawn = new WeakMap<Element, View>();
const svg = "http://www.w3.org/2000/svg";
/** Attributes that the reader changes, too. */
const live: ReadonlySet<string> = new Set(["value", "checked", "selected"]);

/** Makes the children of an element what is wanted. */
export function draw(parent: Element, wanted: readonly Child[]): void {
  const keyed = new Map<string, Element>();
  for (const element of parent.children) {
    const key = drawn.get(element)?.attributes.key;
    if (key !== undefined) keyed.set(key, element);
  }
  let at = parent.firstChild;
  for (const child of flat(wanted)) {
    if (typeof child === "string") {
      if (at instanceof Text) {
        if (at.data !== child) at.data = child;
        at = at.nextSibling;
      } else parent.insertBefore(document.createTextNode(child), at);
      continue;
    }
    const { key } = child.attributes;
    const here = at instanceof Element && drawn.get(at)?.attributes.key === undefined ? at : null;
    const known = key === undefined ? here : (keyed.get(key) ?? null);
    const isSame = known !== null && drawn.get(known)?.tag === child.tag;
    const element = isSame ? known : create(child.tag, parent);
    if (element === at) at = at.nextSibling;
    else parent.insertBefore(element, at);
    update(element, child);
    if (!isSame && "onmounted" in child.attributes) element.dispatchEvent(new Event("mounted"));
  }
  while (at !== null) {
    const next: ChildNode | null = at.nextSibling;
    at.remove();
    at = next;
  }
}

function flat(children: readonly Child[]): readonly (View | string)[] {
  return children.flatMap((child): readonly (View | string)[] => {
    if (child === null || child === false || child === "") return [];
    if (typeof child === "string" || typeof child === "number") return [String(child)];
    return "tag" in child ? [child] : flat(child);
  });
}

function create(tag: string, parent: Element): Element {
  const isDrawing = tag === "svg" || parent.namespaceURI === svg;
  return isDrawing ? document.createElementNS(svg, tag) : document.createElement(tag);
}

function update(element: Element, view: View): void {
  if (drawn.get(element) === view) return;
  const before: Attributes = drawn.get(element)?.attributes ?? {};
  drawn.set(element, view);
  for (const name of Object.keys(before))
    if (!(name in view.attributes)) set(element, name, null, before[name]);
  for (const [name, value] of Object.entries(view.attributes)) set(element, name, value, before[name]);
  draw(element, view.children);
}

function set(element: Element, name: string, value: Value, before: Value): void {
  if (name === "key") return;
  if (name.startsWith("on")) {
    // The listener stays, and calls what is wanted by then.
    if (typeof before !== "function") element.addEventListener(name.slice(2), dispatch);
    return;
  }
  if (live.has(name)) {
    const input = element as HTMLInputElement & Record<string, unknown>;
    if (input[name] !== value) input[name] = value ?? "";
    return;
  }
  if (value === before) return;
  if (value === null || value === undefined || value === false) element.removeAttribute(name);
  else element.setAttribute(name, value === true ? "" : String(value));
}

function dispatch(this: unknown, event: Event): void {
  const element = event.currentTarget as Element;
  const listener = drawn.get(element)?.attributes[`on${event.type}`];
  if (typeof listener === "function") listener(event);
}

/** What was typed or chosen. */
export function valueOf(event: Event): string {
  return (event.currentTarget as HTMLInputElement).value;
}
