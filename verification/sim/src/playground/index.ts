/**
 * The interface of `@quorate/sim/playground`: the page as a file.
 */

export { pageOf, playgroundPage, playgroundWith } from "./page-file.ts";
