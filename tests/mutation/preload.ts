/**
 * Applies a mutant as Node loads its file, so that nothing on disk changes. `mutantFlag` puts the arguments in this module's URL.
 */

import { readFileSync } from "node:fs";
import { registerHooks } from "node:module";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { Worker } from "node:worker_threads";
import { type Mutant, mutate, root } from "./mutant.ts";

const { searchParams } = new URL(import.meta.url);
const mutant = JSON.parse(searchParams.get("mutant") ?? "") as Mutant;
const file = pathToFileURL(join(root, mutant.file));
const source = mutate(mutant, readFileSync(file, "utf8"));
registerHooks({
  load: (url, context, next) => (url === file.href ? { ...next(url, context), source } : next(url, context)),
});

if (searchParams.has("seconds")) {
  // A separate thread can also stop a mutant that loops forever.
  const watchdog = `setInterval(() => {
    const { user, system } = process.cpuUsage();
    if ((user + system) / 1e6 > ${Number(searchParams.get("seconds"))}) process.kill(process.pid, "SIGALRM");
  }, 100)`;
  new Worker(watchdog, { eval: true, execArgv: [] }).unref();
}
