/**
 * Tests of the packed package `quorate-client`, and of both packages with pnpm, a bundler and Bun.
 */

import assert from "node:assert/strict";
import { execFile, spawnSync } from "node:child_process";
import { cpSync, globSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import { after, before, describe, test } from "node:test";
import { promisify } from "node:util";
import { Subprocess } from "@quorate/testkit";
import { build } from "esbuild";
import { readApiList } from "../../scripts/package/api-list.ts";
import { clientPackageName, clientSubpaths } from "../../scripts/package/client-package.ts";

const root = resolve(import.meta.dirname, "../..");
const exec = promisify(execFile);

/** What projects.ts provides. */
export type PackageTestContext = {
  /** Creates an empty project outside the checkout, and returns its folder. */
  readonly project: (name: string, files?: Record<string, string>) => string;
  readonly env: NodeJS.ProcessEnv;
  /** The reason to skip tests that install from the registry, or false. */
  readonly isShort: string | false;
  readonly freePorts: (count: number) => Promise<number[]>;
  readonly fullTarball: () => string;
};

type Manifest = Partial<Record<"dependencies" | "peerDependencies" | "scripts", Record<string, string>>>;

/** Has no top-level await, so that it can be bundled as CommonJS. */
const clientProgram = `
import { connect } from "quorate-client";
import { openRegistry } from "quorate-client/discovery";

async function main(endpoints) {
  const client = await connect({ endpoints });
  const { revision } = await client.put("greeting", "hello");
  for await (const _ of client.watch({ key: "greeting", startRevision: revision })) break;
  const value = await client.withLock("lock", async () => (await client.get("greeting")).text());
  client.schedule("job", "0 2 * * *", () => undefined, { timezone: "Europe/Paris" });
  await new Promise((resolve) => client.singleton("task", resolve));
  await client.close();
  console.log(value, typeof openRegistry);
}
main([process.argv[2]]);
`;

const serverProgram = `
import { startServer } from "quorate";

const [clientUrls, peerUrls] = process.argv.slice(2).map((port) => ["http://127.0.0.1:" + port]);
startServer({
  dataDir: "data-" + process.argv[2],
  listenClientUrls: clientUrls,
  advertiseClientUrls: clientUrls,
  listenPeerUrls: peerUrls,
  advertisePeerUrls: peerUrls,
}).then((server) => server.stop()).then(() => console.log("stopped"));
`;

const bunServerProgram = `
import { connect, startServer } from "quorate";

const urls = ["http://127.0.0.1:0"];
await using server = await startServer({ listenClientUrls: urls, listenPeerUrls: urls });
await using client = await connect({ endpoints: server.urls });
await client.put("greeting", "hello");
const { health } = await (await fetch(server.urls[0] + "/health")).json();
console.log((await client.get("greeting")).text(), health);
`;

/** Registers the tests. */
export function describeClientPackage(context: PackageTestContext): void {
  const { project, isShort, freePorts } = context;
  const env = { ...context.env, DO_NOT_TRACK: "1", pnpm_config_update_notifier: "false" };
  const subpaths = readApiList(root).flatMap(({ specifier, names }) => {
    const key = clientSubpaths.get(specifier);
    return key === undefined ? [] : [{ specifier: `${clientPackageName}${key.slice(1)}`, names }];
  });

  describe(clientPackageName, () => {
    let folder = "";
    let tarball = "";
    let endpoint = "";
    let stopServer = async (): Promise<void> => undefined;

    /** A program that does not exit by itself fails by the timeout, which is shorter than the keep-alive interval. */
    async function runClient(runtime: string, file: string, cwd: string): Promise<void> {
      const { stdout, stderr } = await exec(runtime, [file, endpoint], { cwd, env, timeout: 9_000 });
      assert.deepEqual({ stdout, stderr }, { stdout: "hello function\n", stderr: "" });
    }

    before(async () => {
      folder = project("client", { "program.js": clientProgram });
      tarball = process.env["QUORATE_CLIENT_TARBALL"] ?? (await pack(folder, env));
      if (isShort === false) await exec("npm", ["install", tarball], { cwd: folder, env });
      else await unpack(tarball, folder);
      const [clientPort = 0, peerPort = 0] = await freePorts(2);
      endpoint = `http://127.0.0.1:${clientPort}`;
      stopServer = await serve(folder, env, endpoint, `http://127.0.0.1:${peerPort}`);
    });

    after(() => stopServer());

    test("installs no native module and no install script, and has the licence of what it bundles", () => {
      const modules = join(folder, "node_modules");
      assert.deepEqual(globSync(["**/*.node", "**/binding.gyp"], { cwd: modules }), []);
      for (const file of globSync("**/package.json", { cwd: modules })) {
        const { scripts = {} } = readManifest(join(modules, file));
        assert.deepEqual(
          Object.keys(scripts).filter((name) => /^(?:pre|post)?install$/.test(name)),
          [],
          file,
        );
      }
      const notices = readFileSync(join(modules, clientPackageName, "THIRD-PARTY-NOTICES.txt"), "utf8");
      assert.match(notices, /== @grpc\/grpc-js .+Apache License.+== @js-sdsl\/ordered-map .+MIT/s);
    });

    test("a program works, and exits when it has closed its client", () =>
      runClient(process.execPath, "program.js", folder));

    for (const [format, extension] of [
      ["esm", "mjs"],
      ["cjs", "cjs"],
    ] as const) {
      test(`a program that is bundled as ${format} needs no other file`, async () => {
        const cwd = project(`client-${format}`);
        const outfile = join(cwd, `bundle.${extension}`);
        const options = { absWorkingDir: folder, entryPoints: ["program.js"], outfile, format };
        const { warnings } = await build({ ...options, bundle: true, platform: "node", logLevel: "silent" });
        assert.deepEqual(warnings, []);
        await runClient(process.execPath, outfile, cwd);
      });
    }

    test("every listed name type-checks without skipLibCheck", () => {
      const cwd = project("client-types");
      cpSync(join(folder, "node_modules"), join(cwd, "node_modules"), { recursive: true });
      const { peerDependencies = {} } = readManifest(
        join(cwd, "node_modules", clientPackageName, "package.json"),
      );
      // An adapter's types need those of its host.
      for (const name of Object.keys(peerDependencies)) {
        mkdirSync(dirname(join(cwd, "node_modules", name)), { recursive: true });
        symlinkSync(join(root, "node_modules", name), join(cwd, "node_modules", name));
      }
      const imports = subpaths.map(
        ({ specifier, names }, index) =>
          `import type { ${names.map(({ name }) => `${name} as ${name}_${index}`).join(", ")} } from "${specifier}";`,
      );
      writeFileSync(join(cwd, "names.ts"), imports.join("\n"));
      const compilerOptions = {
        ...{ strict: true, noEmit: true, target: "es2024", lib: ["es2024"], module: "nodenext" },
        ...{ skipLibCheck: false, types: ["node"], typeRoots: [join(root, "node_modules/@types")] },
      };
      writeFileSync(join(cwd, "tsconfig.json"), JSON.stringify({ compilerOptions, files: ["names.ts"] }));
      const { stdout } = spawnSync(join(root, "node_modules/.bin/tsc"), ["--checkers", "1"], {
        cwd,
        env,
        encoding: "utf8",
      });
      assert.equal(stdout, "");
    });

    describe("with other tools", { skip: isShort }, () => {
      let tools = "";
      before(async () => {
        const allowScripts = { bun: true, pnpm: true };
        const cwd = project("tools", { "package.json": JSON.stringify({ private: true, allowScripts }) });
        await exec("npm", ["install", "bun", "pnpm"], { cwd, env });
        tools = join(cwd, "node_modules/.bin");
      });

      const pnpmAdd = (file: string, cwd: string): Promise<unknown> =>
        exec(join(tools, "pnpm"), ["add", "--store-dir", join(tools, "../../store"), file], { cwd, env });

      test("Bun runs the program", () => runClient(join(tools, "bun"), "program.js", folder));

      test("a server under Bun serves gRPC and HTTP", async () => {
        const cwd = project("server-bun", { "program.js": bunServerProgram });
        await exec("npm", ["install", context.fullTarball()], { cwd, env });
        const { stdout } = await exec(join(tools, "bun"), ["program.js"], { cwd, env, timeout: 60_000 });
        assert.equal(stdout, "hello true\n");
      });

      test("pnpm installs the client without any setting", async () => {
        const cwd = project("client-pnpm", { "program.js": clientProgram });
        await pnpmAdd(tarball, cwd);
        await runClient(process.execPath, "program.js", cwd);
      });

      test("pnpm installs the server with the documented setting, and a bundle can import it", async () => {
        const guide = readFileSync(join(root, "docs/installation.md"), "utf8");
        const settings = /^```yaml\n(.*?)^```/ms.exec(guide)?.[1] ?? "";
        const cwd = project("server-pnpm", { "program.js": serverProgram, "pnpm-workspace.yaml": settings });
        await pnpmAdd(context.fullTarball(), cwd);
        await build({
          ...{ absWorkingDir: cwd, entryPoints: ["program.js"], outfile: "bundle.cjs" },
          ...{ bundle: true, platform: "node", external: ["quorate"] },
        });
        for (const file of ["program.js", "bundle.cjs"]) {
          const ports = (await freePorts(2)).map(String);
          const { stdout } = await exec(process.execPath, [file, ...ports], { cwd, env, timeout: 60_000 });
          assert.equal(stdout, "stopped\n");
        }
      });
    });
  });
}

function readManifest(file: string): Manifest {
  return JSON.parse(readFileSync(file, "utf8")) as Manifest;
}

async function pack(cwd: string, env: NodeJS.ProcessEnv): Promise<string> {
  const { stdout } = await exec("npm", ["pack", "--silent", join(root, "dist-client")], { cwd, env });
  return join(cwd, stdout.trim());
}

/** Installs the package without a registry, with the checkout's copies of its dependencies. */
async function unpack(tarball: string, folder: string): Promise<void> {
  const modules = join(folder, "node_modules");
  mkdirSync(join(modules, clientPackageName), { recursive: true });
  await exec("tar", ["-xzf", tarball, "--strip-components=1", "-C", join(modules, clientPackageName)]);
  const names = new Set([clientPackageName]);
  for (const name of names) {
    if (name !== clientPackageName)
      cpSync(join(root, "node_modules", name), join(modules, name), { recursive: true });
    const { dependencies = {} } = readManifest(join(modules, name, "package.json"));
    for (const dependency of Object.keys(dependencies)) names.add(dependency);
  }
}

/** Starts the built server, and returns a function that stops it. */
async function serve(
  cwd: string,
  env: NodeJS.ProcessEnv,
  clientUrl: string,
  peerUrl: string,
): Promise<() => Promise<void>> {
  const flags = [
    ...[`--listen-client-urls=${clientUrl}`, `--advertise-client-urls=${clientUrl}`],
    ...[`--listen-peer-urls=${peerUrl}`, `--initial-advertise-peer-urls=${peerUrl}`],
  ];
  const member = new Subprocess([process.execPath, join(root, "dist/main.js"), "serve", ...flags], {
    cwd,
    env,
  });
  await member.line("ready to serve client requests");
  return async () => void (await member.stop());
}
