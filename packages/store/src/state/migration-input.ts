/**
 * Makes the input of a migration, for tests and the simulator.
 */

import { type Backend, changesOf } from "../backend/backend.ts";
import { sha256 } from "./sha256.ts";
import type { SnapshotReader } from "./snapshot.ts";
import { SnapshotParser } from "./snapshot-parser.ts";

/**
 * Fills an empty backend with a state as an earlier release stores it: a portable snapshot has exactly those records.
 * @internal
 */
export function writeEarlierFormat(snapshot: SnapshotReader, backend: Backend): void {
  const parser = new SnapshotParser(1, sha256());
  for (let chunk = snapshot.next(); chunk !== null; chunk = snapshot.next()) parser.write(chunk);
  snapshot.close();
  parser.finish();
  backend.commitNow(changesOf(parser.takeBatch()));
}
