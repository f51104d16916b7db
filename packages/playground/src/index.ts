/**
 * The interface of `@quorate/playground`: the page as a file.
 */

export { pageOf, playgroundPage, playgroundWith } from "./page-file.ts";
