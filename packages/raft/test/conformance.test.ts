/**
 * The published scripts of etcd-io/raft, if they lie beside the repository or where QUORATE_CONFORMANCE points.
 */

import { relative } from "node:path";
import { test } from "node:test";
import { outsideData } from "@quorate/testkit/fixtures/outside-data";
import { findScripts } from "../conformance/discovery.ts";
import { assertPasses } from "./script-assertion.ts";

const { path: folder, skip } = outsideData("QUORATE_CONFORMANCE");

if (skip !== false) {
  test("the core passes the scripts of etcd-io/raft", { skip });
} else {
  for (const script of findScripts([folder])) {
    test(`${script.kind}: ${relative(folder, script.path)}`, () => assertPasses(script));
  }
}
