/**
 * Recognises the client that an adapter is given.
 */

import { type Client, ClientError } from "../index.ts";

/** Does not use `instanceof`, because `quorate` and `quorate-client` each have their own class. */
export function isClient(value: unknown): value is Client {
  return typeof (value as Partial<Client> | null | undefined)?.singleton === "function";
}

/** Throws ClientError `invalid` unless the value is a client. `caller` is what the user called. */
export function checkClient(caller: string, value: unknown): void {
  if (isClient(value)) return;
  const remedy = `${value instanceof Promise ? "await" : "pass"} the result of join() or connect()`;
  throw new ClientError("invalid", `${caller} needs a client`, { remedy });
}
