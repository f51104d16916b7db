/**
 * Parses listen URLs, and explains why an address cannot be bound.
 */

import { lstat, unlink } from "node:fs/promises";
import { connect, type Server } from "node:net";

/** A parsed listen URL. */
export type ListenUrl = {
  /** The original text. */
  readonly url: string;
  readonly isTls: boolean;
  readonly place: { readonly host: string; readonly port: number } | { readonly path: string };
};

/**
 * Parses `http://host:port`, `https://host:port`, `unix:///path` or `unixs:///path`. Port 0 selects a free port.
 * @throws Error that names the problem and the valid forms
 */
export function parseListenUrl(text: string): ListenUrl {
  const bad = (what: string): Error =>
    new Error(
      `cannot listen on "${text}": ${what}; give http://host:port, https://host:port or unix:///path`,
    );
  // The text after the slashes is a file name, even if it looks like a host and port.
  const [, socketScheme, path] = /^(unixs?):\/\/(.*)$/.exec(text) ?? [];
  if (path === "") throw bad("the socket path is missing");
  if (path !== undefined) {
    if (/%(?![0-9a-f]{2})/i.test(path)) throw bad("a % must be written %25");
    return { url: text, isTls: socketScheme === "unixs", place: { path: decodeURIComponent(path) } };
  }
  let url: URL;
  try {
    url = new URL(text);
  } catch {
    throw bad("not a valid URL");
  }
  const isTls = url.protocol === "https:";
  if (url.protocol !== "http:" && url.protocol !== "https:")
    throw bad(`the scheme ${url.protocol} is not supported`);
  if (url.pathname !== "/" || url.search !== "" || url.username !== "")
    throw bad("the URL has more than a host and a port");
  // URL drops the scheme's default port.
  if (url.port === "" && !/:(80|443)\/?$/.test(text)) throw bad("the port is missing");
  const port = url.port === "" ? (isTls ? 443 : 80) : Number(url.port);
  return { url: text, isTls, place: { host: url.hostname.replace(/^\[|\]$/g, ""), port } };
}

/** Connections that wait to be accepted. */
const backlog = 1024;

const remedies: Readonly<Record<string, string>> = {
  EADDRINUSE: "the port is in use; stop the program that uses it (see ss -ltnp), or choose another port",
  EADDRNOTAVAIL: "this machine does not have that address; use one of its own, or 0.0.0.0 for all",
  EACCES:
    "permission denied; ports below 1024 need a privilege, and a socket file needs a writable directory",
  ENOTFOUND: "the host name cannot be resolved; use an IP address",
};

/**
 * Starts listening. `onError` receives later failures. If `bound` already listens there, `server` takes over its socket.
 * @throws Error that names the URL and the remedy
 */
export async function listenAt(
  server: Server,
  { place, url }: ListenUrl,
  onError: (error: Error) => void,
  bound: Server | null = null,
): Promise<void> {
  const listen = (): Promise<void> =>
    new Promise((resolve, reject) => {
      server.once("error", reject);
      const onListening = (): void => {
        server.removeAllListeners("error");
        server.on("error", onError);
        resolve();
      };
      if (bound === null) server.listen("path" in place ? place : { ...place, backlog }, onListening);
      else server.listen(bound, backlog, onListening);
    });
  try {
    await listen().catch(async (error: unknown) => {
      // A killed process may have left its socket file behind.
      if (!("path" in place && isInUse(error) && (await removeDeadSocket(place.path)))) throw error;
      await listen();
    });
  } catch (error) {
    if ("path" in place && process.platform === "win32" && !isInUse(error)) throw noSocketFiles(url, error);
    throw "path" in place && isInUse(error) ? socketInUse(url, error) : bindError(url, error as Error);
  }
}

function isInUse(error: unknown): boolean {
  return error instanceof Error && "code" in error && error.code === "EADDRINUSE";
}

function socketInUse(url: string, cause: unknown): Error {
  return new Error(
    `cannot listen on ${url}: the file exists, and is in use or is not a socket; stop the program that uses it, or choose another path`,
    { cause },
  );
}

function noSocketFiles(url: string, cause: unknown): Error {
  return new Error(`cannot listen on ${url}: Node has no Unix sockets on Windows; give http://host:port`, {
    cause,
  });
}

function bindError(url: string, error: NodeJS.ErrnoException): Error {
  return new Error(`cannot listen on ${url}: ${remedies[error.code ?? ""] ?? error.message}`, {
    cause: error,
  });
}

/** Removes a socket file on which no process listens. Returns false if the file is in use or is not a socket. */
async function removeDeadSocket(path: string): Promise<boolean> {
  const before = await lstat(path).catch(() => null);
  // The file has been removed meanwhile.
  if (before === null) return true;
  if (!before.isSocket() || !(await isRefused(path))) return false;
  // Another process may have replaced the file and be listening on it now.
  const now = await lstat(path).catch(() => null);
  if (now === null) return true;
  if (now.ino !== before.ino || now.ctimeMs !== before.ctimeMs) return false;
  await unlink(path);
  return true;
}

/** Whether connecting is refused. A full queue or a missing permission does not show that the socket is unused. */
function isRefused(path: string): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect({ path });
    socket.once("connect", () => {
      socket.destroy();
      resolve(false);
    });
    socket.once("error", (error: NodeJS.ErrnoException) => resolve(error.code === "ECONNREFUSED"));
  });
}
