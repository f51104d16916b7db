import assert from "node:assert/strict";
import { test } from "node:test";
import { given } from "@quorate/testkit/fixtures/server/given";
import { FlagValues } from "../src/config/flag-values.ts";
import { readArchive } from "../src/settings/archive-settings.ts";

function read(args: string, env = {}): object {
  return readArchive(new FlagValues(given({ args, env }).assignments), () => assert.fail()).archive as object;
}

test("an empty --archive-secret-file is rejected, as a flag and as a variable", () => {
  assert.throws(() => read("--archive backups --archive-secret-file="), /is empty.*leave it out/);
  assert.throws(() => read("--archive backups", { QUORATE_ARCHIVE_SECRET_FILE: "" }), /is empty/);
  assert.equal(Object.hasOwn(read("--archive backups"), "secret"), false);
});

test("--archive-encrypt reaches the archive only if it is given", () => {
  assert.partialDeepStrictEqual(read("--archive backups --archive-encrypt=false"), { encrypt: false });
  assert.partialDeepStrictEqual(read("--archive backups", { QUORATE_ARCHIVE_ENCRYPT: "false" }), {
    encrypt: false,
  });
  assert.equal(Object.hasOwn(read("--archive backups"), "encrypt"), false);
  assert.throws(() => read("--archive-encrypt=false"), /needs --archive/);
});
