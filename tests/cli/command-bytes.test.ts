/**
 * Keys and values are stored byte for byte, whether or not they are UTF-8. Arguments that must be text are rejected up
 * front if they are not.
 */

import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, describe, test } from "node:test";
import { type ProcessTestbed, program, startTestbed } from "@quorate/testkit/fixtures/processes";
import { restoreArguments } from "../../packages/terminal/src/raw-arguments.ts";
import { type CommandResult, runCommand, startCommand } from "../support/run-client-command.ts";

/** Converts byte strings, one character per byte, to the program's form of arguments. */
function typed(...args: readonly string[]): string[] {
  const bytes = args.map((arg) => Buffer.from(arg, "latin1"));
  const seenByNode = bytes.map((arg) => arg.toString("utf8"));
  const commandLine = Buffer.concat(bytes.flatMap((arg) => [arg, Buffer.of(0)]));
  return restoreArguments(seenByNode, Buffer.concat([Buffer.from("node\0quorate.js\0"), commandLine]));
}

describe("binary arguments", () => {
  let cluster: ProcessTestbed;
  let client = "";
  before(async () => {
    cluster = await startTestbed("quorate", { members: 1 });
    client = cluster.hosts;
  });
  after(() => cluster.stop());

  const call = async (...args: readonly string[]): Promise<string> => {
    const { stdout, stderr, code } = await runCommand([...typed(...args), "--endpoints", client]);
    assert.equal(code, 0, `${args.join(" ")}: ${stderr}`);
    return stdout;
  };
  const refused = (...args: readonly string[]): Promise<CommandResult> =>
    runCommand([...typed(...args), "--endpoints", client]);

  test("arguments from a shell keep their bytes", { skip: !existsSync("/proc/self/cmdline") }, () => {
    const script = `
      q() { "$NODE" "$BIN" "$@" --endpoints "$CLIENT"; }
      q put "$(printf 'sh\\377')" one && q put "$(printf 'sh\\376')" "$(printf 'two\\200')" &&
      q put "$(printf 'sh\\357\\277\\275')" three &&
      q get sh --prefix --hex && q del "$(printf 'sh\\376')" && q get "$(printf 'sh\\377')" --print-value-only`;
    const env = { PATH: process.env["PATH"], NODE: process.execPath, BIN: program, CLIENT: client };
    const { stdout, stderr } = spawnSync("sh", ["-c", script], { env, encoding: "latin1" });
    const hex = (text: string): string =>
      Buffer.from(text, "latin1").toString("hex").replaceAll(/../g, "\\x$&");
    const listed = ["sh\xef\xbf\xbd", "three", "sh\xfe", "two\x80", "sh\xff", "one"].map(hex);
    assert.deepEqual(stdout.trimEnd().split("\n"), ["OK", "OK", "OK", ...listed, "1", "one"], stderr);
  });

  test("under a package manager, bytes that are not UTF-8 are rejected", {
    skip: !existsSync("/proc/self/cmdline"),
  }, () => {
    // Like npm, pnpm and Yarn, it has already decoded the arguments.
    const launcher = `
      const { spawnSync } = require("node:child_process");
      process.exitCode = spawnSync(process.execPath, [process.env.BIN, ...process.argv.slice(1)], { stdio: "inherit" }).status;`;
    const script = `"$NODE" -e "$LAUNCHER" -- put "$(printf 'through\\377')" one --endpoints "$CLIENT"`;
    const env = { NODE: process.execPath, BIN: program, CLIENT: client, LAUNCHER: launcher };
    const byNpm = spawnSync("sh", ["-c", script], {
      env: { PATH: process.env["PATH"], ...env, npm_execpath: "pnpm.cjs" },
      encoding: "latin1",
    });
    assert.equal(byNpm.status, 128);
    assert.match(byNpm.stderr, /not valid UTF-8, and this system cannot pass such bytes/);
  });

  test("every command takes keys, values, ranges and prefixes as bytes", async () => {
    await call("put", "b\xff1", "v\xfe");
    await call("put", "b\xfe1", "other");
    assert.equal(await call("get", "b\xff1"), "b\xff1\nv\xfe\n");
    assert.equal(await call("get", "b\xff", "--prefix", "--keys-only"), "b\xff1\n\n");
    assert.equal(await call("get", "b\xfe", "b\xff", "--print-value-only"), "other\n");
    assert.equal(await call("get", "b\xff", "--from-key", "--keys-only", "--limit=1"), "b\xff1\n\n");

    // The command's failure ends the watch.
    const watched = await runCommand([
      ...[...typed("watch", "b\xff", "--prefix"), "--rev", "2", "--endpoints", client],
      ...["--", "sh", "-c", "printf %s $ETCD_WATCH_KEY; false"],
    ]);
    assert.equal(watched.stdout, 'PUT\nb\xff1\nv\xfe\n"b\\xff1"');

    await call("role", "add", "r");
    await call("role", "grant-permission", "r", "read", "b\xff", "--prefix");
    assert.match(await call("role", "get", "r"), /\[b\xff, c\) \(prefix b\xff\)/);
    assert.match(
      await call("role", "revoke-permission", "r", "b\xff", "--prefix"),
      /^Permission of range \[b\xff, c\) is revoked from role r\n$/,
    );

    const lock = startCommand([...typed("lock", "lock\xff"), "--endpoints", client]);
    await lock.printed((stdout) => stdout.startsWith("lock\xff/"));
    const elect = startCommand([...typed("elect", "elect\xff", "me\xfe"), "--endpoints", client]);
    await elect.printed((stdout) => /^elect\xff\/\w+\nme\xfe\n$/.test(stdout));
    lock.interrupt();
    elect.interrupt();
    await Promise.all([lock.result, elect.result]);

    const lease = /lease (\w+) granted/.exec(await call("lease", "grant", "100"))?.[1] ?? "";
    await call("put", "leased\xff", "", `--lease=${lease}`);
    assert.match(await call("lease", "timetolive", lease, "--keys"), /attached keys\(\[leased\xff\]\)/);
    assert.equal(await call("del", "b\xfe1"), "1\n");
    assert.equal(await call("get", "b", "--prefix", "--keys-only"), "b\xff1\n\n");
  });

  test("an export and an import keep a prefix and its keys", async () => {
    await call("put", "x\xff1", "in");
    await call("put", "x\xfe1", "out");
    const file = join(cluster.directory, "export");
    await call("export", "--prefix", "x\xff", file);
    const lines = readFileSync(file, "utf8")
      .split("\n")
      .filter((line) => line.includes('"key"'));
    assert.deepEqual(
      lines.map((line) =>
        Buffer.from((JSON.parse(line) as { key: string }).key, "base64").toString("latin1"),
      ),
      ["x\xff1"],
    );
    await call("del", "x", "--prefix");
    assert.match(await call("import", "--file", file, "--prefix", "x\xff"), /^written: 1$/m);
    assert.equal(await call("get", "x", "--prefix"), "x\xff1\nin\n");
  });

  test("invalid UTF-8 in a text argument is rejected without side effects", async () => {
    const cases: readonly (readonly string[])[] = [
      ["role", "add", "r\xff"],
      ["role", "grant-permission", "r\xff", "read", "k"],
      ["user", "add", "u\xff:p", "--interactive=false"],
      ["user", "add", "u:p\xff"],
      ["get", "k", "--user", "u\xff:p"],
      ["lock", "l\xff", "--", "true"],
      ["lock", "l", "--", "echo", "\xff"],
      ["export", join(cluster.directory, "file\xff")],
    ];
    for (const args of cases) {
      const { code, stderr } = await refused(...args);
      assert.equal(code, 128, args.join(" "));
      assert.match(stderr, /not valid UTF-8/, args.join(" "));
    }
    assert.equal(await call("role", "list"), "r\n");
    assert.equal(await call("user", "list"), "");
    const typedIn = await runCommand(["user", "add", "u", "--interactive=false", "--endpoints", client], {
      stdin: Buffer.from("p\xff\n", "latin1"),
    });
    assert.match(typedIn.stderr, /the password is not valid UTF-8/);
    const fromEnvironment = await runCommand(["watch", "--endpoints", client], {
      env: { ETCDCTL_WATCH_KEY: Buffer.of(0x6b, 0xff).toString("utf8") },
    });
    assert.match(fromEnvironment.stderr, /ETCDCTL_WATCH_KEY is not valid UTF-8/);
    const password = { ETCDCTL_USER: "u", ETCDCTL_PASSWORD: Buffer.of(0x70, 0xff).toString("utf8") };
    const signedIn = await runCommand(["get", "k", "--endpoints", client], { env: password });
    assert.match(signedIn.stderr, /ETCDCTL_PASSWORD is not valid UTF-8/);
  });

  test("if the OS hides the raw bytes, the error suggests an alternative that works", async () => {
    const args = restoreArguments(["put", "k\ufffd", "v"], null);
    const { code, stderr } = await runCommand([...args, "--endpoints", client]);
    assert.equal(code, 128);
    const way = /write it in a script for 'quorate (txn)', as in (put "k\\xff" "v")/.exec(stderr);
    assert.ok(way !== null, stderr);
    const script = `\n${way[2]}\n\n\n`;
    assert.equal((await runCommand([way[1] ?? "", "--endpoints", client], { stdin: script })).code, 0);
    assert.equal(await call("get", "k", "--prefix"), "k\xff\nv\n");
  });
});
