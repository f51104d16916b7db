/** The simulator runs in a browser, where a seed produces the same events and the same hash as on Node. */

import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { createContext, runInContext } from "node:vm";
import { MessageChannel } from "node:worker_threads";
import { type BuildResult, build, type Plugin } from "esbuild";
import { Browser, noChromium } from "../support/browser.ts";
import { type BrowserRun, runSeeds } from "./browser-run.ts";

const seeds = process.env["QUORATE_LONG_TESTS"] === undefined ? [1] : [1, 2, 3, 4, 5];

/**
 * The TCP frame codec imports a checksum from Node. The bundle includes the codec for two constants that the memory transport needs, but
 * never calls the checksum.
 */
const zlib: Plugin = {
  name: "no zlib",
  setup(bundler) {
    bundler.onResolve({ filter: /^node:zlib$/ }, ({ path }) => ({ path, namespace: "absent" }));
    bundler.onLoad({ filter: /./, namespace: "absent" }, () => ({
      contents: 'export function crc32() { throw new Error("there is no zlib here"); }',
    }));
  },
};

/** Bundles the simulator into one script, without unused Node modules. */
function bundle(after: string): Promise<BuildResult<{ write: false; metafile: true }>> {
  return build({
    stdin: {
      contents: `import { runSeeds } from "./browser-run.ts";
        runSeeds(${JSON.stringify(seeds)}).then(
          (runs) => ({ runs }), (error) => ({ error: String(error?.stack ?? error) })
        ).then(${after});`,
      resolveDir: import.meta.dirname,
      loader: "ts",
    },
    bundle: true,
    external: ["node:*"],
    plugins: [zlib],
    platform: "browser",
    format: "iife",
    target: "es2023",
    write: false,
    metafile: true,
    logLevel: "silent",
  });
}

async function scriptOf(after: string): Promise<string> {
  const { outputFiles } = await bundle(after);
  return outputFiles[0]?.text ?? "";
}

type Outcome = { readonly runs?: readonly BrowserRun[]; readonly error?: string };

let runsHere: ReturnType<typeof runSeeds> | undefined;

async function assertSameAsHere({ runs, error }: Outcome): Promise<void> {
  assert.equal(error, undefined);
  runsHere ??= runSeeds(seeds);
  assert.deepEqual(runs, await runsHere);
  assert.deepEqual(
    runs?.map(({ verdict }) => verdict),
    seeds.map(() => "pass"),
  );
}

describe("the simulator in a browser", () => {
  test("bundles without Node's built-in modules", async () => {
    const { metafile, outputFiles } = await bundle("() => undefined");
    const imports = Object.values(metafile.outputs).flatMap((output) => output.imports);
    assert.deepEqual(imports, []);
    assert.doesNotMatch(outputFiles[0]?.text ?? "", /["']node:|\brequire\(/);
  });

  test("a seed gives the same run when promises are drained by a macrotask", async () => {
    const { promise, resolve } = Promise.withResolvers<Outcome>();
    const channels: MessageChannel[] = [];
    const makeChannel = function makeChannel(): MessageChannel {
      const channel = new MessageChannel();
      channels.push(channel);
      return channel;
    };
    const context = createContext({
      settle: (text: string) => resolve(JSON.parse(text) as Outcome),
      MessageChannel: makeChannel,
      ...{ TextEncoder, TextDecoder, AbortController, queueMicrotask },
    });
    try {
      runInContext(await scriptOf("(outcome) => settle(JSON.stringify(outcome))"), context);
      await assertSameAsHere(await promise);
      assert.equal(channels.length, 1);
    } finally {
      for (const { port1, port2 } of channels) for (const port of [port1, port2]) port.close();
    }
  });

  test("a seed gives the same run in headless Chromium", { skip: noChromium }, async (context) => {
    const script = await scriptOf("(outcome) => settle(JSON.stringify(outcome))");
    const browser = await Browser.start();
    context.after(() => browser.stop());
    const outcome = await browser.evaluate<string>(`new Promise((settle) => {\n${script}\n})`);
    await assertSameAsHere(JSON.parse(outcome) as Outcome);
  });
});
