/**
 * The seam through which the processes of an application reach each other. `join()` implements it with tunnels through the peer ports, and
 * the simulator with its sockets. It only passes bytes: `link.ts` has the protocol, which also limits what is in flight.
 */

/** One end of a reliable, ordered stream of bytes. Its methods never throw, and do nothing after the close. */
export type Pipe = {
  /** Takes the bytes over, and may detach their buffer. They may arrive split or joined. */
  write(bytes: Uint8Array): void;
  /** Closes both directions. What was written is still delivered, if possible. This end's listener is not called again. */
  close(): void;
};

/** Its methods are called in tasks of their own, never during a call of the pipe. */
export type PipeListener = {
  /** The listener may keep the bytes. */
  onData(bytes: Uint8Array): void;
  /** Called once, if the pipe could not be opened, has broken, or was closed by the other end. */
  onClose(): void;
};

/** The pipes of one process. Only processes that have the cluster's secret or certificate can open one to it. */
export type ProcessLinks = {
  /** The text with which others reach this process, and no other. Null before {@link serve}, and while nobody can reach it. Accepted pipes may end soon after it becomes null. */
  readonly address: string | null;
  /** Begins to accept pipes. It is called at most once. `onAddress` is called after each change of `address`. */
  serve(accept: (pipe: Pipe) => PipeListener, onAddress: () => void): void;
  /** Opens a pipe. What is written before it is open is sent later. The address comes from the store, and may be any text. */
  open(address: string, listener: PipeListener): Pipe;
};
