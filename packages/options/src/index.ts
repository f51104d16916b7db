/**
 * The public interface of `@quorate/options`. See README.md.
 */

export { nearest } from "./nearest.ts";
export { describeUnknownOptions, type OptionNames, warnOfUnknownOptions } from "./unknown-options.ts";
