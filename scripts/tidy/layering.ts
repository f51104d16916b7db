/**
 * Which package may import which, and which of Node's facilities the simulated packages must get through seams.
 */

/** The import rules of one package. Packages are named by their folders. */
export type Layer = {
  /** The only workspace packages that its sources may import. */
  readonly imports: readonly string[];
  /** The packages that its tests may import in addition. All tests may import `testkit`. */
  readonly testImports: readonly string[];
  /** True if it must not import `node:` modules or npm packages. */
  readonly isPure: boolean;
  /** True if it must get time, randomness, disk and network through seams. */
  readonly isSeamed: boolean;
};

/** `imports` is a list separated by spaces. `foundation` is added to it. */
function layer(imports: string, rules: Partial<Layer> = {}): Layer {
  const names = `foundation ${imports}`.trim().split(" ");
  return { imports: names, testImports: [], isPure: false, isSeamed: false, ...rules };
}

const memberStack = "raft storage transport machine member machine-member store registry store-member";
const clientStack = "etcd-client coordination client";
const serverStack = `${memberStack} registry-server etcd-api rpc server`;

const libraries = {
  foundation: layer("", { imports: [], isPure: true }),
  raft: layer("", { imports: [], isPure: true, isSeamed: true }),
  budget: layer("", { isPure: true }),
  "etcd-api": layer(""),
  storage: layer("raft"),
  transport: layer("raft"),
  store: layer("", { isSeamed: true }),
  registry: layer("raft", { isPure: true, isSeamed: true }),
  machine: layer("", { testImports: ["member"], isPure: true }),
  member: layer("raft storage transport", { testImports: ["store"], isSeamed: true }),
  "machine-member": layer("raft storage machine member", { isSeamed: true }),
  "store-member": layer("budget raft storage transport member store", { isSeamed: true }),
  archive: layer("raft storage transport member store store-member", {
    testImports: ["etcd-api", "daemon", "client", "operations", "sim", "stack-sim"],
  }),
  doctor: layer("", { isPure: true }),
  rpc: layer("budget transport etcd-api"),
  // Features sit above the server, and `daemon` plugs them in; see packages/server/src/plug-in.ts.
  server: layer("budget member store store-member archive etcd-api rpc", {
    testImports: ["storage", "transport", "daemon", "dashboard"],
  }),
  "registry-server": layer("budget storage member store registry store-member etcd-api rpc server", {
    testImports: ["daemon"],
    isSeamed: true,
  }),
  dashboard: layer(`member store store-member rpc server doctor ${clientStack} registry`, {
    testImports: ["daemon"],
  }),
  consul: layer("budget member store registry registry-server store-member server", {
    testImports: ["rpc", "daemon"],
  }),
  daemon: layer(
    "budget raft storage member store store-member archive rpc server registry-server dashboard consul coordination",
  ),
  "etcd-client": layer("etcd-api"),
  coordination: layer("etcd-api machine etcd-client"),
  client: layer("etcd-api machine etcd-client coordination", { testImports: ["daemon"] }),
  discovery: layer("etcd-api registry etcd-client client", { testImports: ["rpc", "server"] }),
  operations: layer(
    "storage registry store-member archive etcd-api registry-server etcd-client coordination client doctor",
    { testImports: ["daemon"] },
  ),
  quorate: layer(
    `storage transport machine member machine-member store store-member etcd-api rpc server daemon ${clientStack}`,
  ),
  terminal: layer("daemon operations"),
};

/** The packages of `verification/`. Of the product, only `cli` imports them. */
const verification = {
  testkit: layer("budget raft transport store member store-member archive etcd-client coordination client"),
  sim: layer(`${serverStack} etcd-client client discovery dashboard testkit`),
  "stack-sim": layer(
    `budget ${serverStack} archive dashboard daemon ${clientStack} discovery operations quorate testkit sim`,
  ),
  commands: layer("raft daemon client terminal sim stack-sim"),
};

/** The rules of every package. tidy rejects a package that is not listed. */
export const layers: ReadonlyMap<string, Layer> = new Map(
  Object.entries({
    ...libraries,
    ...verification,
    cli: layer("", { imports: [...Object.keys(libraries), "sim", "commands"] }),
  }),
);

/** Folders that the rest of their package knows only through an interface, each with the one package that may load it. */
export const plugIns: ReadonlyMap<string, { readonly specifier: string; readonly loadedBy: string }> =
  new Map([
    [
      "packages/member/src/lost-majority/",
      { specifier: "@quorate/member/lost-majority", loadedBy: "store-member" },
    ],
  ]);

/** The scope of the workspace's packages. */
export const scope = "@quorate/";

/** Globals that a package with `isSeamed` must not use, and the seam to use instead. `*` matches any property. */
export const seamUses: ReadonlyMap<string, string> = new Map([
  ["Date.now", "Clock"],
  ["new Date", "Clock"],
  ["Date", "Clock"],
  ["performance", "Clock"],
  ["performance.*", "Clock"],
  ["process.hrtime", "Clock"],
  ["setTimeout", "Clock"],
  ["setInterval", "Clock"],
  ["setImmediate", "Clock"],
  ["globalThis.setTimeout", "Clock"],
  ["globalThis.setInterval", "Clock"],
  ["globalThis.setImmediate", "Clock"],
  ["Math.random", "Random"],
  ["crypto", "Random"],
  ["crypto.*", "Random"],
  ["globalThis.crypto", "Random"],
  ["fetch", "Transport"],
]);

/** Modules that a package with `isSeamed` must not import, and the seam to use instead. */
export const seamModules: ReadonlyMap<string, string> = new Map([
  ["@quorate/foundation/shared-timers", "Clock"],
  ["@quorate/foundation/system-clock", "Clock"],
  ["timers", "Clock"],
  ["timers/promises", "Clock"],
  ["perf_hooks", "Clock"],
  ["crypto", "Random"],
  ["fs", "Disk"],
  ["fs/promises", "Disk"],
  ["net", "Transport"],
  ["tls", "Transport"],
  ["dgram", "Transport"],
  ["dns", "Transport"],
  ["dns/promises", "Transport"],
  ["http", "Transport"],
  ["http2", "Transport"],
  ["https", "Transport"],
]);
