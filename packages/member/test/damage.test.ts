import assert from "node:assert/strict";
import { test } from "node:test";
import { StorageError } from "@quorate/storage";
import { damageOf } from "../src/damage.ts";

test("a full volume is no damage, so a start that fails on one uses up no repair", () => {
  const damageFor = (code: "full" | "corrupt") => {
    const cause = new StorageError(code, { file: "log", what: "it failed", remedy: "Try again" });
    return damageOf(new Error("the start failed", { cause }), () => false);
  };
  assert.equal(damageFor("full"), null);
  assert.equal(damageFor("corrupt")?.state, "whole");
});
