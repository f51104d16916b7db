/**
 * Releases the packages `quorate` and `quorate-client`: `npm run release -- [--dry-run]`.
 *
 * From a clean tree: builds and packs, tests each installation method, and writes the tarballs into `release/` with
 * their checksums and bills of materials (CycloneDX). Then it publishes those files and tags the commit; `--dry-run` stops
 * before that. Both packages have the version in package.json.
 */

import { execFileSync } from "node:child_process";
import { createHash } from "node:crypto";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, join, relative, resolve } from "node:path";
import { parseArgs } from "node:util";
import { billFile } from "./package/bundled-packages.ts";
import { clientPackageName } from "./package/client-package.ts";

const root = resolve(import.meta.dirname, "..");
const outputDir = join(root, "release");

const { values } = parseArgs({ options: { "dry-run": { type: "boolean", default: false } } });
const { name, version } = JSON.parse(readFileSync(join(root, "package.json"), "utf8")) as {
  readonly name: string;
  readonly version: string;
};
const tag = `v${version}`;
const packageNames = [name, clientPackageName];
const tarballOf = (packageName: string): string => join(outputDir, `${packageName}-${version}.tgz`);

type Component = { readonly name: string; readonly "bom-ref": string; components?: object[] };
type Bill = {
  metadata: { component: Component };
  components: Component[];
  dependencies: { readonly ref: string }[];
};

/** Runs a command and returns its standard output. Standard error is passed through. */
function run(command: string, args: readonly string[], cwd: string = root): string {
  return execFileSync(command, args, {
    cwd,
    encoding: "utf8",
    stdio: ["ignore", "pipe", "inherit"],
    env: {
      ...process.env,
      QUORATE_TARBALL: tarballOf(name),
      QUORATE_CLIENT_TARBALL: tarballOf(clientPackageName),
    },
  });
}

function refuse(why: string): never {
  console.error(`not released: ${why}`);
  process.exit(1);
}

/** What an installation brings along, as npm found it in a real one. */
function billOfMaterials(packageName: string): string {
  const folder = mkdtempSync(join(tmpdir(), "quorate-release-"));
  try {
    writeFileSync(
      join(folder, "package.json"),
      `{ "name": "installation", "version": "0.0.0", "private": true }`,
    );
    run("npm", ["install", "--ignore-scripts", tarballOf(packageName)], folder);
    const bill = JSON.parse(run("npm", ["sbom", "--sbom-format", "cyclonedx"], folder)) as Bill;
    // The subject is the package, not the folder that it was installed in.
    const subject = bill.components.find((component) => component.name === packageName);
    if (subject === undefined) throw new Error(`npm's bill of materials does not name ${packageName}`);
    const embedded = readFileSync(join(folder, "node_modules", packageName, "dist", billFile), "utf8");
    subject.components = (JSON.parse(embedded) as Bill).components;
    const folderRef = bill.metadata.component["bom-ref"];
    bill.metadata.component = subject;
    bill.components = bill.components.filter((component) => component !== subject);
    bill.dependencies = bill.dependencies.filter(({ ref }) => ref !== folderRef);
    return `${JSON.stringify(bill, null, 2)}\n`;
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}

const changes = run("git", ["status", "--porcelain"]);
if (changes !== "") refuse(`the tree has changes; commit them or put them away:\n${changes}`);
if (run("git", ["tag", "--list", tag]) !== "") refuse(`${tag} exists; raise the version in package.json`);

console.log(`${name} ${version}: packing`);
rmSync(outputDir, { recursive: true, force: true });
mkdirSync(outputDir);
run("npm", ["pack", "--pack-destination", outputDir]);
// Packing the root has built both packages.
run("npm", ["pack", "./dist-client", "--pack-destination", outputDir]);

console.log("testing the installation methods");
run("npm", ["run", "test:drills", "--", "tests/packaging"]);

const checksums = packageNames.map((packageName) => {
  const tarball = tarballOf(packageName);
  const bytes = readFileSync(tarball);
  writeFileSync(join(outputDir, `${packageName}-${version}.cdx.json`), billOfMaterials(packageName));
  console.log(
    `${relative(root, tarball)}: ${(bytes.length / 1e6).toFixed(2)} MB, with checksum and bill of materials`,
  );
  return `${createHash("sha256").update(bytes).digest("hex")}  ${basename(tarball)}\n`;
});
writeFileSync(join(outputDir, "SHA256SUMS"), checksums.join(""));

if (values["dry-run"]) {
  console.log("dry run: nothing was published");
} else {
  for (const packageName of packageNames) run("npm", ["publish", tarballOf(packageName)]);
  run("git", ["tag", tag]);
  console.log(`published ${packageNames.join(" and ")} ${version}; push the tag ${tag}`);
}
