/** Accounts for the third-party code in a bundle: its licences, and a bill of materials for vulnerability scanners. */

import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { Metafile } from "esbuild";
import { grpcPackage, protoLoader } from "./bundled-grpc.ts";

/** A third-party package whose code is in a bundle. */
export type BundledPackage = {
  readonly name: string;
  readonly version: string;
  /** The text of its licence and notice files. */
  readonly notices: string;
};

/**
 * The third-party packages that a build read.
 * @throws Error for one without a licence file
 */
export function bundledPackages(root: string, { inputs }: Metafile): BundledPackage[] {
  const folders = Object.keys(inputs).flatMap(
    (file) => /^.*node_modules\/(?:@[^/]+\/)?[^/]+/.exec(file)?.[0] ?? [],
  );
  return [...new Set(folders)].toSorted().map((folder) => {
    const read = (file: string): string => readFileSync(join(root, folder, file), "utf8").trim();
    const { name, version } = JSON.parse(read("package.json")) as BundledPackage;
    const files = readdirSync(join(root, folder)).filter((file) => /^(?:licen[cs]e|notice)/i.test(file));
    if (files.length === 0) throw new Error(`${name} has no licence file, so it cannot be bundled`);
    const copyrights = Object.keys(inputs)
      .filter((file) => file.startsWith(`${folder}/`))
      .flatMap((file) => /^ \* (Copyright .+)$/m.exec(read(file.slice(folder.length)))?.[1] ?? []);
    const header = [...new Set(copyrights)].toSorted().join("\n");
    return { name, version, notices: [header, ...files.map(read)].join("\n\n").trim() };
  });
}

/** The text of THIRD-PARTY-NOTICES.txt. */
export function licenceNotices(packages: readonly BundledPackage[]): string {
  const introduction =
    "The files in dist include the packages below, converted by a bundler. " +
    `${grpcPackage} is included without ${protoLoader}, and with its calls of process.nextTick and setImmediate redirected.`;
  const sections = packages.map(({ name, version, notices }) => `== ${name} ${version} ==\n\n${notices}`);
  return `${[introduction, ...sections].join("\n\n")}\n`;
}

/** The bill of materials in each package's `dist`. Scanners recognize CycloneDX by the name's ending. */
export const billFile = "embedded.cdx.json";

/** Lists the packages in CycloneDX 1.5. */
export function writeBill(folder: string, packages: readonly BundledPackage[]): void {
  const components = new Map(
    packages.map(({ name, version }) => {
      const purl = `pkg:npm/${name.replace("@", "%40")}@${version}`;
      return [purl, { type: "library", name, version, purl }];
    }),
  );
  const bill = {
    bomFormat: "CycloneDX",
    specVersion: "1.5",
    version: 1,
    components: [...components.values()],
  };
  writeFileSync(join(folder, billFile), `${JSON.stringify(bill, null, 2)}\n`);
}
