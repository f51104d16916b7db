/**
 * Reads, with protobufjs, the part of proto3 that this package's definitions use: messages with nested enums and oneofs, enums, services
 * and imports. Anything else is an error, including options, maps, extensions and nested messages.
 */

import protobuf from "protobufjs";

/** A field as written. */
export type FieldSyntax = {
  readonly name: string;
  readonly number: number;
  readonly typeName: string;
  readonly repeated: boolean;
  readonly oneof: string | null;
  readonly comment: readonly string[];
};

/** An enum as written. */
export type EnumSyntax = {
  readonly name: string;
  readonly values: readonly { readonly name: string; readonly number: number }[];
  readonly comment: readonly string[];
};

/** A message as written. */
export type MessageSyntax = {
  readonly name: string;
  readonly fields: readonly FieldSyntax[];
  readonly enums: readonly EnumSyntax[];
  readonly comment: readonly string[];
};

/** A method as written. */
export type MethodSyntax = {
  readonly name: string;
  readonly requestName: string;
  readonly responseName: string;
  readonly clientStreams: boolean;
  readonly serverStreams: boolean;
};

/** A service as written. */
export type ServiceSyntax = {
  readonly name: string;
  readonly methods: readonly MethodSyntax[];
  readonly comment: readonly string[];
};

/** A file as written. */
export type FileSyntax = {
  readonly file: string;
  readonly packageName: string;
  readonly imports: readonly string[];
  readonly messages: readonly MessageSyntax[];
  readonly enums: readonly EnumSyntax[];
  readonly services: readonly ServiceSyntax[];
};

/** Parses one file; `file` is its name, for errors. */
export function parseProto(file: string, text: string): FileSyntax {
  try {
    if (!/^syntax = "proto3";$/m.test(text)) throw new Error("the syntax must be proto3");
    const {
      root,
      package: packageName = "",
      imports = [],
    } = protobuf.parse(text, { keepCase: true, alternateCommentMode: true });
    const { nestedArray } = supported(root.define(packageName));
    for (const one of nestedArray) supported(one, !(one instanceof protobuf.Field));
    return {
      file,
      packageName,
      imports,
      messages: nestedArray.filter((one) => one instanceof protobuf.Type).map(messageOf),
      enums: nestedArray.filter((one) => one instanceof protobuf.Enum).map(enumOf),
      services: nestedArray.filter((one) => one instanceof protobuf.Service).map(serviceOf),
    };
  } catch (error) {
    throw new Error(`${file}: ${(error as Error).message}`, { cause: error });
  }
}

function supported<Definition extends protobuf.ReflectionObject>(
  definition: Definition,
  isSupported = true,
): Definition {
  if (isSupported && !definition.options) return definition;
  throw new Error(`${definition.fullName.slice(1)} is outside the supported part of proto3`);
}

function named(definition: protobuf.ReflectionObject): Pick<MessageSyntax, "name" | "comment"> {
  const { name, comment } = supported(definition);
  return { name, comment: comment?.split("\n") ?? [] };
}

function messageOf(type: protobuf.Type): MessageSyntax {
  const fields = type.fieldsArray.map((field) => ({
    ...named(supported(field, !field.map)),
    number: field.id,
    typeName: field.type,
    repeated: field.repeated,
    oneof: field.partOf?.name ?? null,
  }));
  const enums = type.nestedArray.map((one) =>
    enumOf(supported(one as protobuf.Enum, one instanceof protobuf.Enum)),
  );
  return { ...named(type), fields, enums };
}

function enumOf(type: protobuf.Enum): EnumSyntax {
  return { ...named(type), values: Object.entries(type.values).map(([name, number]) => ({ name, number })) };
}

function serviceOf(service: protobuf.Service): ServiceSyntax {
  const methods = service.methodsArray.map((method) => ({
    name: supported(method).name,
    requestName: method.requestType,
    responseName: method.responseType,
    clientStreams: method.requestStream === true,
    serverStreams: method.responseStream === true,
  }));
  return { ...named(service), methods };
}
