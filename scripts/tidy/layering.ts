/**
 * The house as data: which package may import which, and what stays behind the seams.
 */

/** A package's place in the house. */
export type Layer = {
  /** The packages that it may import, by folder name; nothing else is allowed. */
  readonly imports: readonly string[];
  /** What its tests may import besides: the simulated seams of the packages below. */
  readonly testImports: readonly string[];
  /** Whether it may use `node:` modules and packages from npm. */
  readonly isPure: boolean;
  /** Whether time, randomness, disk and network may reach it through seams only. */
  readonly isSeamed: boolean;
};

const layer = (imports: readonly string[], rules: Partial<Layer> = {}): Layer => ({
  testImports: [],
  isPure: false,
  isSeamed: false,
  ...rules,
  imports: ["foundation", ...imports],
});

const everythingBelowCli = [
  "bytes",
  "options",
  "raft",
  "store",
  "etcd-api",
  "storage",
  "transport",
  "member",
  "store-member",
  "registry",
  "registry-server",
  "rpc",
  "server",
  "tracing",
  "consul",
  "daemon",
  "client",
  "discovery",
  "operations",
  "doctor",
  "dashboard",
  "sim",
  "playground",
  "stack-sim",
  "lab",
];

/** The house. A package that is not in it is a finding. */
export const house: ReadonlyMap<string, Layer> = new Map([
  ["foundation", { ...layer([], { isPure: true }), imports: [] }],
  ["bytes", layer([], { isPure: true, isSeamed: true })],
  ["raft", { ...layer([], { isPure: true, isSeamed: true }), imports: [] }],
  ["options", layer([])],
  ["testkit", layer(["store", "member", "store-member", "client"])],
  ["store", layer(["bytes"], { testImports: ["member"], isSeamed: true })],
  ["etcd-api", layer([])],
  ["storage", layer(["bytes", "raft"])],
  ["transport", layer(["bytes", "raft"])],
  [
    "member",
    layer(["bytes", "options", "raft", "storage", "transport"], { testImports: ["store"], isSeamed: true }),
  ],
  [
    "registry",
    layer(["bytes", "raft", "transport"], { testImports: ["member"], isPure: true, isSeamed: true }),
  ],
  [
    "store-member",
    layer(["bytes", "options", "raft", "store", "storage", "transport", "member", "registry"], {
      isSeamed: true,
    }),
  ],
  [
    "registry-server",
    layer(["storage", "transport", "member", "store-member", "store", "registry", "etcd-api", "doctor"], {
      isSeamed: true,
    }),
  ],
  ["rpc", layer(["bytes", "transport", "etcd-api"], { testImports: ["member"] })],
  [
    "server",
    layer(
      [
        "rpc",
        "member",
        "store-member",
        "store",
        "registry",
        "registry-server",
        "etcd-api",
        "doctor",
        "dashboard",
      ],
      {
        testImports: ["bytes", "storage", "transport"],
      },
    ),
  ],
  ["tracing", layer(["bytes", "raft", "member", "server"])],
  [
    "consul",
    layer(["bytes", "options", "store", "member", "store-member", "registry", "server"], {
      testImports: ["rpc"],
    }),
  ],
  [
    "daemon",
    layer(
      [
        "bytes",
        "options",
        "raft",
        "store",
        "storage",
        "member",
        "store-member",
        "rpc",
        "server",
        "tracing",
        "consul",
        "client",
        "doctor",
        "playground",
      ],
      { testImports: ["registry"] },
    ),
  ],
  ["client", layer(["bytes", "options", "etcd-api"], { testImports: ["member"] })],
  [
    "sim",
    layer([
      "testkit",
      "bytes",
      "raft",
      "store",
      "storage",
      "transport",
      "member",
      "store-member",
      "registry",
      "registry-server",
      "etcd-api",
      "rpc",
      "server",
      "client",
      "discovery",
    ]),
  ],
  [
    "discovery",
    layer(["options", "etcd-api", "registry", "client"], { testImports: ["member", "rpc", "server"] }),
  ],
  ["adapters", layer(["options", "client"], { testImports: ["member", "daemon"] })],
  [
    "operations",
    layer(["bytes", "etcd-api", "storage", "store-member", "registry", "server", "client", "doctor"], {
      testImports: ["member"],
    }),
  ],
  ["doctor", layer(["bytes"], { isPure: true })],
  ["dashboard", layer(["doctor"])],
  ["playground", layer(["raft", "transport", "sim", "dashboard"])],
  [
    "stack-sim",
    layer([
      "bytes",
      "etcd-api",
      "storage",
      "member",
      "store",
      "store-member",
      "registry",
      "rpc",
      "server",
      "daemon",
      "client",
      "discovery",
      "operations",
      "dashboard",
      "testkit",
      "sim",
    ]),
  ],
  ["lab", layer(["raft", "transport", "store-member", "client", "testkit", "sim", "stack-sim"])],
  ["cli", layer(everythingBelowCli)],
]);

/** Former module names that programs use: each file hands on what another package, above its own, has now. */
export const formerNames: ReadonlyMap<string, string> = new Map([
  ["packages/dashboard/src/pages-by-name.ts", "playground"],
  ["packages/daemon/src/start-server.ts", "daemon"],
  ["packages/member/src/store.ts", "store-member"],
  ["packages/member/src/store-node.ts", "store-member"],
]);

/** The scope of the workspace's packages. */
export const scope = "@quorate/";

/** What a seamed package's sources may not name, and the seam that gives it instead. A star stands for any property. */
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

/** Modules that a seamed package's sources may not import, and the seam that gives what they do. */
export const seamModules: ReadonlyMap<string, string> = new Map([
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
