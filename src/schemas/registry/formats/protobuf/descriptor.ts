/**
 * The binary form of a .proto file: a FileDescriptorProto in base64. Some clients register schemas in this
 * form, and request it with `format=serialized`. Custom options are omitted, except for Confluent's.
 */
import descriptor from 'protobufjs/ext/descriptor.js';
import { InvalidSchema } from '../format.ts';
/** The subset of descriptor.proto that the registry uses. Enum values are represented by name. */
export interface FileDescriptor {
  readonly name?: string;
  readonly package?: string;
  readonly syntax?: string;
  readonly edition?: string;
  readonly dependency?: readonly string[];
  readonly publicDependency?: readonly number[];
  readonly weakDependency?: readonly number[];
  readonly optionDependency?: readonly string[];
  readonly messageType?: readonly MessageDescriptor[];
  readonly enumType?: readonly EnumDescriptor[];
  readonly extension?: readonly FieldDescriptor[];
  readonly service?: readonly ServiceDescriptor[];
  readonly options?: Options;
}
export type Options = Readonly<Record<string, unknown>>;
export interface Range {
  readonly start?: number;
  readonly end?: number;
}
export interface MessageDescriptor {
  readonly name: string;
  readonly visibility?: string;
  readonly field?: readonly FieldDescriptor[];
  readonly nestedType?: readonly MessageDescriptor[];
  readonly enumType?: readonly EnumDescriptor[];
  readonly extension?: readonly FieldDescriptor[];
  readonly oneofDecl?: readonly { readonly name: string; readonly options?: Options }[];
  readonly extensionRange?: readonly Range[];
  readonly reservedRange?: readonly Range[];
  readonly reservedName?: readonly string[];
  readonly options?: Options;
}
export interface FieldDescriptor {
  readonly name: string;
  readonly number: number;
  readonly label?: string;
  readonly type?: string;
  readonly typeName?: string;
  readonly extendee?: string;
  readonly defaultValue?: string;
  readonly jsonName?: string;
  readonly oneofIndex?: number;
  readonly proto3Optional?: boolean;
  readonly options?: Options;
}
export interface EnumDescriptor {
  readonly name: string;
  readonly visibility?: string;
  readonly value?: readonly { readonly name: string; readonly number?: number; readonly options?: Options }[];
  readonly reservedRange?: readonly Range[];
  readonly reservedName?: readonly string[];
  readonly options?: Options;
}
export interface ServiceDescriptor {
  readonly name: string;
  readonly method?: readonly {
    readonly name: string;
    readonly inputType: string;
    readonly outputType: string;
    readonly clientStreaming?: boolean;
    readonly serverStreaming?: boolean;
    readonly options?: Options;
  }[];
  readonly options?: Options;
}

const { FileDescriptorProto } = descriptor;

/**
 * Decodes a base64-encoded FileDescriptorProto.
 * @throws InvalidSchema
 */
export function decodeDescriptor(base64: string): FileDescriptor {
  try {
    const file = FileDescriptorProto.decode(
      Uint8Array.from(atob(base64), (character) => character.charCodeAt(0)),
    );
    return FileDescriptorProto.toObject(file, {
      enums: String,
      longs: String,
      bytes: String,
    }) as FileDescriptor;
  } catch (error) {
    throw new InvalidSchema(
      `neither Protobuf nor a FileDescriptorProto in base64: ${(error as Error).message}`,
    );
  }
}

export function encodeDescriptor(file: FileDescriptor): string {
  const bytes = FileDescriptorProto.encode(
    FileDescriptorProto.fromObject(file as Record<string, unknown>),
  ).finish();
  return btoa(Array.from(bytes, (byte) => String.fromCharCode(byte)).join(''));
}
