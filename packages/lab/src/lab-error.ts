/** The lab cannot do what it was asked for; the message says why, and what to do. It says nothing about the cluster's quality. */
export class LabError extends Error {
  constructor(message: string, options?: ErrorOptions) {
    super(message, options);
    this.name = "LabError";
  }
}
