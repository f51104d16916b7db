/**
 * The recorded flags are still accepted, and the data of every release's clusters are still readable.
 */

import assert from "node:assert/strict";
import { execFile, execFileSync } from "node:child_process";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { findPackageJSON } from "node:module";
import { basename, dirname, join } from "node:path";
import { type TestContext, test } from "node:test";
import { promisify } from "node:util";
import { findFlag } from "@quorate/daemon/config";
import { Store } from "@quorate/store";
import { LmdbBackend } from "@quorate/store/lmdb";
import { freePorts, scratch } from "@quorate/testkit";
import { onlyMember, quorate } from "@quorate/testkit/fixtures/processes";
import type { Command } from "commander";
import { makeWholeProgram } from "../../packages/cli/src/whole-program.ts";
import { bundleTestedProgram } from "../../scripts/package/tested-program.ts";
import { runCommand } from "../support/run-client-command.ts";
import { serveHere } from "../support/serve-here.ts";
import { releases, unpack } from "./released.ts";

test("every flag of every command of 0.8.0 is still accepted", () => {
  const program = makeWholeProgram();
  const isTaken = (path: string, flag: string): boolean => {
    // `--flag` is a placeholder in the help.
    if (["--help", "--version", "--flag"].includes(flag)) return true;
    if (path === "serve") return findFlag(flag.replace(/^-+/, "")) !== undefined;
    let command: Command | undefined = program;
    for (const name of path.split(" ")) command = command?.commands.find((each) => each.name() === name);
    return command?.options.some(({ long, short }) => long === flag || short === flag) ?? false;
  };
  const rows = unpack(join(import.meta.dirname, "releases/b15e442c"), "flags.tsv")
    .toString()
    .trim()
    .split("\n")
    .map((line) => line.split("\t"));
  const missing = rows.filter(([path = "", flag = ""]) => !isTaken(path, flag));
  assert.deepEqual(missing, []);
});

for (const released of releases) {
  const name = basename(released);

  test(`a cluster of ${name} that was killed starts with all its data`, (context) =>
    openCluster(context, released));

  test(`a cluster's snapshot of ${name} is restored with its history and leases`, async (context) => {
    const dir = scratch(context);
    const { flags, client, peer } = await onlyMember(dir);
    writeFileSync(join(dir, "snapshot.db"), unpack(released, "snapshot.db"));
    const { code, stderr } = await runCommand([
      ...["snapshot", "restore", join(dir, "snapshot.db"), "--name", "a", "--data-dir", join(dir, "a")],
      ...["--initial-cluster", `a=${peer}`, "--initial-advertise-peer-urls", peer],
    ]);
    assert.equal(code, 0, stderr);
    await serveHere(context, [...flags, "--encryption-keys-file", writeKeys(dir)]);
    await assertState(released, ["--endpoints", client], true);
  });

  test(`a cluster's export of ${name} is imported with every key`, async (context) => {
    const dir = scratch(context);
    const { flags, client } = await onlyMember(dir);
    const endpoint = ["--endpoints", client];
    writeFileSync(join(dir, "export.jsonl"), unpack(released, "export.jsonl"));
    await serveHere(context, [...flags, "--encryption-keys-file", writeKeys(dir)]);
    const { code, stderr } = await runCommand(["import", "--file", join(dir, "export.jsonl"), ...endpoint]);
    assert.equal(code, 0, stderr);
    const pairs = ({ kvs }: State): string[][] => kvs.map(({ key, value }) => [key, value]);
    assert.deepEqual(pairs(await readState(endpoint)), pairs(recordedState(released, "state.json")));
  });
}

const applications = releases.flatMap((released) =>
  ["embedded", "formats"]
    .filter((name) => existsSync(join(released, `${name}.mjs`)))
    .map((name) => ({ released, name })),
);
for (const { released, name } of applications)
  test(`the application ${name}.mjs of ${basename(released)} runs unchanged on the data that it left`, async (context) => {
    const dir = scratch(context);
    extract(released, `${name}.tar`, dir);
    // The application imports the files in MAIN/dist.
    const bundled = process.env["TESTED_QUORATE"] ?? (await bundleTestedProgram());
    const MAIN = dirname(findPackageJSON(bundled, import.meta.url) ?? assert.fail());
    const { stdout } = await promisify(execFile)(
      process.execPath,
      [join(released, `${name}.mjs`), "check", dir],
      {
        env: { ...process.env, MAIN },
        signal: context.signal,
      },
    );
    assert.match(stdout, /^ok: /m);
  });

