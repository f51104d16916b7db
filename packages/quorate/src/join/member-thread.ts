/**
 * The entry of an embedded member's thread.
 */

import module from "node:module";

// It applies only to this thread, and to what is loaded afterwards. Node's own environment variables relocate or disable it.
module.enableCompileCache?.();
const { runMember } = await import("./run-member.ts");
await runMember();
