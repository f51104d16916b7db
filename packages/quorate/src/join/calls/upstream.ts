/**
 * A link to the member of another process, as the destination of this one's calls.
 */

import type { Socket } from "node:net";
import { CallLink, type Note } from "./call-link.ts";
import type { CallRouter, Destination } from "./call-router.ts";

export class Upstream {
  /** Resolves when the link takes no more calls. */
  readonly ended: Promise<void>;
  readonly link: CallLink;
  private readonly router: CallRouter;
  private readonly destination: Destination;
  private readonly resolveEnded: () => void;
  private isEnded = false;

  /** Calls go over the link from the member's first note on, unless `onNote` ends it. */
  constructor(socket: Socket, router: CallRouter, onNote: (note: Note) => void) {
    const { promise, resolve } = Promise.withResolvers<void>();
    this.ended = promise;
    this.resolveEnded = resolve;
    this.router = router;
    this.destination = { receive: (request) => this.link.send(request) };
    this.link = new CallLink(socket, (message) => {
      if (message.kind === "message" || message.kind === "status") router.respond(message);
      if (message.kind !== "note" || this.isEnded) return;
      onNote(message.note);
      if (message.note.isDismissed === true) this.end();
      if (!this.isEnded && !router.hasDestination) router.route(this.destination);
    });
    void this.link.closed.then(() => {
      this.isEnded = true;
      router.drop(this.destination);
      resolve();
    });
    this.link.note({});
  }

  /** Closes the link when its calls have finished. */
  end(): void {
    if (this.isEnded) return;
    this.isEnded = true;
    void this.router.retire(this.destination).then(() => this.link.close());
    this.resolveEnded();
  }
}
