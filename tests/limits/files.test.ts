import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { Readable } from "node:stream";
import { type TestContext, test } from "node:test";
import { gzipSync } from "node:zlib";
import type * as Config from "@quorate/daemon/config";
import { readConfigText, readGiven } from "@quorate/daemon/config";
import { readBoundedSync } from "@quorate/foundation/bounded-read";
import { scratch } from "@quorate/testkit";
import { type CommandIo, readAll } from "../../packages/cli/src/client-commands/command-io.ts";
import { readLines } from "../../packages/cli/src/client-commands/doctor/log-files.ts";
import { readTxnScript } from "../../packages/cli/src/client-commands/keys/txn-script.ts";
import { LineReader } from "../../packages/cli/src/client-commands/line-reader.ts";
import { readBaseline } from "../../packages/cli/src/client-commands/recovery/baseline-file.ts";
import { promptPassword } from "../../packages/cli/src/client-commands/users/password-prompt.ts";
import { readSettings } from "../../packages/daemon/src/settings/settings.ts";
import { withRegularFile } from "../../packages/operations/src/files/input-file.ts";
import type * as ImportSource from "../../packages/operations/src/transfer/import-source.ts";
import { readKeys } from "../../packages/server/src/encryption/key-file.ts";
import { makeKeys, makeRevocationList } from "../../packages/transport/src/certificates/certificate-maker.ts";
import {
  CredentialFiles,
  type CredentialPaths,
} from "../../packages/transport/src/certificates/credential-files.ts";
import { pemOf } from "../../packages/transport/src/certificates/der.ts";
import { keepSelfSigned } from "../../packages/transport/src/certificates/self-signed.ts";
import { readScenarioFile } from "../../verification/commands/src/sim/scenario-file.ts";
import { expandParameters } from "../../verification/sim/src/scenario/parameters.ts";
import { runCommand } from "../support/run-client-command.ts";
import { runCapped } from "./kit.ts";

const [kibibyte, mebibyte] = [1024, 1024 * 1024];
const urlOf = (path: string): string => new URL(`../../packages/${path}`, import.meta.url).href;
const nested = (levels: number): string => "[".repeat(levels) + "]".repeat(levels);

function saved(t: TestContext, name: string, contents: string | Uint8Array): string {
  const path = join(scratch(t), name);
  writeFileSync(path, contents, { mode: 0o600 });
  return path;
}

function endless(text: string): Readable {
  const chunk = Buffer.alloc(64 * kibibyte, text);
  return new Readable({
    read() {
      this.push(chunk);
    },
  });
}

function ioOf(input: string | Readable): CommandIo {
  const stdin =
    typeof input === "string" ? Readable.from([Buffer.from(input)], { objectMode: false }) : input;
  return { stdin } as CommandIo;
}

test("a configuration file may have 256 KiB and 256 levels, also with its aliases written out", (t) => {
  const read = (text: string): unknown =>
    readGiven(["--config-file", saved(t, "c", text)], {}, readConfigText);
  read("name: a\n#".padEnd(256 * kibibyte));
  assert.throws(() => read("name: a\n#".padEnd(256 * kibibyte + 1)), /larger than 256 KiB/);
  assert.throws(() => readConfigText("/dev/zero"), /larger than 256 KiB/);
  read(`name: ${nested(255)}`);
  for (const deep of [
    nested(256),
    nested(100_000),
    `\n ${"- ".repeat(50_000)}`,
    `&a ${nested(255)}\ncors: [*a]`,
  ])
    assert.throws(() => read(`name: ${deep}`), /nested more than 256 levels/);
  const aliased = `name: &a ${"x".repeat(1000)}\ncors: *a\n#`;
  read(aliased.padEnd(256 * kibibyte - 1000));
  assert.throws(() => read(aliased.padEnd(256 * kibibyte - 999)), /aliases written out, it is larger/);
  const doubling = Array.from({ length: 40 }, (_, at) => `k${at + 1}: &a${at + 1} [*a${at}, *a${at}]`);
  assert.throws(() => read(`k: &a0 []\n${doubling.join("\n")}`), /aliases written out/);
  assert.throws(() => read("name: a\nname: b"), /keys must be unique at line 2/);
});

