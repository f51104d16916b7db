/**
 * The page of options, rendered from a small workspace. `npm run api` compares the real page with the real sources.
 */

import assert from "node:assert/strict";
import { mkdtempSync, realpathSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { type OptionsPage, renderOptions } from "../package/options-reference.ts";

const source = `
type Limits = {
  /** How long to wait… Default: 5,000. */
  readonly waitMs?: number | undefined;
};
export type BrewOptions = Pick<Limits, "waitMs"> & {
  /** The leaves; see docs/tea.md#leaves. */
  readonly leaves: "green" | "black";
  /** The water. Default: none. */
  readonly water?: {
    /** The temperature. Default: 80. */
    readonly degrees?: number;
  };
};
export class Pot {
  private secret = 1;
  /** @internal */
  count = 0;
  /** Whether it steams. */
  get isHot(): boolean { return true; }
  /** Pours a cup. */
  async pour(options: BrewOptions = {}): Promise<void> {}
}
/** Brews tea. */
export function brew(options: BrewOptions): Pot { return new Pot(); }
`;

function render(text: string): OptionsPage {
  const root = realpathSync(mkdtempSync(join(tmpdir(), "quorate-options-")));
  try {
    writeFileSync(join(root, "tsconfig.json"), JSON.stringify({ compilerOptions: { strict: true } }));
    writeFileSync(join(root, "tea.ts"), text);
    const tables = [
      { kind: "options", type: "BrewOptions", heading: "Options" },
      { kind: "members", type: "Pot", heading: "Result" },
    ] as const;
    return renderOptions(root, [{ heading: "brew", calls: ["brew"], guide: "tea.md", tables }], ["tea.ts"]);
  } finally {
    rmSync(root, { recursive: true, force: true });
  }
}

test("options page: lists inherited, required and nested options, and only public members", () => {
  const { text, problems } = render(source);
  assert.deepEqual(problems, []);
  const lines = text.split("\n");
  for (const line of [
    "brew(options: BrewOptions): Pot",
    "| `waitMs` | `number` | 5,000 | How long to wait… |",
    '| `leaves` | `"green" \\| "black"` | **required** | The leaves; see [tea.md](../tea.md#leaves). |',
    "| `water.degrees` | `number` | 80 | The temperature. |",
    "| `isHot: boolean` | Whether it steams. |",
    "| `pour(options?: BrewOptions): Promise<void>` | Pours a cup. |",
  ])
    assert.ok(lines.includes(line), `${line} is missing from:\n${text}`);
  assert.doesNotMatch(text, /secret|count/);
});

test("options page: reports an optional option without a default, and a member without a docstring", () => {
  const { problems } = render(source.replace(" Default: 80.", "").replace("/** Pours a cup. */", ""));
  assert.deepEqual(problems, [
    'BrewOptions.water.degrees states no default. End its docstring with "Default: …".',
    "Pot.pour has no docstring. Add one, for docs/reference/options.md.",
  ]);
});
