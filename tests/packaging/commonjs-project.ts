/**
 * Tests of a CommonJS project that has nothing but the package: tracing, `require` and bundles.
 */

import assert from "node:assert/strict";
import { once } from "node:events";
import { cpSync, symlinkSync, writeFileSync } from "node:fs";
import { createServer, type IncomingMessage } from "node:http";
import { createServer as createHttp2Server } from "node:http2";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { before, describe, test } from "node:test";
import { Subprocess } from "@quorate/testkit";
import { build } from "esbuild";
import type { PackageTestContext } from "./client-package.ts";
import { node } from "./projects.ts";

/** Registers the tests. `modules` is the `node_modules` of an installation by npm. */
export function describeCommonJsProject(context: PackageTestContext, modules: string): void {
  const { env } = context;
  describe("a CommonJS project", () => {
    let cwd = "";
    before(() => {
      const program = `require("./scenario.cjs")(require("quorate")).then(() => console.log("done"));`;
      cwd = context.project("commonjs", { "package.json": "{}", "program.js": program });
      cpSync(join(import.meta.dirname, "hosts/scenario.cjs"), join(cwd, "scenario.cjs"));
      symlinkSync(modules, join(cwd, "node_modules"));
    });

    for (const protocol of ["grpc", "http/protobuf", "http/json"])
      test(`the included OpenTelemetry SDK exports traces with ${protocol}`, {
        skip: protocol === "http/json" && context.isShort,
      }, async (running) => {
        const collector = protocol === "grpc" ? createHttp2Server() : createServer();
        running.after(() => void collector.close());
        await once(collector.listen(0, "127.0.0.1"), "listening");
        const request = once(collector, "request");
        const [clientUrl, peerUrl] = (await context.freePorts(2)).map((port) => `http://127.0.0.1:${port}`);
        const settings = {
          "data-dir": protocol,
          "listen-client-urls": clientUrl,
          "advertise-client-urls": clientUrl,
          "listen-peer-urls": peerUrl,
          "enable-distributed-tracing": true,
        };
        // A configuration file also needs the YAML parser.
        writeFileSync(
          join(cwd, "member.yaml"),
          Object.entries(settings)
            .map((pair) => pair.join(": "))
            .join("\n"),
        );
        const member = new Subprocess(
          [join(cwd, "node_modules/.bin/quorate"), "serve", "--config-file=member.yaml"],
          {
            cwd,
            env: {
              ...env,
              OTEL_EXPORTER_OTLP_ENDPOINT: `http://127.0.0.1:${(collector.address() as AddressInfo).port}`,
              OTEL_EXPORTER_OTLP_PROTOCOL: protocol,
              OTEL_BSP_SCHEDULE_DELAY: "10",
            },
            test: running,
          },
        );
        await member.line("ready to serve client requests");
        assert.doesNotMatch(member.output, /tracing is disabled/);
        // The member always traces its election.
        const [{ url }] = (await request) as [IncomingMessage];
        assert.match(url ?? "", /TraceService\/Export$|\/v1\/traces$/);
        member.child.kill("SIGKILL");
      });

    test("require and import return the same classes", async () => {
      const text = `import("quorate").then(({ ClientError }) => console.log(ClientError === require("quorate/client").ClientError))`;
      assert.equal(await node(cwd, "--eval", text), "true");
      assert.equal(await node(cwd, "program.js"), "done");
    });

    test("a bundle runs join() next to the installed package, and names the remedy elsewhere", async () => {
      const outfile = join(cwd, "out/bundle.cjs");
      await build({
        absWorkingDir: cwd,
        entryPoints: ["program.js"],
        outfile,
        bundle: true,
        platform: "node",
      });
      const elsewhere = context.project("bundle");
      assert.equal(await node(elsewhere, outfile), "done");
      cpSync(outfile, join(elsewhere, "bundle.cjs"));
      await assert.rejects(
        node(elsewhere, "bundle.cjs"),
        /JoinError: .+ Install quorate@\S+ in a node_modules/,
      );
    });

    test("startServer in a bundle names the remedy", async () => {
      const stdin = { contents: `require("quorate").startServer();`, resolveDir: cwd };
      await build({ stdin, outfile: join(cwd, "out/server.cjs"), bundle: true, platform: "node" });
      await assert.rejects(node(cwd, "out/server.cjs"), /Error: .+ mark "quorate" as external/);
    });
  });
}