test("the start record of a444b5a4 has the time at which its application founded the cluster", async (context) => {
  const dir = scratch(context);
  extract(join(import.meta.dirname, "releases/a444b5a4"), "embedded.tar", dir);
  const backend = new LmdbBackend({ path: join(dir, "r0/state/data.mdb") });
  try {
    assert.deepEqual(new Store({ backend }).startRecord, {
      atMs: Date.parse("2027-01-08T13:21:13.683Z"),
      lostRevision: 1,
      due: null,
    });
  } finally {
    await backend.close();
  }
});

type State = {
  readonly header: { readonly revision: number };
  readonly kvs: readonly { readonly key: string; readonly value: string; readonly mod_revision: number }[];
};

function extract(released: string, name: string, dir: string): void {
  execFileSync("tar", ["-x", "-C", dir], { input: unpack(released, name) });
}

/** Writes the encryption key of the fixtures, and returns its file. */
function writeKeys(dir: string): string {
  const file = join(dir, "keys");
  const key = Buffer.from(Array.from({ length: 32 }, (_, at) => at + 1));
  writeFileSync(file, `fixture ${key.toString("base64")}\n`, { mode: 0o600 });
  return file;
}

function recordedState(released: string, name: string): State {
  return JSON.parse(unpack(released, name).toString()) as State;
}

async function readState(flags: readonly string[]): Promise<State> {
  const { code, stdout, stderr } = await runCommand(["get", "", "--from-key", "-w", "json", ...flags]);
  assert.equal(code, 0, stderr);
  return JSON.parse(stdout) as State;
}

/** Checks the keys, the revision, the leases and, if it was recorded, an earlier revision. */
async function assertState(released: string, endpoint: readonly string[], isRestored = false): Promise<void> {
  const [found, expected] = [await readState(endpoint), recordedState(released, "state.json")];
  assert.deepEqual(found.kvs, expected.kvs);
  if (isRestored) assert.ok(found.header.revision > Math.max(1e15, expected.header.revision));
  else assert.equal(found.header.revision, expected.header.revision);
  const leases = await runCommand(["lease", "list", ...endpoint]);
  assert.equal(leases.stdout.trim(), readFileSync(join(released, "leases.txt"), "utf8").trim());
  if (!existsSync(join(released, "past.json.zst"))) return;
  const { kvs } = recordedState(released, "past.json");
  const revision = Math.max(...kvs.map((one) => one.mod_revision));
  assert.deepEqual((await readState([...endpoint, "--rev", `${revision}`])).kvs, kvs);
}

async function openCluster(context: TestContext, released: string): Promise<void> {
  const dir = scratch(context);
  // From the second release on there are a registry and encrypted values.
  const hasRegistry = existsSync(join(released, "instances.txt"));
  const keys = writeKeys(dir);
  extract(released, "cluster.tar", dir);
  // Members must use their recorded peer ports.
  const peers = { n1: 26_011, n2: 26_021, n3: 26_031 };
  const ports = await freePorts(3);
  const members = Object.entries(peers).map(([name, peerPort], at) => {
    const client = `http://127.0.0.1:${ports[at]}`;
    const peer = `http://127.0.0.1:${peerPort}`;
    return quorate(context, [
      ...["serve", "--name", name, "--data-dir", join(dir, name)],
      ...["--listen-client-urls", client, "--advertise-client-urls", client],
      ...["--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer],
      ...(hasRegistry ? ["--encryption-keys-file", keys] : []),
    ]);
  });
  await Promise.all(members.map((member) => member.line(/ready to serve client requests/)));
  for (const port of ports) {
    const endpoint = ["--endpoints", `127.0.0.1:${port}`];
    await assertState(released, endpoint);
    if (!hasRegistry) continue;
    assert.match(
      (await runCommand(["registry", "list", "web", ...endpoint])).stdout,
      /^web-1 +127\.0\.0\.1:26090 /m,
    );
    assert.match((await runCommand(["registry", "namespace", ...endpoint])).stdout, /^core +cp /m);
  }
  const put = await runCommand(["put", "after", "all", "--endpoints", `127.0.0.1:${ports[0]}`]);
  assert.equal(put.stdout, "OK\n");
}
