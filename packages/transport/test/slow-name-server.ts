/** Runs in its own network and mount namespaces, and prints what a name resolves to if every response comes too late for the system. */

import { execFileSync } from "node:child_process";
import { createSocket } from "node:dgram";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { resolveHost } from "../src/names.ts";

const [configuration = ""] = process.argv.slice(2);
writeFileSync(configuration, "nameserver 127.0.0.1\noptions timeout:1 attempts:1\n");
execFileSync("mount", ["--bind", configuration, "/etc/resolv.conf"]);
execFileSync("ip", ["link", "set", "lo", "up"]);

const server = createSocket("udp4", (query, { port, address }) => {
  // RFC 1035 §4.1: the question ends with its type and class, and a record points back to its name.
  const question = query.subarray(12, query.indexOf(0, 12) + 5);
  const records =
    question.at(-3) === 1 ? [Buffer.of(0xc0, 12, 0, 1, 0, 1, 0, 0, 0, 9, 0, 4, 127, 0, 0, 7)] : [];
  const header = Buffer.of(...query.subarray(0, 2), 0x81, 0x80, 0, 1, 0, records.length, 0, 0, 0, 0);
  setTimeout(() => server.send([header, question, ...records], port, address), 1300);
});
await once(server.bind(53, "127.0.0.1"), "listening");
process.stdout.write((await resolveHost("peer.test.")).join(), () => process.exit(0));
