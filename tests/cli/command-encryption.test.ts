/** `quorate encryption new-key` and `status`: their effects and their errors. */

import assert from "node:assert/strict";
import {
  chmodSync,
  chownSync,
  lstatSync,
  readdirSync,
  readFileSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { readKeyFileText } from "@quorate/server";
import { freePorts, scratch, until } from "@quorate/testkit";
import { type CommandResult, runCommand } from "../support/run-client-command.ts";
import { serveHere } from "../support/serve-here.ts";

const options = { timeout: 120_000 };

function newKey(name: string, file: string): Promise<CommandResult> {
  return runCommand(["encryption", "new-key", name, "--file", file]);
}

function namesIn(file: string): readonly string[] {
  return readKeyFileText(readFileSync(file), file).keys.map(({ id }) => id);
}

test(
  "new-key prints a key, or prepends it to a file and keeps the other keys and permissions",
  options,
  async (context) => {
    const dir = scratch(context);
    const [file, link] = [join(dir, "keys"), join(dir, "link")];
    const printed = await runCommand(["encryption", "new-key"]);
    assert.match(printed.stdout, /^\d{4}-\d\d-\d\d [\w+/]{43}=\n$/);
    assert.equal((await newKey("one", file)).code, 0);
    assert.deepEqual([namesIn(file), statSync(file).mode & 0o777], [["one"], 0o600]);

    // Saved on Windows, readable by the service's group, and reached through a link.
    const before = readFileSync(file, "utf8").replace("\n", "\r\n");
    writeFileSync(file, `\ufeff${before}`);
    chmodSync(file, 0o640);
    if (process.getuid?.() === 0) chownSync(file, 1234, 5678);
    const { uid, gid } = statSync(file);
    symlinkSync(file, link);
    assert.deepEqual(await newKey("two", link), {
      code: 0,
      stdout: `two is the first key in ${link}\n`,
      stderr: "",
    });
    assert.match(readFileSync(file, "utf8"), /^two \S+\r\none /);
    assert.ok(readFileSync(file, "utf8").endsWith(before) && lstatSync(link).isSymbolicLink());
    const after = statSync(file);
    assert.deepEqual([after.uid, after.gid, after.mode & 0o777], [uid, gid, 0o640]);
    assert.deepEqual(readdirSync(dir), ["keys", "link"]);
  },
);

test("a failed new-key reports why, changes nothing and leaves no file behind", options, async (context) => {
  const dir = scratch(context);
  const [file, other] = [join(dir, "keys"), join(dir, "other")];
  await newKey("one", file);
  writeFileSync(other, "password: hunter2 and more\n");
  const contents = (): readonly string[] =>
    readdirSync(dir).map((name) => `${name} ${readFileSync(join(dir, name), "utf8")}`);
  const before = contents();
  const cases = [
    ["one", file, 1, /already has a key named one/],
    ["a/b", file, 128, /takes one name of 1 to 64/],
    ["two", other, 6, /line 1 of .*other must be a name and 32 bytes/],
    ["two", dir, 6, /is not a regular file/],
    ["two", join(dir, "missing", "keys"), 6, /cannot add a key to .*missing.*ENOENT/],
  ] as const;
  for (const [name, path, code, expected] of cases) {
    const result = await newKey(name, path);
    assert.deepEqual([result.code, result.stdout, contents()], [code, "", before]);
    assert.match(result.stderr, expected);
    assert.doesNotMatch(result.stderr, /hunter2/);
  }
});

test("concurrent new-key runs store exactly the keys that they report", options, async (context) => {
  const dir = scratch(context);
  const file = join(dir, "keys");
  await newKey("first", file);
  const names = ["a", "b", "c", "d"];
  const results = await Promise.all(names.map((name) => newKey(name, file)));
  const added = names.filter((_, at) => results[at]?.code === 0);
  assert.ok(added.length > 0);
  assert.deepEqual(namesIn(file).toSorted(), [...added, "first"]);
  for (const { code, stderr } of results)
    if (code !== 0)
      assert.match(stderr, /no key was added: another new-key is changing .*remove .*keys\.lock/);
  assert.deepEqual(readdirSync(dir), ["keys"]);
});

test(
  "status tracks a rotation, and reports missing keys, unreachable members and a lost quorum",
  options,
  async (context) => {
    const dir = scratch(context);
    const ports = await freePorts(6);
    const urlOf = (at: number): string => `http://127.0.0.1:${ports[at]}`;
    const names = ["m0", "m1", "m2"];
    const fileOf = (name: string): string => join(dir, `${name}.keys`);
    const initial = names.map((name, at) => `${name}=${urlOf(3 + at)}`).join();
    const copyKeys = (): void => {
      for (const name of names) writeFileSync(fileOf(name), readFileSync(fileOf("m0")), { mode: 0o600 });
    };
    await newKey("old", fileOf("m0"));
    copyKeys();
    const servers = await Promise.all(
      names.map((name, at) =>
        serveHere(context, [
          ...["--name", name, "--data-dir", join(dir, name), "--initial-cluster", initial],
          ...["--listen-client-urls", urlOf(at), "--advertise-client-urls", urlOf(at)],
          ...["--listen-peer-urls", urlOf(3 + at), "--initial-advertise-peer-urls", urlOf(3 + at)],
          ...["--encryption-keys-file", fileOf(name), "--encrypted-prefixes", "/s/"],
        ]),
      ),
    );
    const reload = () => Promise.all(servers.map((server) => server.reloadEncryptionKeys()));
    const status = (...args: readonly string[]) =>
      runCommand(["encryption", "status", ...args, "--endpoints", urlOf(0), "--dial-timeout", "500ms"]);
    const statusWith = (pattern: RegExp, ...args: readonly string[]): Promise<CommandResult> =>
      until(
        async () => {
          const result = await status(...args);
          return pattern.test(result.stdout) ? result : null;
        },
        () => `a status with ${pattern}`,
      );
    assert.equal((await runCommand(["put", "/s/a", "secret", "--endpoints", urlOf(0)])).code, 0);
    assert.equal((await status("surplus")).code, 128);

    await newKey("new", fileOf("m0"));
    await reload();
    const waiting = await statusWith(/"new" is not used yet: m\d, m\d must have it/);
    assert.equal(waiting.code, 7);
    assert.match(waiting.stdout, /encrypted by old/);

    copyKeys();
    await reload();
    const done = await statusWith(
      /(?:.*: all encrypted by new\n.*not needed any more: old\n){3}/,
      "--cluster",
    );
    assert.equal(done.code, 0, done.stdout);
    const [first] = JSON.parse((await status("-w", "json")).stdout) as { keys: unknown; complete: boolean }[];
    const keys = [
      { id: "old", needed: false, here: true },
      { id: "new", needed: true, here: true },
    ];
    assert.deepEqual([first?.keys, first?.complete], [keys, true]);

    // The wrong key is removed.
    const whole = readFileSync(fileOf("m0"), "utf8");
    writeFileSync(fileOf("m0"), whole.slice(whole.indexOf("\n")));
    await reload();
    assert.equal((await statusWith(/"new" was removed while it is needed/)).code, 7);
    writeFileSync(fileOf("m0"), whole);
    await reload();

    await servers[2]?.stop();
    const partial = await status("--cluster");
    assert.deepEqual(
      [partial.code, partial.stdout.includes(urlOf(2)), partial.stderr.includes(urlOf(2))],
      [1, false, true],
    );
    await servers[1]?.stop();
    assert.equal((await statusWith(/has no leader: its status may be out of date/)).code, 7);
  },
);
