import assert from "node:assert/strict";
import { test } from "node:test";
import { refusal, settings } from "@quorate/testkit/fixtures/server/given";
import { memberSettings } from "../src/assembly/member-settings.ts";
import { completeSettings } from "../src/embedded.ts";

const args = "--root-password-file=file";

test("the root password is read as editors save it", () => {
  for (const file of ["two words", "two words\n", "two words\r\n", "\ufefftwo words\r\n\r\n"])
    assert.equal(settings({ args, files: { file } }).server.rootPassword, "two words");
});

test("a file that holds no password is rejected, and not quoted", () => {
  const cases: [string, RegExp][] = [
    ["", /is empty/],
    ["\ufeff\r\n", /is empty/],
    ["hidden\nhidden", /one line/],
    [Buffer.from("hidden", "utf16le").toString(), /not UTF-8 text/],
    ["hidden".repeat(13), /at most 72 bytes/],
  ];
  for (const [file, expected] of cases) {
    const message = refusal({ args, files: { file } });
    assert.match(message, expected);
    assert.doesNotMatch(message, /hidden/);
  }
});

test("a configuration file overrides the variable of the root password only by setting it", () => {
  const env = { QUORATE_ROOT_PASSWORD_FILE: "first" };
  const read = (yaml: string) =>
    settings({ args: "--config-file=c", env, yaml, files: { first: "1", second: "2" } }).server.rootPassword;
  assert.deepEqual([read("name: a"), read("root-password-file: second")], ["1", "2"]);
});

test("a root password without peer credentials founds no cluster, and self-signed certificates are none", () => {
  const refusalOf = (more: string) =>
    memberSettings(settings({ args: `${args} ${more}`, files: { file: "x", secret: "s".repeat(16) } }).server)
      .foundingRefusal;
  const https =
    "--listen-peer-urls=https://localhost:2380 --initial-advertise-peer-urls=https://localhost:2380";
  for (const more of ["", `${https} --peer-auto-tls`])
    assert.match(refusalOf(more) ?? "", /--peer-secret-file.*--insecure/);
  for (const more of ["--peer-secret-file=secret", "--insecure"]) assert.equal(refusalOf(more), undefined);
});

test("startServer rejects a root password that is undefined or empty", () => {
  assert.throws(() => completeSettings({ rootPassword: undefined as never }), /rootPassword/);
  assert.throws(() => memberSettings(completeSettings({ rootPassword: "" })), /rootPassword must have/);
});

test("a secret's flag, variable or setting that is named but empty is rejected", () => {
  for (const flag of ["root-password-file", "peer-secret-file"]) {
    const variable = `QUORATE_${flag.toUpperCase().replaceAll("-", "_")}`;
    for (const given of [{ args: `--${flag}=` }, { env: { [variable]: "" } }])
      assert.match(refusal(given), new RegExp(`--${flag}.* is empty, as if a variable were unset`));
  }
  const unset: object = { peerSecret: undefined };
  assert.throws(() => completeSettings(unset), /peerSecret is named but undefined/);
});
