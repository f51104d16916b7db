/** Recognizes the errors that an old C library or Node's permission model causes. */

import { errorMessage } from "./thrown.ts";

/** An error message if the platform has caused this error, as when LMDB's native module cannot load; otherwise null. */
export function platformCauseOf(error: unknown): string | null {
  const text = errorMessage(error);
  const missing = /version .(GLIBC(?:XX)?_[\d.]+). not found/.exec(text)?.[1];
  if (missing !== undefined)
    return `this system's C libraries are too old for LMDB's native module (${missing} is missing). Use a system or image with glibc 2.34 and the libstdc++ of GCC 11, or newer, such as Debian 12, Ubuntu 22.04 or RHEL 9`;
  if (text.includes("loading addons is disabled"))
    return "Node may not load LMDB's native module. Under --permission, add --allow-addons; otherwise remove --no-addons";
  const { code, resource } = Object(error) as { readonly code?: unknown; readonly resource?: unknown };
  if (code !== "ERR_ACCESS_DENIED") return null;
  return `Node's permission model denies access${typeof resource === "string" && resource !== "" ? ` to ${resource}` : ""}: ${text}`;
}
