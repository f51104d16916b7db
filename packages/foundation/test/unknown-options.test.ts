/** Which names are reported, and what is suggested for them. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { warnOfUnknownOptions } from "@quorate/foundation/options";
import { optionWarnings } from "@quorate/testkit/fixtures/warnings";

const names = { dataDir: true, clientTls: { certFile: true }, peerTls: true } as const;
const warningsOf = (options: object): Promise<readonly string[]> =>
  optionWarnings(() => warnOfUnknownOptions("start", options, names));

test("valid, null and undefined options cause no warning", async () => {
  assert.deepEqual(
    await warningsOf({ dataDir: "d", clientTls: null, peerTls: { any: 1 }, other: undefined }),
    [],
  );
});

test("an unknown option is reported by its path with the nearest valid one, and without its value", async () => {
  const options = { datadir: "secret", tls: {}, clientTls: { certfiel: "secret" }, toString: 1 };
  assert.deepEqual(await warningsOf(options), [
    'start ignores the unknown option "datadir". Did you mean "dataDir"?',
    'start ignores the unknown option "tls". Did you mean "clientTls" or "peerTls"?',
    'start ignores the unknown option "clientTls.certfiel". Did you mean "clientTls.certFile"?',
    'start ignores the unknown option "toString". Valid options are dataDir, clientTls, peerTls.',
  ]);
});
