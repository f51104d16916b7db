/**
 * The suite of each test file. `.ci/run`, the gate, runs three suites, and each other one but the drills is a part of
 * `npm run release-check`. `node scripts/test-suites.ts` prints the names of those parts. Paths are relative to the repository's root.
 */

/** The tests of these packages simulate whole clusters, so they span most other packages. */
export const simulatedFolders = ["packages/archive", "verification/sim", "verification/stack-sim"];

/** The files of these names, by folder. */
function filesOf(names: Readonly<Record<string, string>>): string[] {
  return Object.entries(names).flatMap(([folder, text]) =>
    text.split(/\s+/).map((name) => `${folder}/${name}.test.ts`),
  );
}

/**
 * The files of `tests/` that the gate runs: those that take a few seconds and do not race, the data of all releases, one installation,
 * and the only checks of some rows of the guarantees. They need no program of conda-forge, and no Go.
 */
const gateProcesses = filesOf({
  "tests/archive": "flags needs-secret rehearsal",
  "tests/cli": `cluster-plan command-check command-lease command-lock command-output command-script command-transfer command-txn
    command-watch completion terminal-text`,
  "tests/client": `arguments guarded-transactions kv lock machine-clock machine-tasks map-order revocation-order schedule-fairness session
    shard-assignment shard-calls tls-address`,
  "tests/compatibility": "released-data upgrade",
  "tests/consul": "npm-consul npm-consul-services",
  "tests/deployment": "long-folders process-limits spreading",
  "tests/doctor": "doctor-input doctor-live replica-facts",
  "tests/etcd-clients": "npm-etcd3 npm-etcd3-auth npm-etcd3-retries npm-etcd3-watch",
  "tests/guarantees": "guarantees",
  "tests/limits": "rows shared-state",
  "tests/machine-member": "disk-backup disk-throws sqlite-machines typed-machine",
  "tests/member": "moved operations repair",
  "tests/mutation": "mutants test-process",
  "tests/packaging": "installation",
  "tests/quorate":
    "any-port blocked-caller join kept-data member-log readme-snippets settings task-scheduler",
  "tests/recovery": "nothing-repeats rescue-revisions state-damage",
  "tests/serve": "failed-append serve-consul",
  "tests/server": "http2-interop",
  "tests/storage": "sync-order",
});

/** Sustained loads, large data and exhaustive searches. Each takes about five seconds of CPU time, or more. */
const longTests = filesOf({
  "packages/consul/test": "growth memory-budget",
  "packages/member/test": "durable-chaos durable-state lost-majority",
  "packages/operations/test": "operations",
  "packages/registry-server/test": "server-memory",
  "packages/server/test": "growth overload",
  "packages/store/test": "damage large-commands lmdb-churn short-steps versions-model",
  "packages/store-member/test": "backpressure encryption-chaos full-volume large-deletions repair",
});

/** The simulated tests that take over eight seconds of CPU time, except those that the gate needs for the guarantees. */
const longSimulations = filesOf({
  "packages/archive/test": "plain-text recovery rolling-change succession temporary",
  "verification/sim/test": "run-liveness",
  "verification/stack-sim/test": `archive identity import join-growth lost-majority machines moved-members own-members schedule-deploys
    self-forming shards shared-machine-checkpoints slow-handover stack-simulation two-clusters visitors`,
});

/** These files skip all their tests, except in `npm run test:drills`. */
const drillsOnly = filesOf({
  "tests/archive": "drill",
  "tests/client": "rolling-restart",
  "tests/compatibility": "containers",
  "tests/consul": "prometheus-discovery traefik",
  "tests/etcd-clients": "kubernetes",
  "tests/limits": "member-drills",
  "tests/quorate": "deploy-drills rollback-drill",
});

/** The folders of `tests/` whose other files form each part of the release check. */
const releaseFolders = {
  long: ["guarantees", "limits", "storage", "store-member"],
  simulations: ["mutation", "sim"],
  library: ["client", "discovery", "machine-member", "member", "quorate"],
  server: ["archive", "cli", "deployment", "doctor", "recovery", "serve", "server"],
  clients: ["consul", "etcd-clients", "web"],
  upgrades: ["compatibility"],
  packaging: ["packaging"],
} as const;

/** The suites of `.ci/run`. `npm test` is the first. */
export const gateSuites = ["unit", "simulated", "processes"] as const;

export const releaseSuites = Object.keys(releaseFolders) as readonly (keyof typeof releaseFolders)[];

export const suites = [...gateSuites, ...releaseSuites, "drills"] as const;

export type Suite = (typeof suites)[number];

/** The files whose suite is not that of their folder. */
export const listedFiles: readonly (readonly [file: string, suite: Suite])[] = [
  ...gateProcesses.map((file) => [file, "processes"] as const),
  ...longTests.map((file) => [file, "long"] as const),
  ...longSimulations.map((file) => [file, "simulations"] as const),
  ...drillsOnly.map((file) => [file, "drills"] as const),
];

/** @throws Error for a file in a folder of `tests/` that no part has */
export function suiteOf(file: string): Suite {
  const listed = listedFiles.find(([path]) => path === file);
  if (listed !== undefined) return listed[1];
  const [top, folder] = file.split("/");
  if (top !== "tests") return simulatedFolders.includes(`${top}/${folder}`) ? "simulated" : "unit";
  const part = releaseSuites.find((name) => releaseFolders[name].some((one) => one === folder));
  if (part === undefined)
    throw new Error(`${file} belongs to no suite; add its folder to a part in scripts/test-suites.ts`);
  return part;
}

/** Whether `.ci/run` runs the file. */
export function isInGate(file: string): boolean {
  return gateSuites.some((suite) => suite === suiteOf(file));
}

if (import.meta.main) console.log(releaseSuites.join(" "));
