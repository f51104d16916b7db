/**
 * The data directory, snapshot and export that each release wrote are still readable. `releases/record.sh` recorded them.
 */

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { existsSync, globSync, readFileSync, renameSync } from "node:fs";
import { dirname, join } from "node:path";
import { describe, type TestContext, test } from "node:test";
import { connect } from "@quorate/client";
import { scratch } from "@quorate/testkit";
import { onlyMember } from "@quorate/testkit/fixtures/processes";
import { runCommand } from "../support/run-client-command.ts";
import { serveHere } from "../support/serve-here.ts";

type State = {
  readonly header: { readonly revision: number };
  readonly kvs: readonly { readonly key: string; readonly value: string }[];
};

/** Runs a client command and returns its output. */
type Cli = (...args: readonly string[]) => Promise<string>;

const folder = join(import.meta.dirname, "releases");
const releases = globSync("*/data.tgz", { cwd: folder }).map((file) => dirname(file));
const options = { timeout: 60_000 };
assert.ok(releases.length >= 8);

async function succeed(...args: readonly string[]): Promise<string> {
  const { code, stdout, stderr } = await runCommand(args);
  assert.equal(code, 0, stderr);
  return stdout;
}

function unpack(context: TestContext, release: string): { readonly dir: string; readonly expected: State } {
  const dir = scratch(context);
  execFileSync("tar", ["-xzf", join(folder, release, "data.tgz"), "-C", dir]);
  return { dir, expected: JSON.parse(readFileSync(join(dir, "state.json"), "utf8")) as State };
}

/** Starts a member on the data directory `dir/a`. `prepare` runs first, with the member's peer URL. */
async function serve(
  context: TestContext,
  dir: string,
  prepare?: (peer: string) => Promise<unknown>,
): Promise<Cli> {
  const { flags, client, peer } = await onlyMember(dir);
  await prepare?.(peer);
  const keys = join(dir, "keys");
  await serveHere(context, [...flags, ...(existsSync(keys) ? ["--encryption-keys-file", keys] : [])]);
  return (...args) => succeed(...args, "--endpoints", client);
}

async function readState(cli: Cli): Promise<State> {
  return JSON.parse(await cli("get", "", "--from-key", "-w", "json")) as State;
}

/** Checks the keys with their revisions, the history, the lease and the role, and that the member accepts a write. */
async function assertComplete(cli: Cli, expected: State, isRestored = false): Promise<void> {
  const { header, kvs } = await readState(cli);
  assert.deepEqual(kvs, expected.kvs);
  if (isRestored) assert.ok(header.revision > 1e15);
  else assert.equal(header.revision, expected.header.revision);
  assert.equal(await cli("get", "colour", "--rev", "3", "--print-value-only"), "green\n");
  await assert.rejects(cli("get", "colour", "--rev", "2"), /compacted/);
  assert.match(await cli("lease", "list"), /^found 1 leases/);
  assert.match(await cli("role", "get", "reader"), /colour/);
  assert.equal(await cli("put", "after", "upgrade"), "OK\n");
}

for (const release of releases)
  describe(`the data of release ${release}`, () => {
    test("a member starts on the data directory that a crash left", options, async (context) => {
      const { dir, expected } = unpack(context, release);
      renameSync(join(dir, "data"), join(dir, "a"));
      const cli = await serve(context, dir);
      await assertComplete(cli, expected);
      if (release !== "6300047")
        assert.match(await cli("registry", "list", "web"), /^web-1 +192\.0\.2\.1:8080 /m);
    });

    test("the snapshot is restored", options, async (context) => {
      const { dir, expected } = unpack(context, release);
      const cli = await serve(context, dir, (peer) =>
        succeed(
          ...["snapshot", "restore", join(dir, "snapshot.db"), "--name", "a", "--data-dir", join(dir, "a")],
          ...["--initial-cluster", `a=${peer}`, "--initial-advertise-peer-urls", peer],
        ),
      );
      await assertComplete(cli, expected, true);
    });

    test("the export is imported", options, async (context) => {
      const { dir, expected } = unpack(context, release);
      const cli = await serve(context, dir);
      await cli("import", "--file", join(dir, "export.jsonl"));
      const pairs = ({ kvs }: State): string[][] => kvs.map(({ key, value }) => [key, value]);
      assert.deepEqual(pairs(await readState(cli)), pairs(expected));
    });
  });

test(
  "the stored schedules of a444b5a4 are listed, and their counting key continues",
  options,
  async (context) => {
    const { dir } = unpack(context, "a444b5a4");
    renameSync(join(dir, "data"), join(dir, "a"));
    const member = await onlyMember(dir);
    await serveHere(context, [...member.flags, "--encryption-keys-file", join(dir, "keys")]);
    await using client = await connect({ endpoints: [member.client] });
    const created = async () => (await client.get("/quorate/finished-schedule//created"))?.version;
    assert.equal(await created(), 3);
    await client.schedules.set("fourth", new Date("2099-01-01T00:00Z"), { handler: "remind" });
    assert.equal(await created(), 4);
    assert.deepEqual(
      (await client.schedules.list()).map(({ name, next }) => [name, next?.getUTCFullYear()]),
      ["first", "fourth", "third"].map((name) => [name, 2099]),
    );
  },
);
