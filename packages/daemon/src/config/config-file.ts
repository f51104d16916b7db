/**
 * Flags from a YAML file: `--config-file`. Keys are the flags' names; the two sections that etcd's file has for TLS work
 * as well.
 */

import { InputLimitError } from "@quorate/foundation/input-limits";
import type * as Yaml from "yaml";
import { configError } from "../daemon-error.ts";
import type { Assignment } from "./assignment.ts";
import { loadYaml, parseYaml } from "./bounded-yaml.ts";
import { type FlagName, findFlag, type KnownFlag, suggestFlag } from "./flag-table.ts";

/** Maps the keys in etcd's sections to flags. */
const sections: Readonly<Record<string, (key: string) => string>> = {
  "client-transport-security": (key) =>
    ({
      "client-cert-file": "client-cert-file",
      "client-key-file": "client-key-file",
      "crl-file": "client-crl-file",
      "allowed-hostname": "client-cert-allowed-hostname",
      "allowed-hostnames": "client-cert-allowed-hostname",
    })[key] ?? key,
  "peer-transport-security": (key) =>
    ({
      "allowed-cn": "peer-cert-allowed-cn",
      "allowed-cns": "peer-cert-allowed-cn",
      "allowed-hostname": "peer-cert-allowed-hostname",
      "allowed-hostnames": "peer-cert-allowed-hostname",
      "client-cert-allowed-hostname": "peer-cert-allowed-hostname",
      "skip-client-san-verification": "peer-skip-client-san-verification",
    })[key] ?? `peer-${key}`,
  "socket-options": (key) => `socket-${key}`,
};

/** The booleans of YAML 1.1, which etcd's parser follows. */
const switchWords = /^(?:(y|yes|on)|n|no|off)$/i;

/**
 * Reads the text of a file. A list is the same as its items with commas between; a bare number for a duration counts
 * nanoseconds, as in etcd; an empty value is the same as none. Anchors, aliases and merges work, and letters of keys may be
 * large or small.
 * @throws DaemonError that names the file, the line and the key
 */
export function readConfigFile(text: string, file: string): ReadonlyMap<FlagName, Assignment> {
  const { contents } = parseConfig(text, file);
  if (contents === null) return new Map();
  if (!loadYaml().isMap(contents)) throw configError(`${file} must contain only "flag: value" lines`);
  const reader = new ConfigReader(file);
  reader.readMap(contents, (key) => key, true);
  return reader.assignments;
}

function parseConfig(text: string, file: string): Yaml.Document.Parsed {
  try {
    return parseYaml(text, { merge: false });
  } catch (error) {
    if (error instanceof InputLimitError) throw configError(`${file}: ${error.message}`);
    if ((error as Yaml.YAMLError).code === "MULTIPLE_DOCS")
      throw configError(`${file} contains several YAML documents, separated by "---"; keep only one`);
    throw configError(`${file} is not valid YAML: ${(error as Error).message}`);
  }
}

class ConfigReader {
  readonly assignments = new Map<FlagName, Assignment>();
  private readonly file: string;

  constructor(file: string) {
    this.file = file;
  }

  readMap(map: Yaml.YAMLMap, nameOf: (key: string) => string, isTop: boolean): void {
    const { file } = this;
    const { isMap, isScalar, isSeq } = loadYaml();
    const merged: Yaml.YAMLMap[] = [];
    for (const { key: keyNode, value } of map.items) {
      const key = String(isScalar(keyNode) ? keyNode.value : keyNode);
      if (key === "<<") {
        for (const each of isSeq(value) ? value.items : [value]) if (isMap(each)) merged.push(each);
        continue;
      }
      const section = Object.hasOwn(sections, key.toLowerCase()) ? sections[key.toLowerCase()] : undefined;
      if (isTop && section !== undefined) {
        if (isMap(value)) this.readMap(value, (inner) => section(inner.toLowerCase()), false);
        else if (!isScalar(value) || value.value !== null)
          throw configError(`${key} in ${file} must be a section, not a value`);
        continue;
      }
      this.assign(key, nameOf(key), value, isTop);
    }
    // A map's own keys override merged keys.
    for (const each of merged) this.readMerged(each, nameOf, isTop);
  }

  private readMerged(map: Yaml.YAMLMap, nameOf: (key: string) => string, isTop: boolean): void {
    const other = new ConfigReader(this.file);
    other.readMap(map, nameOf, isTop);
    for (const [name, assignment] of other.assignments)
      if (!this.assignments.has(name)) this.assignments.set(name, assignment);
  }

  private assign(key: string, name: string, value: unknown, isTop: boolean): void {
    const { file, assignments } = this;
    const flag = findFlag(name) ?? findFlag(name.toLowerCase());
    if (flag === undefined) throw unknownKey(key, file, isTop);
    const spelling = `${key} in ${file}`;
    if (flag.name === "config-file")
      throw configError(`${spelling} is not allowed: a configuration file cannot include another`);
    const text = this.textOf(flag, value, spelling);
    if (text === null) return;
    const earlier = assignments.get(flag.name);
    if (earlier !== undefined)
      throw configError(`${spelling} and ${earlier.spelling} are the same setting; remove one`);
    assignments.set(flag.name, { flag, text, spelling });
  }

  /** The value as it would be written on the command line; null for none. */
  private textOf(flag: KnownFlag, node: unknown, spelling: string): string | null {
    if (node === null || node === undefined) return null;
    const { isScalar, isSeq } = loadYaml();
    if (isSeq(node)) return node.items.map((item) => this.textOf(flag, item, spelling) ?? "").join(",");
    if (!isScalar(node)) throw configError(`${spelling} must be a value, not a section`);
    const { value, source } = node;
    if (value === null) return null;
    if (typeof value === "string") return value === "" ? null : plainText(flag, value);
    if (typeof value === "number" && flag.kind === "duration") return `${value}ns`;
    // As it was written: a name such as 007 must not become a 7. A number may be written 1e3.
    const isFraction = typeof value === "number" && /^[^x]*[.e]/i.test(source ?? "");
    return isFraction && isNumeric(flag) ? String(value) : (source ?? JSON.stringify(value));
  }
}

function plainText(flag: KnownFlag, value: string): string {
  const word = flag.kind === "switch" ? switchWords.exec(value) : null;
  return word === null ? value : String(word[1] !== undefined);
}

function isNumeric({ kind }: KnownFlag): boolean {
  return kind === "whole" || kind === "milliseconds" || kind === "seconds";
}

function unknownKey(key: string, file: string, isTop: boolean): Error {
  const suggestion = isTop ? suggestFlag(key) : null;
  const hint = suggestion === null ? "see quorate serve --help for all keys" : `did you mean ${suggestion}?`;
  return configError(`${key} in ${file} is not a known key; ${hint}`);
}
