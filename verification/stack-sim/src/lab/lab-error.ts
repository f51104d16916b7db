/**
 * The lab cannot perform a request; the message gives the cause and the remedy. It does not indicate a fault in the
 * cluster.
 */
export class LabError extends Error {
  constructor(message: string, options?: ErrorOptions) {
    super(message, options);
    this.name = "LabError";
  }
}