test("YAML that is full of keys, aliases or items is parsed within the heap", async () => {
  const counts = await runCapped(
    async ({ given }) => {
      const { parseYaml } = (await import(given)) as typeof Config;
      const keys = Array.from({ length: 40_000 }, (_, at) => `${at.toString(36)}_:\n`).join("");
      return [keys, `[&a 1${",*a".repeat(60_000)}]`, `[${"1,".repeat(131_071)}]`].map(
        (text) => Object.keys(parseYaml(text, { merge: true }).toJS() as object).length,
      );
    },
    { given: urlOf("daemon/src/config.ts") },
  );
  assert.deepEqual(counts, [40_000, 60_001, 131_071]);
});

test("a scenario may have 1 MiB as JSON, 256 KiB as YAML, and 256 levels", async (t) => {
  for (const [name, bytes] of [
    ["s.json", mebibyte],
    ["s.yaml", 256 * kibibyte],
  ] as const) {
    const read = (text: string): Promise<unknown> => readScenarioFile(saved(t, name, text));
    await read('{"name":"a"}'.padEnd(bytes));
    await assert.rejects(read('{"name":"a"}'.padEnd(bytes + 1)), /larger than/);
    await assert.rejects(read(`{"name":"a","faults":${nested(255)}}`), /ScenarioError: faults/);
    await assert.rejects(read(`{"name":"a","faults":${nested(256)}}`), /nested more than 256 levels/);
  }
  await assert.rejects(readScenarioFile("/dev/zero"), /larger than 1 MiB/);
});

test("the combinations of a scenario's parameters are bounded together", () => {
  const expand = (parameters: object): readonly unknown[] =>
    expandParameters({ name: "a", parameters, seed: "$p", description: "x".repeat(500_000) });
  assert.equal(expand({ p: { from: 1, to: 268 } }).length, 268);
  assert.throws(() => expand({ p: { from: 1, to: 269 } }), /fewer combinations/);
  const many = Object.fromEntries(Array.from({ length: 101 }, (_, at) => [`p${at}`, [1]]));
  assert.throws(() => expand(many), /at most 100 parameters/);
});

test("a secret, password, key, certificate or baseline may have 1 MiB", async (t) => {
  const secret = "0123456789abcdef".repeat(4);
  const withSize = (text: string, excess: number): string =>
    saved(t, "f", text.padEnd(mebibyte + excess, "\n"));
  const serve = (...args: string[]): void => {
    const given = readGiven(args, {}, readConfigText);
    if (given.wants === "server") readSettings(given, () => false, readBoundedSync);
  };
  serve("--peer-secret-file", withSize(secret, 0));
  assert.equal((await readKeys({ kind: "file", path: withSize(`a ${secret}`, 0) })).length, 1);
  await assert.rejects(readKeys({ kind: "file", path: withSize(`a ${secret}`, 1) }), /too large/);
  const archive = scratch(t);
  for (const path of [withSize(secret, 1), "/dev/zero"]) {
    for (const args of [
      ["--peer-secret-file", path],
      ["--root-password-file", path],
      ["--archive", archive, "--archive-secret-file", path],
      ["--auth-token", `jwt,sign-method=HS256,priv-key=${path}`],
    ])
      assert.throws(() => serve(...args), /larger than 1 MiB/, args.join(" "));
    for (const args of [
      ["get", "a", "--cacert", path],
      ["archive", "status", archive, "--archive-secret-file", path],
    ])
      assert.match(
        (await runCommand([...args, "--endpoints", `replica://${archive}`])).stderr,
        /larger than 1 MiB/,
      );
    assert.throws(() => readBaseline(path, { seconds: 1, workers: 1, valueBytes: 1 }), /larger than 1 MiB/);
  }
});

