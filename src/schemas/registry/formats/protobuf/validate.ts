/** Validates the text of a .proto file with protobufjs. */

import protobuf from 'protobufjs';
import { InvalidSchema } from '../format.ts';

const { prototype } = protobuf.Type;
const { add } = prototype;

/**
 * protobufjs discards a message's index of field numbers whenever it adds a member, and rebuilds it for the next one.
 * For 3,000 fields with large numbers, that takes 5 s. This variant keeps the index.
 */
function addKeepingIndex(this: protobuf.Type, member: protobuf.ReflectionObject): protobuf.Type {
  const index = this.fieldsById;
  add.call(this, member);
  const field = this.fields[member.name];
  if (field === member) index[field.id] = field;
  return Object.assign(this, { _fieldsById: index });
}

/** @throws InvalidSchema */
export function validateProto(text: string): void {
  // Parsing is synchronous, so no other user of protobufjs in this process sees the replacement.
  prototype.add = addKeepingIndex;
  try {
    protobuf.parse(text, new protobuf.Root(), { keepCase: true });
  } catch (error) {
    throw new InvalidSchema(`not Protobuf: ${(error as Error).message}`);
  } finally {
    prototype.add = add;
  }
}
