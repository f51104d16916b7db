/**
 * Decides whether a member's client ports are closed to anonymous callers.
 *
 * They are closed while authentication is off, if the member has a root password or listens beyond loopback without client certificates.
 * The rule is local to the member, so it never changes the replicated state.
 */

import { isLoopback } from "@quorate/foundation/loopback";
import { settingName } from "@quorate/member/terms";
import { RpcCode, RpcError, type TlsSettings } from "@quorate/rpc";
import type { AuthView } from "@quorate/store";
import type { BaseSettings } from "../settings.ts";

/** The command that enables authentication with a member's root password. */
export const enableCommand = "quorate auth enable --user root";

/** The error of an anonymous request to a closed port. Its text avoids "permission denied", which health checks take for healthy. */
export class ClosedPortError extends RpcError {
  constructor(reason: string) {
    super(RpcCode.permissionDenied, reason);
  }
}

/** The client ports of one member. */
export class ClientPorts {
  private readonly view: AuthView;
  private readonly hasPassword: boolean;
  private readonly isAnonymousAllowed: boolean;
  /** The URLs that require no client certificate. */
  private readonly urls: string[] = [];
  private errorWhileOff: ClosedPortError | null = null;

  constructor(view: AuthView, settings: BaseSettings) {
    const { listenClientUrls = [], listenClientHttpUrls = [], clientTls = null } = settings;
    this.view = view;
    this.hasPassword = typeof settings.rootPassword === "string";
    this.isAnonymousAllowed = settings.anonymousClients === true || settings.insecure === true;
    this.add([...listenClientUrls, ...listenClientHttpUrls], clientTls);
  }

  /** Counts the ports of a front end. Call it before they serve. */
  add(urls: readonly string[], tls: TlsSettings | null): void {
    const needsCertificates = (tls?.caFile ?? null) !== null;
    this.urls.push(...urls.filter((url) => !(needsCertificates && /^(?:https|unixs):/i.test(url))));
    const exposed = this.urls.find(
      (url) => !/^unixs?:/i.test(url) && !isLoopback(URL.parse(url)?.hostname ?? ""),
    );
    if (this.isAnonymousAllowed || this.urls.length === 0 || (!this.hasPassword && exposed === undefined))
      return;
    const cause = this.hasPassword
      ? "has a root password"
      : `listens on ${exposed} without client certificates`;
    const first = this.hasPassword ? "" : `restart it with ${settingName("--root-password-file")}, and `;
    this.errorWhileOff = new ClosedPortError(
      `authentication is off and this member ${cause}, so its client ports reject anonymous callers. To require a login, ${first}run "${enableCommand}" with that password. To admit anybody who reaches the ports, set ${settingName("--anonymous-clients")}`,
    );
  }

  /** Whether the ports are closed whenever authentication is off. */
  get needAuthentication(): boolean {
    return this.errorWhileOff !== null;
  }

  /** The error for anonymous callers, which names the cause and the remedy. Null while the ports are not closed. */
  get error(): ClosedPortError | null {
    return this.view.enabled ? null : this.errorWhileOff;
  }
}
