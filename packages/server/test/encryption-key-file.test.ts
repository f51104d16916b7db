/**
 * Key files in the encodings and delivery methods that operators use.
 */

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { randomFillSync } from "node:crypto";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { writeFile } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { inputBytesMax } from "@quorate/foundation/input-limits";
import { makeNodeClock } from "@quorate/member/node";
import { TestClock } from "@quorate/testkit/clock";
import { StoreCluster } from "@quorate/testkit/fixtures/member/virtual-store";
import { bytesOf } from "@quorate/testkit/text";
import { parseKeys, readKeys } from "../src/encryption/key-file.ts";
import { Keyring, nodeKeyStore } from "../src/encryption/keyring.ts";
import { loggerFor } from "../src/server-log.ts";

const options = { timeout: 20_000 };
const lines = [`New ${"AB".repeat(32)}`, `old ${Buffer.alloc(32, 0xfb).toString("base64")}`];

function scratch(context: TestContext): string {
  const dir = mkdtempSync(join(tmpdir(), "quorate-keys-"));
  context.after(() => rmSync(dir, { recursive: true, force: true }));
  return dir;
}

test(
  "a key file yields the same keys as editors save it, and UTF-16 is rejected",
  options,
  async (context) => {
    const path = join(scratch(context), "KEYS.TXT");
    const wide = Buffer.from(`\ufeff${lines.join("\r\n")}\r\n`, "utf16le");
    const saved = {
      "no final newline": lines.join("\n"),
      "CRLF and blank lines": `\r\n${lines.join("\r\n")}\r\n\r\n  \r\n`,
      CR: `# keys\r${lines.join("\r")}\r`,
      "BOM before a key": `\ufeff${lines.join("\n")}\n`,
      "BOM before a comment": `\ufeff# keys\n${lines.join("\n")}\n`,
      "tabs and comments": lines.map((line) => `\t${line.replace(" ", "\t")}  # a note`).join("\n"),
      "lower-case hex, URL-safe base64": `New ${"ab".repeat(32)}\nold ${Buffer.alloc(32, 0xfb).toString("base64url")}`,
    };
    const expected = [
      { id: "New", secret: new Uint8Array(32).fill(0xab) },
      { id: "old", secret: new Uint8Array(32).fill(0xfb) },
    ];
    for (const [way, content] of Object.entries(saved)) {
      writeFileSync(path, content, { mode: 0o600 });
      assert.deepEqual(await readKeys({ kind: "file", path }), expected, way);
    }
    assert.deepEqual(await readKeys({ kind: "command", words: ["cat", path] }), expected);
    for (const content of [wide, wide.subarray(2), Buffer.from(wide).swap16()]) {
      writeFileSync(path, content);
      await assert.rejects(readKeys({ kind: "file", path }), /KEYS\.TXT: it is not UTF-8 text; save it/);
    }
  },
);

test("an invalid key file is named in the error", options, async (context) => {
  const dir = scratch(context);
  const path = join(dir, "large");
  writeFileSync(path, new Uint8Array(2 * 1024 * 1024), { mode: 0o600 });
  await assert.rejects(readKeys({ kind: "file", path }), /large is too large/);
  await assert.rejects(readKeys({ kind: "file", path: dir }), /is a directory/);
});

test("a pipe is read once, and a reload does not wait for it", options, async (context) => {
  const path = join(scratch(context), "pipe");
  execFileSync("mkfifo", ["-m", "600", path]);
  const logged: string[] = [];
  const log = loggerFor({ write: (_level, message) => void logged.push(message) });
  const [keyring] = await Promise.all([
    Keyring.open({ kind: "file", path }, log, {
      clock: makeNodeClock(),
      keyStore: nodeKeyStore,
      fillRandom: randomFillSync,
    }),
    writeFile(path, lines.join("\n")),
  ]);
  context.after(() => keyring.close());
  assert.equal(await keyring.reload(), false);
  assert.match(logged.join(), /previous encryption keys: they came through a pipe/);
  assert.deepEqual(
    keyring.cipher.names.map(({ id }) => id),
    ["New", "old"],
  );
});

test("a keyring follows the changes of its file until it is closed", options, async () => {
  const clock = new TestClock();
  let text = lines.slice(1).join("\n");
  const keyring = await Keyring.open({ kind: "file", path: "keys" }, loggerFor({ write: () => undefined }), {
    clock,
    keyStore: {
      read: () => Promise.resolve(parseKeys(text, "keys")),
      fingerprint: () => Promise.resolve(text),
      isPipe: () => Promise.resolve(false),
    },
    fillRandom: randomFillSync,
  });
  text = lines.join("\n");
  await clock.advance(6000);
  assert.deepEqual(
    keyring.cipher.names.map(({ id }) => id),
    ["New", "old"],
  );
  keyring.close();
  assert.equal(clock.timers, 0);
});

test(
  "a key file's fingerprint changes with it, and is empty while it is missing",
  options,
  async (context) => {
    const path = join(scratch(context), "keys");
    const fingerprint = () => nodeKeyStore.fingerprint({ kind: "file", path });
    assert.equal(await fingerprint(), "");
    writeFileSync(path, lines.slice(1).join("\n"));
    const first = await fingerprint();
    assert.equal(await fingerprint(), first);
    writeFileSync(path, lines.join("\n"));
    assert.notEqual(await fingerprint(), first);
  },
);

test("a key command that fails is distinguished from one that cannot start", options, async (context) => {
  await assert.rejects(readKeys({ kind: "command", words: ["false"] }), /failed with exit code 1;/);
  const words = [join(scratch(context), "missing")];
  await assert.rejects(readKeys({ kind: "command", words }), /could not be started \(ENOENT\)/);
});

test("a reload logs the removal of a key that values still need", options, async (context) => {
  const path = join(scratch(context), "keys");
  writeFileSync(path, lines.join("\n"), { mode: 0o600 });
  const logged: string[] = [];
  const log = loggerFor({ write: (_level, message) => void logged.push(message) });
  const seams = { clock: new TestClock(), keyStore: nodeKeyStore, fillRandom: randomFillSync };
  const keyring = await Keyring.open({ kind: "file", path }, log, seams);
  context.after(() => keyring.close());
  const encryptionOf = { a: { keys: keyring.cipher, prefixes: [bytesOf("s/")] } };
  const all = await StoreCluster.started({ names: ["a"], encryptionOf });
  const leader = await all.leader();
  keyring.attach(leader);
  await all.put(leader, "s/1", "secret");
  await keyring.reload();
  assert.doesNotMatch(logged.join(), /still need/);
  writeFileSync(path, lines.slice(1).join("\n"));
  await keyring.reload();
  assert.match(logged.join(), /values still need the encryption key "New"/);
});

test("a key command that exceeds a limit is stopped even if it ignores SIGTERM", {
  timeout: 10_000,
}, async () => {
  const program = `process.on("SIGTERM", () => undefined).stdout.on("error", () => undefined);
    process.stdout.write(Buffer.alloc(${inputBytesMax.file + 1}));
    setTimeout(() => undefined, 15_000);`;
  await assert.rejects(
    readKeys({ kind: "command", words: [process.execPath, "-e", program] }),
    /printed too much/,
  );
});