test("a revocation list may have 16 MiB, and a member's certificate 1 MiB", async (t) => {
  const folder = scratch(t);
  const [certFile, keyFile] = [join(folder, "cert"), join(folder, "key")];
  const ignore = (): void => undefined;
  const user = { adopt: ignore, reloaded: ignore, failed: ignore, warned: ignore, wallNow: Date.now };
  const load = (more: Partial<CredentialPaths>): Promise<unknown> =>
    CredentialFiles.load({ certFile, keyFile, caFile: null, ...more }, user);
  const signer = { commonName: "a", key: makeKeys().privateKey };
  const [thisUpdate, nextUpdate] = [new Date(0), new Date("2049-01-01")];
  const list = pemOf(makeRevocationList([], { thisUpdate, nextUpdate }, signer), "X509 CRL");
  await keepSelfSigned(certFile, keyFile, { hosts: ["localhost"], years: 1 }, Date.now());
  const cert = readFileSync(certFile, "utf8");
  writeFileSync(certFile, cert.padEnd(mebibyte));
  await load({ crlFile: saved(t, "crl", list.padEnd(16 * mebibyte)) });
  for (const crlFile of [saved(t, "crl", list.padEnd(16 * mebibyte + 1)), "/dev/zero"])
    await assert.rejects(load({ crlFile }), /larger than 16 MiB/);
  for (const name of ["certFile", "keyFile", "caFile"])
    await assert.rejects(load({ [name]: saved(t, "pem", cert.padEnd(mebibyte + 1)) }), /larger than 1 MiB/);
});

test("a value on standard input may have 64 MiB", async (t) => {
  assert.equal((await readAll(Readable.from([Buffer.alloc(64 * mebibyte)]))).length, 64 * mebibyte);
  await assert.rejects(readAll(Readable.from([Buffer.alloc(64 * mebibyte + 1)])), /larger than 64 MiB/);
  await assert.rejects(readAll(endless("y")), /larger than 64 MiB/);
  const set = async (stdin: string): Promise<string> =>
    (await runCommand(["map", "set", "m", "k", "--endpoints", `replica://${scratch(t)}`], { stdin })).stderr;
  assert.match(await set(nested(257)), /nested more than 256 levels/);
  // The final comma fails after the limits have passed.
  assert.match(await set(`[${"1,".repeat(999_999)}]`), /is not JSON/);
  assert.match(await set(`[${"1,".repeat(1_000_000)}1]`), /more than 1000000 values/);
});

test("a script of txn may have 8 MiB and 100,000 lines, and a line of watch 8 MiB", {
  skip: process.env["QUORATE_LONG_TESTS"] === undefined && "it takes long: npm run test:drills",
}, async () => {
  const read = async (input: string | Readable): Promise<number> => {
    const lines = new LineReader(ioOf(input));
    return (await readTxnScript(lines, () => undefined).finally(() => lines.close())).success.length;
  };
  const script = (bytes: number): string => `${"\nput a ".padEnd(bytes - 3, "x")}\n\n\n`;
  assert.equal(await read(script(8 * mebibyte)), 1);
  await assert.rejects(read(script(8 * mebibyte + 1)), /larger than 8 MiB/);
  assert.equal(await read(`\n${"get a\n".repeat(99_997)}\n\n`), 99_997);
  await assert.rejects(read(`\n${"get a\n".repeat(99_998)}\n\n`), /more than 100000 lines/);
  await assert.rejects(read(endless("x")), /a line is larger than 8 MiB/);
  assert.equal((await new LineReader(ioOf(`${"x".repeat(8 * mebibyte)}\r\n`)).next())?.length, 8 * mebibyte);
  await assert.rejects(new LineReader(ioOf(`${"x".repeat(8 * mebibyte + 1)}\n`)).next(), /a line is larger/);
});

