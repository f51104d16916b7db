/** Commands that read or write files: concurrent runs, interruptions, a lost quorum and common file encodings. */

import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { generateKeyPairSync } from "node:crypto";
import { once } from "node:events";
import {
  lstatSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  statSync,
  symlinkSync,
  utimesSync,
  watch,
  writeFileSync,
} from "node:fs";
import { readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { gzipSync } from "node:zlib";
import { createClient, op } from "@quorate/client";
import { LeaseGrantRequest, leaseService } from "@quorate/etcd-api";
import { scratch } from "@quorate/testkit";
import { onlyMember, program } from "@quorate/testkit/fixtures/processes";
import { type CommandResult, runCommand, startCommand } from "../support/run-client-command.ts";
import { serveHere } from "../support/serve-here.ts";

const limits = { timeout: 60_000 };
const withPipes = { ...limits, skip: process.platform === "win32" && "Windows has no mkfifo" };

/** A cluster of one with `keys` keys of 1 kB. */
async function filled(context: TestContext, keys: number, ...more: string[]) {
  const { flags, client: endpoint } = await onlyMember(scratch(context));
  const server = await serveHere(context, [...flags, ...more]);
  const client = createClient({ endpoints: [endpoint] });
  context.after(() => client.close());
  for (let from = 0; from < keys; from += 100) {
    const puts = Array.from({ length: Math.min(100, keys - from) }, (_unused, at) =>
      op.put(`k${String(from + at).padStart(4, "0")}`, "v".repeat(1000)),
    );
    await client
      .txn()
      .do(...puts)
      .commit();
  }
  return { server, client, endpoint, at: ["--endpoints", endpoint] };
}

async function succeeds(args: readonly string[], stdin: string | Uint8Array = ""): Promise<string> {
  const { code, stdout, stderr } = await runCommand(args, { stdin });
  assert.equal(code, 0, `${args.join(" ")}: ${stderr}`);
  return stdout;
}

/** Presses Ctrl-C as soon as the command creates something in `dir`. */
async function interruptedIn(dir: string, args: readonly string[]): Promise<CommandResult> {
  const watcher = watch(dir);
  const command = startCommand(args);
  watcher.once("change", () => command.interrupt());
  return command.result.finally(() => watcher.close());
}

function pipeAt(path: string): string {
  assert.equal(spawnSync("mkfifo", [path]).status, 0);
  return path;
}

/** A text as editors and shells save it. */
function savedForms(text: string): readonly Buffer[] {
  const windows = `\ufeff${text}\n`.replaceAll("\n", "\r\n");
  return [
    Buffer.from(`${text}\n  \n`),
    Buffer.from(text.trimEnd()),
    Buffer.from(text.replaceAll("\n", " \n  ")),
    Buffer.from(windows),
  ];
}

test("concurrent or interrupted commands leave no partial file or directory", limits, async (context) => {
  const [one, other] = await Promise.all([filled(context, 2000), filled(context, 1500)]);
  const dir = scratch(context);
  const [snapshot, exported, dataDir] = [join(dir, "backup.db"), join(dir, "keys.jsonl"), join(dir, "data")];

  await Promise.all([one, other].map(({ at }) => succeeds(["snapshot", "save", snapshot, ...at])));
  assert.match(await succeeds(["snapshot", "status", snapshot]), /, (?:2000|1500), /);
  await Promise.all([one, other].map(({ at }) => succeeds(["export", exported, ...at])));
  assert.match(await succeeds(["import", "--file", exported, ...one.at]), /^verified: (?:2000|1500)$/m);

  const before = [readFileSync(snapshot), readFileSync(exported)];
  for (const args of [
    ["snapshot", "save", snapshot, ...one.at],
    ["export", exported, ...one.at],
    ["snapshot", "convert", snapshot, exported],
    ["snapshot", "restore", snapshot, "--data-dir", dataDir],
  ]) {
    const { code, stdout, stderr } = await interruptedIn(dir, args);
    assert.deepEqual([code, stdout], [130, ""], args.join(" "));
    assert.match(stderr, /nothing was (?:saved|written)/);
    assert.deepEqual(readdirSync(dir), ["backup.db", "keys.jsonl"]);
    assert.deepEqual([readFileSync(snapshot), readFileSync(exported)], before);
  }

  const { flags, peer, client } = await onlyMember(scratch(context));
  const restore = [
    ...["snapshot", "restore", snapshot, "--data-dir", dataDir, "--name", "a"],
    ...["--initial-cluster", `a=${peer}`, "--initial-advertise-peer-urls", peer],
  ];
  assert.equal((await runCommand([...restore, "-w", "table"])).code, 4);
  const results = await Promise.all([runCommand(restore), runCommand(restore)]);
  assert.deepEqual(new Set(results.map(({ code }) => code)), new Set([0, 1]));
  assert.match(
    results.map(({ stderr }) => stderr).join(""),
    /another restore or rescue is writing|is not empty/,
  );
  assert.deepEqual(readdirSync(dataDir), ["state"]);
  if (process.platform !== "win32") assert.equal(statSync(dataDir).mode & 0o777, 0o700);
  await serveHere(context, [...flags, "--data-dir", dataDir]);
  assert.match(
    await succeeds(["get", "k", "--prefix", "--count-only", "--endpoints", client]),
    /^(?:2000|1500)\n/,
  );
});

test(
  "an import that stops reports what it wrote, and continues when it is run again",
  limits,
  async (context) => {
    // Both have the default token, and therefore the same cluster ID.
    const [source, target] = await Promise.all([filled(context, 2000), filled(context, 0)]);
    const args = ["import", "--from", source.endpoint, ...target.at];
    const events = target.client.watch({ prefix: "k" });
    await events.started;
    const command = startCommand(args);
    for await (const event of events.events()) if (event.type === "put") break;
    command.interrupt();
    const interrupted = await command.result;
    assert.equal(interrupted.code, 130);
    const written = Number(
      /not complete\nAt least (\d+) of 2000 keys were written/.exec(interrupted.stderr)?.[1],
    );
    assert.equal((await target.client.getAll()).length, written);

    await target.client.put("k1999", "mine");
    const conflict = await runCommand(args);
    assert.equal(conflict.code, 1);
    assert.match(
      conflict.stderr,
      /"k1999" already exists with a different value.*\nAt least \d+ of 2000 keys were written/,
    );
    assert.match(await succeeds([...args, "--on-conflict", "overwrite"]), /^verified: 2000$/m);
    const itself = await runCommand(["import", "--from", target.endpoint, ...target.at]);
    assert.match(itself.stderr, /are the same cluster/);
  },
);

test(
  "exports and snapshots are read as editors save them, and work through pipes",
  withPipes,
  async (context) => {
    const { client, at } = await filled(context, 3);
    const dir = scratch(context);
    await client.rpc(leaseService.methods.leaseGrant, LeaseGrantRequest.create({ id: -77n, ttl: 500 }));
    await client.put("leased", "v", { lease: -77n });
    const text = await succeeds(["export", "-", ...at]);
    const [file, pipe] = [join(dir, "KEYS.JSONL"), pipeAt(join(dir, "pipe"))];
    for (const bytes of [...savedForms(text), gzipSync(text)]) {
      writeFileSync(file, bytes);
      for (const path of [file, "-", pipe]) {
        await client.delete({ prefix: "" });
        const writing = path === pipe ? writeFile(pipe, bytes) : null;
        assert.match(await succeeds(["import", "--file", path, ...at], bytes), /^written: 4$/m);
        await writing;
      }
    }
    assert.equal((await client.get("leased"))?.lease, -77n);
    const cut = await runCommand(["import", "--file", "-", ...at], { stdin: text.slice(0, 400) });
    assert.deepEqual([cut.code, cut.stderr], [3, "Error: standard input: line 2: invalid JSON\n"]);
    const wide = await runCommand(["import", "--file", "-", ...at], { stdin: Buffer.from(text, "utf16le") });
    assert.match(wide.stderr, /line 1: it is not UTF-8 text/);

    const snapshot = Buffer.from(await succeeds(["snapshot", "save", "-", ...at]), "latin1");
    const status = await succeeds(["snapshot", "status", "-"], snapshot);
    assert.match(status, /, 4, /);
    const [piped] = await Promise.all([readFile(pipe), succeeds(["snapshot", "save", pipe, ...at])]);
    assert.ok(lstatSync(pipe).isFIFO());
    assert.match(
      await succeeds(["snapshot", "restore", "-", "--data-dir", join(dir, "r")], gzipSync(piped)),
      /^Restored /,
    );
    assert.match(
      (await runCommand(["snapshot", "status", "-"], { stdin: text })).stderr,
      /^Error: standard input: invalid/,
    );

    const waiting = startCommand(["snapshot", "status", "-"], { stdin: null });
    await once(waiting.stdin, "resume");
    waiting.interrupt();
    assert.equal((await waiting.result).code, 130);
  },
);

test(
  "an unwritable target is an error, a symlink is preserved, and old temporary files are removed",
  withPipes,
  async (context) => {
    const { client, at } = await filled(context, 3);
    const dir = scratch(context);
    const [file, link] = [join(dir, "backup.db"), join(dir, "latest")];
    for (const name of ["backup.db.0123abcd.part", "backup.db.4567abcd.part", "backup.db.mine.part"]) {
      writeFileSync(join(dir, name), "");
      if (!name.includes("4567")) utimesSync(join(dir, name), 0, 0);
    }
    await succeeds(["snapshot", "save", file, ...at]);
    symlinkSync(file, link);
    await client.put("one", "more");
    await succeeds(["snapshot", "save", link, ...at]);
    assert.match(await succeeds(["snapshot", "status", file]), /, 4, /);
    await client.compact((await client.put("one", "again")).revision);
    mkdirSync(join(dir, "folder"));
    for (const [args, code, expected] of [
      [["snapshot", "save", join(dir, "folder")], 5, /folder is a directory/],
      [["export", join(dir, "none", "x")], 6, /could not be saved to \S+x: ENOENT/],
      [["export", join(dir, "x"), "--rev", "2"], 1, /revision 2 has been compacted: use a later one/],
      [["export", join(dir, "x"), "--rev", "-1"], 128, /--rev -1: give a revision/],
      [["snapshot", "convert", file, link], 128, /is the snapshot that is being converted/],
      [["snapshot", "status", dir], 6, /is a directory/],
      [["import", "--file", file], 3, /line 1: .*'quorate snapshot restore' reads snapshots/],
      [
        [
          "snapshot",
          "restore",
          file,
          "--data-dir",
          join(dir, "r"),
          "--mark-compacted",
          "--bump-revision",
          "9007199254740990",
        ],
        1,
        /cannot be bumped/,
      ],
    ] as const) {
      const result = await runCommand([...args, ...at]);
      assert.equal(result.code, code, result.stderr);
      assert.match(result.stderr, expected);
    }
    assert.deepEqual(readdirSync(dir), [
      "backup.db",
      "backup.db.4567abcd.part",
      "backup.db.mine.part",
      "folder",
      "latest",
    ]);
  },
);

test("certificates and keys are read as editors save them, and from a pipe", withPipes, async (context) => {
  const dir = scratch(context);
  const { flags, client } = await onlyMember(dir);
  const url = client.replace("http:", "https:");
  const secure = [...flags, "--listen-client-urls", url, "--advertise-client-urls", url];
  await (await serveHere(context, [...secure, "--auto-tls"])).stop();
  const made = (name: string): string => readFileSync(join(dir, "a", "certificates", name), "utf8");
  const signing = generateKeyPairSync("ec", { namedCurve: "P-256" }).privateKey.export({
    type: "pkcs8",
    format: "pem",
  });
  const [certificate, key, jwt] = [join(dir, "CERT.PEM"), join(dir, "KEY.PEM"), join(dir, "JWT.PEM")];
  const pipe = pipeAt(join(dir, "pipe"));
  for (const [form, bytes] of savedForms(made("client.crt")).entries()) {
    // Node reads no indented PEM.
    if (form === 0 || form === 2) continue;
    const keyFile = form === 3 ? pipe : key;
    writeFileSync(certificate, bytes);
    writeFileSync(jwt, savedForms(signing)[form] ?? "");
    const writing = writeFile(keyFile, savedForms(made("client.key"))[form] ?? "");
    if (keyFile !== pipe) await writing;
    const server = await serveHere(context, [
      ...[...secure, "--cert-file", certificate, "--key-file", keyFile],
      ...["--auth-token", `jwt,sign-method=ES256,priv-key=${jwt}`],
    ]);
    await writing;
    assert.equal(await succeeds(["put", "k", "v", "--endpoints", url, "--cacert", certificate]), "OK\n");
    await server.stop();
  }
  writeFileSync(certificate, "no certificate");
  const refused = await runCommand(["get", "k", "--endpoints", url, "--cacert", certificate]);
  assert.match(refused.stderr, /--cacert \S+CERT\.PEM is not a PEM file/);
  writeFileSync(certificate, made("client.crt").replaceAll(/^/gm, "  "));
  const indented = await runCommand(["get", "k", "--endpoints", url, "--cacert", certificate]);
  assert.match(indented.stderr, /each -----BEGIN at the start of a line/);
});

test("--max-request-bytes 256 limits requests, and the member works", limits, async (context) => {
  const { client, at } = await filled(context, 0, "--max-request-bytes", "256");
  await client.withLock("lock", () => client.put("k", "v".repeat(100)));
  assert.match((await runCommand(["put", "k", "v".repeat(300), ...at])).stderr, /request is too large/);
});

test(
  "a script and a password on standard input may have a byte order mark and CRLF, and keep every byte",
  limits,
  async (context) => {
    const { client, at } = await filled(context, 0);
    // In UTF-8 "à" ends with the byte that is a no-break space in Latin-1.
    await succeeds(["txn", ...at], "\ufeff\r\nput là voilà \r\n\r\n\r\n");
    assert.equal((await client.get("là"))?.text(), "voilà");
    for (const args of [["txn"], ["user", "add", "root", "--interactive=false"]]) {
      const stdin = Buffer.from(args[0] === "txn" ? "\nput a b\n\n\n" : "secret\n", "utf16le");
      assert.match((await runCommand([...args, ...at], { stdin })).stderr, /is not (?:valid )?UTF-8/);
    }
    await succeeds(["user", "add", "root", "--interactive=false", ...at], "\ufeffsecret\r\n");
    await succeeds(["user", "grant-role", "root", "root", ...at]);
    await succeeds(["auth", "enable", ...at]);
    assert.equal(await succeeds(["put", "k", "v", "--user", "root", ...at], "\ufeffsecret\r\n"), "OK\n");
  },
);

test("a pipe on a low file descriptor, as zsh creates, survives Node's re-exec", withPipes, () => {
  const script = 'echo "snapshot-count: many" | "$@" serve --config-file /dev/fd/3 3<&0 </dev/null';
  const { stderr } = spawnSync("sh", ["-c", script, "sh", process.execPath, program], {
    encoding: "utf8",
  });
  assert.match(stderr, /snapshot-count: many in \/dev\/fd\/3: the value must be a whole number/);
});
