/**
 * The catalog's nodes by DNS name, and the names under which responses refer to addresses.
 */

import type { ServiceCatalog } from "../services/catalog.ts";
import type { CatalogNode } from "../services/description.ts";
import { hexOf, isHostName, readName, type Zone } from "./names.ts";
import { type AddressRecord, addressRecord } from "./records.ts";

/** Where something runs. */
export type Place = {
  /** A name that resolves to it. */
  readonly name: string;
  /** Its address, or a CNAME if it was registered with a host name. */
  readonly record: AddressRecord;
};

/** Looks up nodes. Names are in lower case unless they are returned. */
export class Hosts {
  private readonly catalog: ServiceCatalog;
  private readonly zone: Zone;
  /** Null: only the parent of nodes' names, as `example.com` is of `db.example.com`. */
  private byName = new Map<string, CatalogNode | null>();
  private index = -1;

  constructor(catalog: ServiceCatalog, zone: Zone) {
    this.catalog = catalog;
    this.zone = zone;
  }

  /** The node of a name; null for an empty non-terminal; undefined if the name does not exist. */
  find(name: string): CatalogNode | null | undefined {
    const { nodes, hostsIndex } = this.catalog;
    if (hostsIndex !== this.index) {
      this.index = hostsIndex;
      this.byName = new Map();
      for (const node of nodes.all()) {
        const own = node.Node.toLowerCase();
        this.byName.set(own, node);
        for (let dot = own.indexOf("."); dot >= 0; dot = own.indexOf(".", dot + 1))
          if (!this.byName.has(own.slice(dot + 1))) this.byName.set(own.slice(dot + 1), null);
      }
    }
    return this.byName.get(name);
  }

  /** The full name of a node; null if no valid name resolves to this address through it. */
  nameOf(node: string, address: string, domain: string): string | null {
    const own = node.toLowerCase();
    if (this.find(own)?.Address !== address) return null;
    const isRight = (name: string): boolean => {
      const { asked } = readName(name, this.zone);
      return isHostName(name) && asked.kind === "node" && asked.node === own;
    };
    return this.spellings(`${node}.node`, domain).find(isRight) ?? null;
  }

  /** The place of an IP address or host name on a node; null if it is neither. `ttl` is in seconds. */
  placeOf(address: string, node: string, domain: string, ttl: number): Place | null {
    const hex = hexOf(address);
    if (hex === null) {
      const name = address.replace(/\.$/, "");
      return isHostName(name) ? { name, record: { ttl, type: "CNAME", data: name } } : null;
    }
    const isRight = (name: string): boolean =>
      isHostName(name) && readName(name, this.zone).asked.kind === "address";
    const name = this.nameOf(node, address, domain) ?? this.spellings(`${hex}.addr`, domain).find(isRight);
    return name === undefined ? null : { name, record: addressRecord(hex, ttl) };
  }

  /** With the data center, as Consul writes names; without it where that would be too long or mean something else. */
  private spellings(start: string, domain: string): readonly string[] {
    return [`${start}.${this.zone.datacenter}.${domain}`, `${start}.${domain}`];
  }
}
