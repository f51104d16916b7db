/**
 * A real server syncs its files, in the required order. Simulations replace the disk adapters, and `kill -9` leaves the page cache
 * intact, so only the system calls show this.
 */

import assert from "node:assert/strict";
import { realpathSync } from "node:fs";
import { join } from "node:path";
import { before, describe, test } from "node:test";
import { freePorts, Subprocess, scratch } from "@quorate/testkit";
import { program } from "@quorate/testkit/fixtures/processes";
import { memberEnvironment, memberNodeFlags } from "../../packages/daemon/src/node-settings.ts";
import { type Call, durableAt, readTrace, skip, straceInto } from "./syscall-trace.ts";

describe("system calls of a server", { skip }, () => {
  const dir = realpathSync(scratch());
  let calls: readonly Call[] = [];

  before(async () => {
    const [client, peer, consul] = (await freePorts(3)).map((port) => `http://127.0.0.1:${port}`);
    await using server = new Subprocess(
      [
        ...[...straceInto(join(dir, "trace")), process.execPath, ...memberNodeFlags, program, "serve"],
        ...[`--data-dir=${dir}/data/a`, `--backup-dir=${dir}/backups/a`, `--listen-consul-urls=${consul}`],
        ...[`--listen-client-urls=${client}`, `--advertise-client-urls=${client}`],
        ...[`--listen-peer-urls=${peer}`, `--initial-advertise-peer-urls=${peer}`],
      ],
      { env: { ...process.env, ...memberEnvironment } },
    );
    await server.line("ready to serve client requests");
    await server.line("backup-saved");
    for (const [method, url, body] of [
      ["POST", `${client}/v3/kv/put`, { key: btoa("traced-key") }],
      [
        "PUT",
        `${consul}/v1/agent/service/register`,
        { Name: "traced-service", Address: "127.0.0.1", Port: 1 },
      ],
      ["POST", `${client}/v3/maintenance/defragment`, {}],
    ] as const) {
      const response = await fetch(url, { method, body: JSON.stringify(body) });
      assert.equal(response.status, 200, await response.text());
    }
    assert.equal((await server.stop("SIGTERM")).code, 0, server.output);
    calls = readTrace(join(dir, "trace"));
  });

  /** The matching calls. It fails if there are none, so that no test passes on an empty list. */
  function find(kind: Call["kind"], path: RegExp | string, text = ""): [Call, ...Call[]] {
    const [first, ...rest] = calls.filter(
      (call) =>
        call.kind === kind &&
        call.text.includes(text) &&
        (typeof path === "string" ? call.path === path : path.test(call.path)),
    );
    return [first ?? assert.fail(`the trace has no ${kind} of ${path} ${text}`), ...rest];
  }

  function assertDurable(changes: readonly Call[], deadline: Call): void {
    for (const change of changes)
      assert.ok(
        durableAt(calls, change) < deadline.start,
        `${change.text.slice(0, 200)}\nis not durable before\n${deadline.text.slice(0, 200)}`,
      );
  }

  const response = (index: number): Call =>
    find("write", /^socket:/, "HTTP/1.1 200")[index] ?? assert.fail(`no response ${index}`);
  const logged = (text: string): Call => find("write", /^(?:socket|pipe):/, text)[0];

  test("a put is durable in the log before its response", () => {
    assertDurable([find("write", /\/log\/log-/, "traced-key")[0]], response(0));
  });

  test("a registration is durable in the journal before its response", () => {
    assertDurable([find("write", /\/registry\/journal$/, "traced-service")[0]], response(1));
  });

  test("new data directories and files have durable names before the first response", () => {
    const files = [/\/log-0+1$/, /\/state-a$/, /\/state-b$/, /\/data\.mdb$/].map(
      (path) => find("create", path)[0],
    );
    assertDurable([...find("mkdir", /\/data(?:\/a|\/a\/\w+)?$/), ...files], response(0));
  });

  test("new backup directories have durable names before the backup is reported", () => {
    assertDurable(find("mkdir", /\/backups(?:\/a)?$/), logged("backup-saved"));
  });

  test("each copy of the term and vote is durable before the next copy is written", () => {
    const writes = find("write", /\/log\/state-[ab]$/);
    for (const [index, write] of writes.entries())
      assertDurable([write], writes[index + 1] ?? logged("stopped"));
  });

  test("an LMDB commit syncs its pages, and then writes its meta page synchronously", () => {
    // Defragmentation replaces the file.
    const [{ start: replaced }] = find("rename", /\/data\.mdb$/);
    const writes = find("write", /\/data\.mdb$/).filter(({ end }) => end < replaced);
    const [put] = find("write", /\/log\/log-/, "traced-key");
    assert.ok(
      writes.some(({ start }) => start > put.end),
      "the put was not committed",
    );
    for (const page of writes.filter(({ isSynchronous }) => !isSynchronous)) {
      const meta = writes.find(({ isSynchronous, start }) => isSynchronous && start > page.end);
      assertDurable([page], meta ?? assert.fail("no synchronous write follows a page"));
    }
  });

  for (const [subject, path, deadline] of [
    // Opening the new log takes its lock again.
    [
      "the identity file",
      /\/log\/identity$/,
      () =>
        find("create", /\/log\/lock$/).find(
          ({ start }) => start > find("rename", /\/log\/identity$/)[0].start,
        ) ?? assert.fail("the new log was not opened"),
    ],
    ["a snapshot", /\/log\/snapshot-/, () => response(0)],
    ["a new registry journal", /\/registry\/journal$/, () => response(1)],
    ["a defragmented database", /\/data\.mdb$/, () => response(2)],
    ["a backup", /\.db$/, () => logged("backup-saved")],
  ] as const) {
    test(`${subject} is synced before its rename, and its directory before it is relied on`, () => {
      const [rename] = find("rename", path);
      assertDurable(
        find("write", rename.from).filter(({ start }) => start < rename.end),
        rename,
      );
      assertDurable([rename], deadline());
    });
  }
});