test("a password on standard input may have 1 MiB", async () => {
  assert.equal((await promptPassword(ioOf(`${"x".repeat(mebibyte)}\r\n`), "")).length, mebibyte);
  for (const input of [`${"x".repeat(mebibyte + 1)}\n`, endless("x")])
    await assert.rejects(promptPassword(ioOf(input), ""), /a line is larger than 1 MiB/);
});

test("a line of an export may have 96 MiB and 256 levels", async (t) => {
  const header =
    '{"format":"quorate-export","version":1,"revision":1,"clusterId":"1","prefix":"","keys":1}\n';
  const exported = (record: string, lineBytes = 0): string => {
    const sha256 = createHash("sha256").update(`${header}${record}\n`).digest("hex");
    return saved(
      t,
      "e",
      `${header}${record.padEnd(lineBytes)}\n${JSON.stringify({ end: true, keys: 1, sha256 })}\n`,
    );
  };
  const record = (value: string, more = "0"): string =>
    `{"key":"YQ==","value":"${value}","createRevision":1,"modRevision":1,"version":1,"more":${more}}`;
  const paths = [
    exported(record(Buffer.alloc(64 * mebibyte).toString("base64")), 96 * mebibyte),
    exported(record(""), 96 * mebibyte + 1),
    exported(record("", nested(255))),
    exported(record("", nested(256))),
  ];
  const open = (files: string[], heapMiB: number) =>
    runCapped(
      async ({ given }) => {
        const { openFileSource } = (await import(given.url)) as typeof ImportSource;
        const found: string[] = [];
        for (const path of given.paths) {
          const opened = openFileSource(path, new Uint8Array(0), new AbortController().signal);
          found.push(await opened.then((source) => source.close().then(() => "valid"), String));
        }
        return found;
      },
      { given: { url: urlOf("operations/src/transfer/import-source.ts"), paths: files }, heapMiB },
    );
  assert.deepEqual(await open(paths.slice(1, 2), 1024), ["valid"], "a larger heap takes a longer line");
  assert.match(
    (await open(paths, 512)).join("\n"),
    /^valid\n.*a line is larger than 96 MiB.*\nvalid\n.*line 2: it is nested more than 256/,
  );
});

test("a stream that is neither a snapshot nor an export is not copied to its end", async (t) => {
  const { signal } = new AbortController();
  const copied = (input: Parameters<typeof withRegularFile>[0]): Promise<number> =>
    withRegularFile(input, signal, async (path) => readBoundedSync(path).length);
  for (const input of [
    "/dev/zero",
    { name: "pipe", stream: endless("y\n") },
    saved(t, "z", gzipSync(Buffer.alloc(8 * mebibyte))),
  ])
    await assert.rejects(copied(input), /neither a snapshot nor an export/);
  for (const start of ["QSNP", `${"\0".repeat(16)}\xed\xda\x0c\xed`, '{"format":"quorate-export"'])
    assert.equal(
      await copied(saved(t, "z", gzipSync(Buffer.from(start.padEnd(mebibyte), "latin1")))),
      mebibyte,
    );
});

test("the doctor reads the first 1,048,576 characters of a line, however deeply it is nested", async (t) => {
  const path = saved(t, "log", `${"x".repeat(mebibyte)}\n${"x".repeat(mebibyte + 1)}\nend`);
  const lengths: number[] = [];
  await readLines(
    path,
    () => Readable.from([]),
    (line) => lengths.push(line.length),
    () => undefined,
  );
  assert.deepEqual(lengths, [mebibyte, mebibyte, 3]);
  const deep = nested(50_000);
  const stdin = ["level", "msg", "time", "event", "error", "log"]
    .map(
      (name) =>
        `{"level":"error","time":"2027-01-01T00:00:00Z","event":"start-failed","msg":"a","${name}":${deep}}\n`,
    )
    .join("");
  const { stdout, stderr } = await runCommand(["doctor", "--logs", "-"], { stdin });
  assert.doesNotMatch(stdout + stderr, /call stack/);
});
