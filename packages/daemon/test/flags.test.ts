import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { outsideData } from "@quorate/testkit/fixtures/outside-data";
import { assignments, given, refusal } from "@quorate/testkit/fixtures/server/given";
import * as fc from "fast-check";
import { findFlag, flagTable, suggestFlag } from "../src/config/flag-table.ts";
import { readGiven } from "../src/config.ts";

test("flags are parsed in every syntax that Go accepts", () => {
  const table: readonly (readonly [string, readonly string[]])[] = [
    ["--name a", ["name=a"]],
    ["--name=a", ["name=a"]],
    ["-name a", ["name=a"]],
    ["-name=a", ["name=a"]],
    ["--name=a=b", ["name=a=b"]],
    ["--name=", ["name="]],
    ["--pre-vote", ["pre-vote=true"]],
    ["--pre-vote=false", ["pre-vote=false"]],
    ["-pre-vote=0", ["pre-vote=0"]],
    ["--strict-reconfig-check --name b", ["strict-reconfig-check=true", "name=b"]],
    ["--name a --name b", ["name=b"]],
    ["--quota-backend-bytes -1", ["quota-backend-bytes=-1"]],
    ["--experimental-watch-progress-notify-interval=5s", ["watch-progress-notify-interval=5s"]],
    ["--watch-progress-notify-interval 5s", ["watch-progress-notify-interval=5s"]],
    ["--experimental-initial-corrupt-check=true", ["initial-corrupt-check=true"]],
  ];
  for (const [args, expected] of table) assert.deepEqual(assignments({ args }), expected, args);
});

test("an unknown flag or stray argument is rejected by name, with a suggestion", () => {
  const table: readonly (readonly [string, string])[] = [
    ["--nmae a", "unknown flag --nmae; did you mean --name? quorate serve --help lists all flags"],
    [
      "--listen-clients-urls x",
      "unknown flag --listen-clients-urls; did you mean --listen-client-urls? quorate serve --help lists all flags",
    ],
    ["--experimental-name a", "unknown flag --experimental-name; quorate serve --help lists all flags"],
    ["--xyzzy", "unknown flag --xyzzy; quorate serve --help lists all flags"],
    ["a", '"a" is not a flag, and quorate serve takes no other arguments'],
    ["--name", "--name has no value; write --name VALUE"],
    [
      "--pre-vote false",
      '"false" is not a flag, and quorate serve takes no other arguments; a boolean flag takes its value after =, as in --pre-vote=false',
    ],
    ["---name a", '"---name" is not a flag, and quorate serve takes no other arguments'],
    ["--", '"--" is not a flag, and quorate serve takes no other arguments'],
  ];
  for (const [args, expected] of table) assert.equal(refusal({ args }), expected, args);
});

test("a request size limit above what the log can hold is rejected at startup", () => {
  assert.deepEqual(assignments({ args: "--max-request-bytes 536870912" }), ["max-request-bytes=536870912"]);
  assert.match(
    refusal({ args: "--max-request-bytes 536870913" }),
    /^--max-request-bytes 536870913: .*at most 536870912$/,
  );
});

test("--help and --version stop flag parsing", () => {
  for (const args of [["--help"], ["-h"], ["--name", "a", "-help"]])
    assert.equal(readGiven(args, {}, () => "").wants, "help");
  for (const args of [["--version"], ["-version"], ["--name", "a", "--version"]])
    assert.equal(readGiven(args, {}, () => "").wants, "version");
});

test("environment variables set flags, and the command line takes precedence", () => {
  const env = {
    ETCD_NAME: "e",
    ETCD_DATA_DIR: "/d",
    ETCD_EXPERIMENTAL_MAX_LEARNERS: "2",
    HOME: "/",
    ETCD_WAL_DIR: "",
  };
  assert.deepEqual(assignments({ env }), ["data-dir=/d", "max-learners=2", "name=e"]);
  assert.deepEqual(assignments({ args: "--name f", env: { ETCD_NAME: "e" } }), ["name=f"]);
  assert.deepEqual(given({ args: "--name f", env: { ETCD_NAME: "e" } }).notices, [
    { level: "warn", text: "ETCD_NAME has no effect: --name takes precedence" },
  ]);
  const both = { ETCD_NAME: "e", QUORATE_NAME: "q" };
  assert.deepEqual(assignments({ env: both }), ["name=q"]);
  assert.deepEqual(given({ env: both }).notices, [
    { level: "warn", text: "ETCD_NAME has no effect: QUORATE_NAME takes precedence" },
  ]);
});

test("an unknown environment variable is reported, unless a platform sets it", () => {
  const env = {
    ETCD_NMAE: "a",
    QUORATE_FROB: "1",
    ETCD_SERVICE_HOST: "10.0.0.1",
    ETCD_VER: "3.6",
    QUORATE_ENDPOINTS: "x",
  };
  assert.deepEqual(
    given({ env }).notices.map(({ text }) => text),
    [
      "QUORATE_FROB does not match any flag and has no effect",
      "ETCD_NMAE does not match any flag and has no effect; did you mean ETCD_NAME?",
    ],
  );
});

