/** The deliberate breaks of 0.6.0's manual. README.md explains how to add one. */

/** A snippet or example that works only after an upgrade step. */
export type Break = {
  /** A `ts` block of 0.6.0, counted from 1, such as `docs/embedding.md#2`, or a whole file, such as `examples/counter/single.ts`. */
  readonly name: string;
  /** The upgrade step. CHANGELOG.md must contain this text. */
  readonly step: string;
  /** The edit that the step prescribes. Every occurrence of `from` is replaced. */
  readonly edit: { readonly from: string; readonly to: string };
  /**
   * Matches the error without the edit: the compiler's, or else that of the run. It is null for a fragment that still compiles,
   * because a fragment is never run.
   */
  readonly error: RegExp | null;
};

const temporary = "Add `temporary: true` to `join({ peers })` without `dataDir` or `archive`.";
const founding = 'Run `npx quorate init` once for a new cluster, or add `bootstrap: "auto"`.';
const credentials = "Give `join({ peers })` a `secret`, or add `insecure: true`.";

/** A deployment page's program is a fragment. */
function onPage(name: string, step: string, option: string): Break {
  return { name, step, edit: { from: "expect: 3,", to: `expect: 3, ${option},` }, error: null };
}

export const breaks: readonly Break[] = [
  onPage("docs/deploy-temporary.md#1", temporary, "temporary: true"),
  ...["deploy-disks.md#1", "deploy-disks.md#3", "deploy-archive.md#1", "guide-deploying-replicas.md#1"].map(
    (name) => onPage(`docs/${name}`, founding, 'bootstrap: "auto"'),
  ),
  onPage("README.md#2", founding, 'bootstrap: "auto"'),
  { ...onPage("docs/tutorial.md#1", founding, 'bootstrap: "auto"'), error: /quorate init/ },
  { ...onPage("docs/tutorial.md#1", credentials, "insecure: true"), error: /secret is missing/ },
  {
    name: "docs/embedding.md#2",
    step: "`startMember()` and `startStoreMember()` need the same beyond loopback.",
    edit: { from: 'dataDir: "./data/b",', to: 'dataDir: "./data/b", insecure: true,' },
    error: null,
  },
  {
    name: "examples/replicated-app/app.ts",
    step: "Leave out options that are undefined.",
    edit: {
      from: "{ peers, expect: peers ? 3 : undefined, secret, dataDir, host, port, clientPort }",
      to: `{
        ...(peers && { peers, expect: 3, port }),
        ...(secret ? { secret } : { insecure: true }),
        ...(dataDir ? { dataDir, bootstrap: "auto" } : { temporary: true }),
        ...{ host, clientPort },
      }`,
    },
    error: /peers is named but undefined/,
  },
];
