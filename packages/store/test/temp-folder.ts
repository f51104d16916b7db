import { rmSync } from "node:fs";
import { join } from "node:path";
import { scratch } from "@quorate/testkit";
import { open } from "lmdb";
import { LmdbBackend } from "../src/backend/lmdb-backend.ts";

/** The page size of Apple silicon, and of the files that releases up to 0.3.0 created there. */
export const largePageBytes = 16_384;

/** Creates an empty LMDB file, which keeps this page size whoever opens it. */
export function createLmdbFile(path: string, pageSize: number): void {
  void open({ path, noSubdir: true, overlappingSync: false, pageSize }).close();
}

/** Opens LMDB in a folder of its own that goes when it is closed. `pageBytes`: by default, the backend chooses. */
export function openLmdb(pageBytes?: number): {
  readonly backend: LmdbBackend;
  readonly close: () => Promise<void>;
} {
  const folder = scratch();
  if (pageBytes !== undefined) createLmdbFile(join(folder, "state"), pageBytes);
  const backend = new LmdbBackend({ path: join(folder, "state"), mapBytes: 256 * 1024 * 1024 });
  return {
    backend,
    close: async () => {
      await backend.close();
      rmSync(folder, { recursive: true, force: true });
    },
  };
}
