/**
 * Settings of Consul's HTTP API and DNS, from flags.
 */

import type { ConsulSettings, HostPort } from "@quorate/consul";
import { parseDurationMs } from "@quorate/foundation";
import type { TlsSettings } from "@quorate/server";
import type { FlagName } from "../config/flag-table.ts";
import type { FlagValues } from "../config/flag-values.ts";
import { configError } from "../daemon-error.ts";
import { readUrls } from "./urls.ts";

/** The longest TTL that DNS knows, in seconds (RFC 2181 §8). */
const ttlMax = 2 ** 31 - 1;
/** Leaves room for the 38 characters that name an IPv6 address in it. */
const domainCharsMax = 215;

/** Null if both are disabled. @throws DaemonError */
export function readConsul(values: FlagValues, tls: TlsSettings | null): ConsulSettings | null {
  const urls = readUrls(values, "listen-consul-urls");
  const dns = {
    addresses: values.list("listen-dns").map((text) => readHostPort(values, "listen-dns", text)),
    domains: readDomains(values),
    zone: values.text("zone"),
    ttls: readTtls(values),
    nodeTtl: seconds(values.durationMs("dns-node-ttl")) ?? values.reject("dns-node-ttl", wholeSeconds),
    onlyPassing: values.isOn("dns-only-passing"),
  };
  const datacenter = readDatacenter(values);
  if (urls.length === 0 && dns.addresses.length === 0) return null;
  return { urls, tls, datacenter, dns: dns.addresses.length === 0 ? null : dns };
}

const wholeSeconds = "a duration of whole seconds, as in 5s or 1m";
const label = /^[A-Za-z0-9](?:[A-Za-z0-9-]{0,61}[A-Za-z0-9])?$/;

function readHostPort(values: FlagValues, name: FlagName, text: string): HostPort {
  const [, bracketed, plain, digits = ""] = /^(?:\[([^\]]+)\]|([^:[\]/]+)):(\d{1,5})$/.exec(text) ?? [];
  const host = bracketed ?? plain;
  if (host === undefined || Number(digits) > 65_535)
    throw configError(`${values.shown(name)}: "${text}" must be HOST:PORT, as in 127.0.0.1:8600`);
  return { host, port: Number(digits) };
}

function readDomains(values: FlagValues): readonly string[] {
  const domains = values.list("dns-domain").map((text) => text.replace(/^\.|\.$/g, ""));
  const isDomain = (text: string): boolean =>
    text.length <= domainCharsMax && text.split(".").every((part) => label.test(part));
  if (domains.length > 0 && domains.every(isDomain)) return domains;
  return values.reject(
    "dns-domain",
    `a domain of at most ${domainCharsMax} characters, as in consul or services.example.com, or several with commas`,
  );
}

function readDatacenter(values: FlagValues): string {
  const datacenter = values.text("datacenter");
  return label.test(datacenter) ? datacenter : values.reject("datacenter", "letters, digits and hyphens");
}

function readTtls(values: FlagValues): ReadonlyMap<string, number> {
  return new Map(
    values.list("dns-ttl").map((text): [string, number] => {
      const [, service = "", duration = ""] = /^([^=*]*\*?)=(.*)$/.exec(text) ?? [];
      const ttl = seconds(parseDurationMs(duration));
      if (service === "" || ttl === null)
        throw configError(
          `${values.shown("dns-ttl")}: "${text}" must be SERVICE=TIME in whole seconds, as in web=10s, api-*=2s or *=1s`,
        );
      return [service, ttl];
    }),
  );
}

function seconds(ms: number | null): number | null {
  const whole = (ms ?? Number.NaN) / 1000;
  return Number.isInteger(whole) && whole <= ttlMax ? whole : null;
}
