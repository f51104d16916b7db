/**
 * Regular expressions in the syntax of RE2, as Consul has them. `re2js` matches them in time linear in the text; it is
 * loaded with the first pattern.
 */

import { createRequire } from "node:module";
import type * as Re2 from "re2js";

/** A pattern that RE2 rejects. */
export class PatternError extends Error {
  override readonly name = "PatternError";
}

let engine: typeof Re2 | null = null;

/** Loads the engine if it is not loaded yet. */
export function loadPatternEngine(): typeof Re2 {
  engine ??= createRequire(import.meta.url)("re2js") as typeof Re2;
  return engine;
}

/** Returns a test of whether the pattern occurs anywhere in a text. @throws PatternError */
export function compilePattern(source: string): (text: string) => boolean {
  const { RE2JS, RE2JSException } = loadPatternEngine();
  try {
    const pattern = RE2JS.compile(source);
    return (text) => pattern.test(text);
  } catch (error) {
    throw error instanceof RE2JSException ? new PatternError(error.message) : error;
  }
}
