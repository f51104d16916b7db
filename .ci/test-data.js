/**
 * Fetches the third-party test data that CONTRIBUTING.md lists: `node .ci/test-data.js DIR`, after `npm ci`. It needs Go, which
 * downloads the modules and verifies their checksums. Prints one `VARIABLE=PATH` line for each data set.
 */

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import protobuf from "protobufjs";

assert.ok(process.argv[2], "usage: node .ci/test-data.js DIR");
const output = resolve(process.argv[2]);
mkdirSync(output, { recursive: true });

/** Returns the module's folder in Go's cache. */
function download(module) {
  const json = execFileSync("go", ["mod", "download", "-json", module], { cwd: output, timeout: 300_000 });
  return JSON.parse(json.toString()).Dir;
}

const raft = download("go.etcd.io/raft/v3@v3.7.0");
const porcupine = download("github.com/anishathalye/porcupine@v1.3.1");
const api = download("go.etcd.io/etcd/api/v3@v3.7.5");
const server = download("go.etcd.io/etcd/server/v3@v3.7.5");

const read = (...parts) => readFileSync(join(...parts), "utf8");

function write(name, text) {
  const path = join(output, name);
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, text);
  return path;
}

/** Copies Porcupine's histories to names that end in their verdicts. Those of the Jepsen logs are in its tests. */
function writeHistories() {
  const data = join(porcupine, "test_data");
  for (const name of readdirSync(join(data, "kv"))) write(`histories/kv/${name}`, read(data, "kv", name));
  const verdicts = read(porcupine, "porcupine_test.go").matchAll(
    /^\tcheckJepsen\(t, (\d+), (true|false)\)/gm,
  );
  for (const [, number, isOk] of verdicts) {
    const name = `jepsen/etcd_${number.padStart(3, "0")}`;
    write(`histories/${name}-${isOk === "true" ? "ok" : "bad"}.log`, read(data, `${name}.log`));
  }
  return join(output, "histories");
}

const row = (...cells) => `| ${cells.join(" | ")} |`;

function methodRow({ name, requestStream, requestType, responseStream, responseType, parsedOptions }) {
  const http = parsedOptions?.find((option) => "(google.api.http)" in option)?.["(google.api.http)"];
  const paths = [http, http?.additional_bindings].flat().flatMap((binding) => binding?.post ?? []);
  const typeOf = (isStream, type) => (isStream ? `stream ${type}` : type);
  return row(
    name,
    typeOf(requestStream, requestType),
    typeOf(responseStream, responseType),
    paths.join(", "),
  );
}

/** The sections for the services, messages and enums of a namespace, in the format of packages/etcd-api/test/reference.test.ts. */
function sectionsOf(namespace, prefix = "") {
  return namespace.nestedArray.flatMap((item) => {
    const name = prefix + item.name;
    if (item instanceof protobuf.Service) return [`### service ${name}`, ...item.methodsArray.map(methodRow)];
    if (item instanceof protobuf.Enum) {
      const values = Object.entries(item.values).map(([key, number]) => `${key} = ${number}`);
      return [`### enum ${name}`, values.join(", ")];
    }
    const fields = item.fieldsArray.map(({ id, name: field, repeated, type, partOf }) =>
      row(id, field, repeated ? `repeated ${type}` : type, partOf?.name ?? ""),
    );
    return [`### ${name}`, ...fields, ...sectionsOf(item, `${name}.`)];
  });
}

function writeWire() {
  const files = [
    ...["etcdserverpb/rpc", "mvccpb/kv", "authpb/auth"].map((name) => join(api, name)),
    ...["v3lock", "v3election"].map((name) => join(server, "etcdserver/api", name, `${name}pb`, name)),
  ];
  const lines = files.flatMap((file) => {
    const { root, package: name } = protobuf.parse(read(`${file}.proto`), { keepCase: true });
    return [`## proto package \`${name}\``, ...sectionsOf(root.lookup(name))];
  });
  return write("etcd-v3-wire.md", `${lines.join("\n")}\n`);
}

/** Reads the text of `etcd --help` from its source, because building etcd takes minutes. */
function writeFlags() {
  /** The defaults that the source gives as Go expressions. */
  const computed = {
    ...{ "max-wals": "5", "raft-read-timeout": "5s", "raft-write-timeout": "5s" },
    ...{ "max-concurrent-streams": "4294967295", "strict-reconfig-check": "true", "bcrypt-cost": "10" },
    "max-snapshots": "5",
    // Quorate has no v2 store, so it accepts any value and has no default.
    "v2-deprecation": "",
  };
  const flags = read(server, "etcdmain/help.go").matchAll(/^ {2}--([\w-]+) *(.*)$/gm);
  const rows = Array.from(flags, ([, name, text]) => {
    const value = computed[name] ?? text.replace(/^'(.*)'$/, "$1");
    return row(`\`--${name}\``, value || "–");
  });
  return write("etcd-flags.md", `${rows.join("\n")}\n`);
}

console.log(`QUORATE_CONFORMANCE=${raft}
QUORATE_HISTORIES=${writeHistories()}
QUORATE_ETCD_WIRE=${writeWire()}
QUORATE_ETCD_FLAGS=${writeFlags()}`);
