/**
 * A set of instance keys that can be listed by service.
 */

const none: ReadonlySet<string> = new Set();

/** Instance keys, each in one service. */
export class KeysByService {
  private readonly services = new Map<string, string>();
  private readonly keys = new Map<string, Set<string>>();

  /** Adds a key, or moves it to another service. */
  add(key: string, service: string): void {
    if (this.services.get(key) === service) return;
    this.delete(key);
    this.services.set(key, service);
    this.keys.set(service, (this.keys.get(service) ?? new Set<string>()).add(key));
  }

  delete(key: string): void {
    const service = this.services.get(key);
    if (service === undefined) return;
    this.services.delete(key);
    const keys = this.keys.get(service);
    keys?.delete(key);
    if (keys?.size === 0) this.keys.delete(service);
  }

  /** The keys of a service: a live view. */
  of(service: string): ReadonlySet<string> {
    return this.keys.get(service) ?? none;
  }
}
