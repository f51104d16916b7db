/** Follows the restore drill of the archive's guide, word for word, beside a running cluster. */

import assert from "node:assert/strict";
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { test } from "node:test";
import { connect } from "@quorate/client";
import { freePorts, Subprocess, scratch } from "@quorate/testkit";
import { onlyMember, program, quorate } from "@quorate/testkit/fixtures/processes";
import { credentials, failure, S3StandIn } from "@quorate/testkit/fixtures/s3-stand-in";
import { archiveSecret } from "./members.ts";

const page = readFileSync(resolve(import.meta.dirname, "../../docs/archive.md"), "utf8");
const section = /^## Rehearse a restore\n(.*?)^## /ms.exec(page)?.[1] ?? "";
const ready = /ready to serve client requests/;

function blocksOf(language: string): readonly string[] {
  return [...section.matchAll(/^```(\w+)\n(.*?)\n```$/gms)].flatMap(([, found, block = ""]) =>
    found === language ? [block] : [],
  );
}

const linesWithoutNumbers = (text: string): string[] => text.replaceAll(/\d+/g, "0").split("\n").toSorted();

test("the guide's restore drill only reads the bucket, and production keeps archiving", {
  timeout: 120_000,
}, async (context) => {
  const bucket = await S3StandIn.start(context);
  const drillMethods = new Set<string | undefined>();
  bucket.intercept = ({ method, headers }, execute) => {
    if (!headers.authorization?.includes("=read-only/")) return execute();
    drillMethods.add(method);
    headers.authorization = headers.authorization.replace("read-only", credentials.accessKeyId);
    return method === "GET" ? execute() : failure(403, "AccessDenied");
  };
  const [folder, bin] = [scratch(context), scratch(context)];
  const secretFile = join(folder, "archive-secret");
  writeFileSync(secretFile, archiveSecret, { mode: 0o600 });
  writeFileSync(join(bin, "quorate"), `#!/bin/sh\nexec '${process.execPath}' '${program}' "$@"\n`, {
    mode: 0o755,
  });
  const aws = {
    AWS_ENDPOINT_URL: new URL(bucket.url()).searchParams.get("endpoint") ?? assert.fail(),
    AWS_ACCESS_KEY_ID: credentials.accessKeyId,
    AWS_SECRET_ACCESS_KEY: credentials.secretAccessKey,
  };

  const { flags, client: endpoint } = await onlyMember(scratch(context));
  const archive = ["--archive", "s3://bucket/quorate", "--archive-secret-file", secretFile];
  const production = quorate(context, ["serve", ...flags, ...archive, "--archive-auto-recover"], aws);
  await production.line(ready);
  await using client = await connect({ endpoints: [endpoint] });
  await client.maintenance.waitForArchive((await client.put("config/mode", "blue")).revision);

  const [clientPort, peerPort] = await freePorts(2);
  const begin = (block: string): Subprocess => {
    const local = block
      .replaceAll("s3://backups/", "s3://bucket/")
      .replaceAll(/:123(79|80)\b/g, (_port, end) => `:${end === "79" ? clientPort : peerPort}`);
    return new Subprocess(["sh", "-euc", `cd '${folder}'\n${local}`], {
      test: context,
      env: { ...aws, AWS_ACCESS_KEY_ID: "read-only", PATH: `${bin}:${process.env["PATH"]}` },
    });
  };
  const type = async (block: string): Promise<string> => {
    const shell = begin(block);
    assert.equal((await shell.ended).code, 0, shell.output);
    return shell.lines.join("\n");
  };
  const [restore = "", serve = "", load = "", cleanUp = "", ...others] = blocksOf("sh");
  assert.deepEqual(others, []);

  assert.deepEqual(linesWithoutNumbers(await type(restore)), linesWithoutNumbers(blocksOf("text").join()));
  await client.put("config/mode", "green");
  const drill = begin(`exec ${serve}`);
  await drill.line(ready);
  assert.match(await type(load), /^missing: 0\ndifferent: 0$.*^config\/mode\nblue$/ms);
  await drill.stop("SIGINT");
  await type(cleanUp);

  assert.deepEqual([readdirSync(folder), [...drillMethods]], [["archive-secret"], ["GET"]]);
  assert.equal((await client.get("config/mode"))?.text(), "green");
  await client.maintenance.waitForArchive((await client.put("config/mode", "red")).revision);
  assert.doesNotMatch(production.output, /archive-failed/);
});
