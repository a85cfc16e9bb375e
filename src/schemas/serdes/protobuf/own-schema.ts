/** Parses a consumer's own .proto file, which the registry may not know. This module is loaded on demand. */

import { fromJson, type JsonValue, toBinary } from '@bufbuild/protobuf';
import { base64Encode } from '@bufbuild/protobuf/wire';
import { FileDescriptorProtoSchema } from '@bufbuild/protobuf/wkt';
import { protobuf } from '../../registry/formats/protobuf/index.ts';
import { descriptorOf } from '../../registry/formats/protobuf/write-descriptor.ts';
import type { ResolvedSchema } from '../schema-loader.ts';

/**
 * Returns the binary descriptor of a schema, in base64. It does not use protobufjs to encode it, because that generates
 * code, which a Content Security Policy may forbid.
 */
export function serialized({ text, referenced }: ResolvedSchema): string {
  const { file, types } = protobuf.parse(text, referenced, 'stored');
  const json = descriptorOf(file, types) as JsonValue;
  const descriptor = fromJson(FileDescriptorProtoSchema, json, { ignoreUnknownFields: true });
  return base64Encode(toBinary(FileDescriptorProtoSchema, descriptor));
}
