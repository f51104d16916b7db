/** The built dashboard page. */

import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { test } from "node:test";
import { dashboardPage } from "../src/index.ts";

const bytesMax = 230_000;

test("the page is one small file that loads no external resources", async () => {
  const { html } = await dashboardPage();
  assert.ok(Buffer.byteLength(html) < bytesMax, `${Buffer.byteLength(html)} bytes`);
  const loaded = [...html.matchAll(/\b(?:src|href)="([^"]*)"|url\(([^)]*)\)|@import/g)].map(
    ([, one, other]) => one ?? other,
  );
  assert.deepEqual(
    loaded.filter((address) => !address?.startsWith("data:")),
    [],
  );
});

test("the Content Security Policy allows only the page's own script and style", async () => {
  const { html, headers } = await dashboardPage();
  const policy = new Map(
    (headers["content-security-policy"] ?? "").split("; ").map((rule) => {
      const [name = "", ...sources] = rule.split(" ");
      return [name, sources.join(" ")];
    }),
  );
  assert.equal(policy.get("default-src"), "'none'");
  assert.equal(policy.get("frame-ancestors"), "'none'");
  assert.equal(headers["x-frame-options"], "DENY");
  for (const tag of ["script", "style"]) {
    const texts = [...html.matchAll(new RegExp(`<${tag}>([^]*?)</${tag}>`, "g"))].map(
      ([, text = ""]) => text,
    );
    assert.equal(texts.length, 1, tag);
    const hash = createHash("sha256")
      .update(texts[0] ?? "")
      .digest("base64");
    assert.equal(policy.get(`${tag}-src`), `'sha256-${hash}'`);
  }
  assert.doesNotMatch(html, / on\w+="/, "handlers in attributes would not run");
});
