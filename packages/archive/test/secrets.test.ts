/** Which secret encrypts, and that archives written under either reading of release 0.4 open. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { makeNodeStoreHost } from "@quorate/store-member/node";
import { MemoryBucket } from "@quorate/testkit/memory-bucket";
import { bytesOf, textOf } from "@quorate/testkit/text";
import { Objects } from "../src/format/objects.ts";
import { readSecrets } from "../src/secrets.ts";
import { archiveKey, scenario } from "./site.ts";

const [one, two] = ["1".repeat(32), "2".repeat(32)];
const pem = `-----BEGIN PRIVATE KEY-----\n${one}\n-----END PRIVATE KEY-----`;
const host = makeNodeStoreHost();
const bucket = new MemoryBucket().client();
const keyedWith = (secret: string): Objects => new Objects(host, bucket, [secret]);

function objectsOf(text: string): Objects {
  return new Objects(host, bucket, readSecrets(text));
}

for (const [title, text, encrypting] of [
  ["one line", `${one}\n`, one],
  ["two lines", `${one}\r\n${two}\r\n`, one],
  ["a comment without a space", `#production-archive\n${one}`, one],
  ["Base64 above an older secret", `${"Wx+/".repeat(11)}\n${one}`, "Wx+/".repeat(11)],
  ["one line that begins with #", `#${one}`, `#${one}`],
  ["a key in PEM form", pem, pem],
  ["Base64 with a short last line", `${one}\nAA==`, `${one}\nAA==`],
] as const)
  test(`secrets: ${title}`, () => {
    assert.equal(objectsOf(text).secretId, keyedWith(encrypting).secretId);
    for (const former of [text.trim(), text.split(/[\r\n]/)[0] ?? ""])
      assert.equal(
        textOf(objectsOf(text).decode("k", keyedWith(former).encode("k", [bytesOf("body")]))),
        "body",
      );
  });

test("secrets: an archive of a whole text opens after a line is added, and through a file without its carriage returns", () => {
  const three = "3".repeat(32);
  for (const whole of [`${one}\n${two}`, `${one}\r\n${two}`, `${one}\nAA==`, `${one}\n# rotated in May`])
    for (const text of [`${whole}\n${three}\n`, `${three}\n${whole}`, whole.replaceAll("\r", "")])
      assert.deepEqual(
        [...objectsOf(text).decode("log/1", keyedWith(whole).encode("log/1", [bytesOf("x")]))],
        [120],
      );
});

test("secrets: a marked passphrase encrypts in place of the secret below it", () => {
  const passphrase = "correct horse battery staple";
  assert.equal(objectsOf(`# secret\n${passphrase}\n${one}`).secretId, keyedWith(passphrase).secretId);
});

test("secrets: a first line that may be a label is rejected, and decrypts from the end", () => {
  for (const label of ["Archive secret of production", "k8s-prod-eu-west-1", "// production archive key"]) {
    assert.throws(() => readSecrets(`${label}\n${one}`), { code: "invalid", message: /may be a label/ });
    assert.deepEqual(readSecrets(`${one}\n${label}`).slice(0, 2), [one, label]);
  }
});

test("secrets: a key of release 0.4 opens the head, and the first secret then encrypts", () => {
  for (const [text, former, first] of [
    [`${one}\n${two}\n`, `${one}\n${two}`, one],
    [pem, "-----BEGIN PRIVATE KEY-----", pem],
    [`${pem}\n${two}`, pem, `${pem}\n${two}`],
  ] as const) {
    const objects = objectsOf(text);
    objects.decode("head", keyedWith(former).encode("head", []));
    assert.equal(objects.secretId, keyedWith(first).secretId);
  }
});

scenario(
  "secrets: a member that has dropped the snapshot's secret confirms writes only after a new one",
  async (site) => {
    const machine = site.add("a");
    for (const [key, secret] of Object.entries({ a: one, b: [two, one], c: two })) {
      machine.archive = { lagMs: 1000, secret };
      await machine.start();
      await archiveKey(machine, key);
      await (key === "c" ? machine.kill() : machine.stop());
    }
    site.archive = { secret: two };
    assert.deepEqual((await site.replay()).keys, ["a=v", "b=v", "c=v"]);
    assert.equal((await site.open()).status().isEncrypted, true);
  },
);

scenario("secrets: a follower with another secret confirms nothing", async (site) => {
  site.archive = { lagMs: 1000, secret: one };
  const [leader, follower] = await site.startThree();
  await follower.stop();
  follower.archive = { lagMs: 1000, secret: two };
  await follower.start();
  const revision = await archiveKey(leader, "a");
  await assert.rejects(follower.client.maintenance.waitForArchive(revision, { timeoutMs: 3000 }));
});

test("secrets: comments and line endings do not change a secret of several lines", () => {
  assert.equal(
    objectsOf(`# a note\r\n${pem.replaceAll("\n", "\r\n")}\r\n`).secretId,
    objectsOf(pem).secretId,
  );
});
