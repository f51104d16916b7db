/**
 * The entry of an embedded member's thread.
 */

import { enablePrivateCompileCache } from "@quorate/daemon/compile-cache";

enablePrivateCompileCache();
const { runMember } = await import("./run-member.ts");
await runMember();