test("a configuration file overrides all other settings, which are listed in one line", () => {
  const sources = {
    args: "--config-file q.yaml --name a",
    env: { ETCD_WAL_DIR: "/w" },
    yaml: "name: f\ndata-dir: /d\n",
  };
  assert.deepEqual(assignments(sources), ["name=f", "data-dir=/d"]);
  assert.deepEqual(given(sources).notices, [
    {
      level: "warn",
      text: "q.yaml overrides all flags and environment variables, as in etcd; ignored: --name, ETCD_WAL_DIR",
    },
  ]);
  assert.deepEqual(given({ env: { ETCD_CONFIG_FILE: "q.yaml" }, yaml: "name: f" }).notices, []);
});

test("a configuration file accepts YAML values and etcd's TLS sections", () => {
  const table: readonly (readonly [string, readonly string[]])[] = [
    ["", []],
    ["# nothing\n", []],
    ["name: 007", ["name=007"]],
    ["name: 'a'\nsnapshot-count: 5000", ["name=a", "snapshot-count=5000"]],
    ["strict-reconfig-check: false", ["strict-reconfig-check=false"]],
    ["wal-dir:\nname: a", ["name=a"]],
    ["log-outputs: [stderr, /tmp/log]", ["log-outputs=stderr,/tmp/log"]],
    ["grpc-keepalive-timeout: 20000000000", ["grpc-keepalive-timeout=20000000000ns"]],
    ["grpc-keepalive-timeout: 20s", ["grpc-keepalive-timeout=20s"]],
    ["experimental-max-learners: 2", ["max-learners=2"]],
    [
      "client-transport-security:\n  cert-file: c\n  client-cert-auth: true",
      ["cert-file=c", "client-cert-auth=true"],
    ],
    [
      "peer-transport-security:\n  trusted-ca-file: c\n  allowed-cn: x",
      ["peer-trusted-ca-file=c", "peer-cert-allowed-cn=x"],
    ],
    ["client-transport-security:\nname: a", ["name=a"]],
  ];
  for (const [yaml, expected] of table)
    assert.deepEqual(assignments({ args: "--config-file f", yaml }), expected, yaml);
});

test("an invalid configuration file is rejected with the file, the key and the remedy", () => {
  const table: readonly (readonly [string, string])[] = [
    ["nmae: a", "nmae in f is not a known key; did you mean name?"],
    [
      "peer-transport-security:\n  frob: a",
      "frob in f is not a known key; see quorate serve --help for all keys",
    ],
    ["- a", 'f must contain only "flag: value" lines'],
    ["name: {a: b}", "name in f must be a value, not a section"],
    ["client-transport-security: a", "client-transport-security in f must be a section, not a value"],
    ["config-file: g", "config-file in f is not allowed: a configuration file cannot include another"],
    [
      "max-learners: 1\nexperimental-max-learners: 2",
      "experimental-max-learners in f and max-learners in f are the same setting; remove one",
    ],
    ["snapshot-count: many", "snapshot-count: many in f: the value must be a whole number"],
  ];
  for (const [yaml, expected] of table)
    assert.equal(refusal({ args: "--config-file f", yaml }), expected, yaml);
  assert.match(
    refusal({ args: "--config-file f", yaml: "name: a\nname: b" }),
    /^f is not valid YAML: .*line 2/,
  );
});

test("every flag is in the table once, and is found by both of its names", () => {
  assert.equal(new Set(flagTable.map(({ name }) => name)).size, flagTable.length);
  for (const flag of flagTable) {
    assert.equal(findFlag(flag.name), flag);
    assert.equal(findFlag(`experimental-${flag.name}`), flag.wasExperimental ? flag : undefined);
    assert.notEqual(flag.help, "");
  }
});

const { path: reference, skip } = outsideData("QUORATE_ETCD_FLAGS");

test("every etcd flag exists, with etcd's default", { skip }, () => {
  const rows = [...readFileSync(reference, "utf8").matchAll(/^\| `--([\w-]+)` \| (.*?) *\|$/gm)];
  assert.ok(rows.length > 100);
  // Where etcd's text for the default is a rule, or says less than its code does.
  const otherwise: Readonly<Record<string, string>> = {
    "enable-grpc-gateway": "true",
    "initial-cluster": "${name}=${initial-advertise-peer-urls}",
    "snapshot-catchup-entries": "5000",
    "memory-mlock": "false",
    "log-rotation-config-json": "",
    // Deliberately not etcd's: members compare their hashes by default.
    "corrupt-check-time": "1h",
    // Deliberately not etcd's: web pages of other origins and foreign host names get nothing by default.
    cors: "none",
    "host-whitelist": "",
  };
  for (const [, name = "", text = ""] of rows) {
    const flag = findFlag(name);
    assert.ok(flag, name);
    assert.equal(flag.default, otherwise[name] ?? (text === "–" ? "" : text), name);
  }
});

test("a flag name with one wrong letter always gets a suggestion", async () => {
  const names = flagTable.map(({ name }) => name).filter((name) => name.length > 6);
  await fc.assert(
    fc.property(fc.constantFrom(...names), fc.nat(), (name, seed) => {
      const at = 1 + (seed % (name.length - 1));
      const wrong = `${name.slice(0, at)}#${name.slice(at + 1)}`;
      const suggestion = suggestFlag(wrong);
      assert.ok(suggestion !== null && suggestion.length === name.length, `${wrong}: ${suggestion}`);
    }),
    { numRuns: 200, seed: 7 },
  );
});
