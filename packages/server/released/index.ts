/** `@quorate/server` with a released name whose code is in a higher package. See api/README.md. */

export { startServer } from "@quorate/daemon/start-server";
export * from "../src/index.ts";
