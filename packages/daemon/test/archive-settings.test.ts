import assert from "node:assert/strict";
import { test } from "node:test";
import { given } from "@quorate/testkit/fixtures/server/given";
import { FlagValues } from "../src/config/flag-values.ts";
import { readArchive } from "../src/settings/archive-settings.ts";

test("an empty --archive-secret-file is an undefined secret, of which the archive warns", () => {
  const hasSecret = (args: string, env = {}): boolean => {
    const { archive } = readArchive(new FlagValues(given({ args, env }).assignments), () => assert.fail());
    return Object.hasOwn(archive as object, "secret");
  };
  assert.deepEqual(
    [hasSecret("--archive backups --archive-secret-file="), hasSecret("--archive backups")],
    [true, false],
  );
  assert.ok(hasSecret("--archive backups", { QUORATE_ARCHIVE_SECRET_FILE: "" }));
});
