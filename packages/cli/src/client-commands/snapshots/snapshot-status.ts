/**
 * Reading a snapshot file, Quorate's or etcd's: what it holds, whether it is complete, and the errors of all commands that read one.
 */

import { type ProgressSettings, SnapshotFile, type SnapshotSummary } from "@quorate/store-member/node";
import { withRegularFile } from "../../files/input-file.ts";
import { CommandFailure, clientExitCode, messageOf } from "../command-failure.ts";
import { type CommandIo, interruptSignal } from "../command-io.ts";
import { byteSize } from "../output/go-text.ts";
import { ProgressBar } from "../output/progress-bar.ts";

/** Reads the whole file. Throws a CommandFailure if it is no snapshot, or damaged. */
export function summarizeSnapshot(path: string, io: CommandIo): Promise<SnapshotSummary> {
  return readSnapshot(path, "snapshot", io, async (regular, { onProgress, signal }) => {
    const file = await SnapshotFile.open(regular);
    let doneBytes = 0;
    try {
      return await file.summarize((bytes) => {
        signal.throwIfAborted();
        doneBytes += bytes;
        onProgress(doneBytes, file.contentBytes);
      });
    } finally {
      await file.close();
    }
  });
}

/** Does long work on a snapshot with a progress bar, until Ctrl-C. `work` gets a regular file. Throws a CommandFailure. */
export async function readSnapshot<Value>(
  path: string,
  label: string,
  io: CommandIo,
  work: (regular: string, progress: Required<ProgressSettings>) => Promise<Value>,
): Promise<Value> {
  const bar = new ProgressBar(io, label, 0, byteSize);
  const interrupt = interruptSignal(io);
  const { signal } = interrupt;
  let shownBytes = 0;
  const onProgress = (doneBytes: number, totalBytes: number): void => {
    bar.total = totalBytes;
    bar.add(doneBytes - shownBytes);
    shownBytes = doneBytes;
  };
  try {
    return await withRegularFile(path, { stdin: () => io.stdin, signal }, (regular) =>
      work(regular, { signal, onProgress }).catch((cause: unknown) => {
        throw snapshotFailure(regular, cause);
      }),
    );
  } catch (error) {
    throw signal.aborted
      ? new CommandFailure(clientExitCode.signalled, "interrupted; nothing was written")
      : error;
  } finally {
    interrupt.dispose();
    bar.finish();
  }
}

/** Reports what is wrong with a file in etcdctl's words. */
function snapshotFailure(path: string, cause: unknown): unknown {
  if (!(cause instanceof Error && "code" in cause)) return cause;
  const isMissing = cause.code === "not-found" && "file" in cause && cause.file === path;
  const text = isMissing ? `${path}: there is no such file` : messageOf(cause);
  const line =
    cause.code === "corrupt" ? text.replace(`${path}: `, () => `${path}: invalid database: `) : text;
  return new CommandFailure(clientExitCode.failure, line, { cause });
}
