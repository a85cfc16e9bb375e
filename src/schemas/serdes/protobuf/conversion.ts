/**
 * Decodes a message with the reader's schema. Protobuf matches fields by number and trusts their types, so it would
 * truncate an integer or misread a field whose type has changed. Such a value is rejected here.
 */

import { type DescField, type DescMessage, fromBinary, type Message, ScalarType } from '@bufbuild/protobuf';
import { isReflectMessage, type ReflectMessage, reflect } from '@bufbuild/protobuf/reflect';

export function messageReader(written: DescMessage, wanted: DescMessage): (bytes: Uint8Array) => Message {
  if (haveSameTypes(written, wanted, new Map())) return (bytes) => fromBinary(wanted, bytes);
  return (bytes) => {
    checkMessage(reflect(written, fromBinary(written, bytes)), wanted);
    return fromBinary(wanted, bytes);
  };
}

const counterpart = (field: DescField, message: DescMessage): DescField | undefined =>
  message.fields.find(({ number }) => number === field.number);

/** An enum is encoded as an `int32`. */
const scalarOf = (field: DescField): ScalarType | undefined =>
  field.message ? undefined : (field.scalar ?? ScalarType.INT32);

const isGroup = (field: DescField): boolean => 'delimitedEncoding' in field && field.delimitedEncoding;

function typeText(field: DescField): string {
  const item =
    (field.message ?? field.enum)?.typeName ?? ScalarType[field.scalar as ScalarType].toLowerCase();
  if (field.fieldKind === 'map') return `map<${ScalarType[field.mapKey].toLowerCase()}, ${item}>`;
  return field.fieldKind === 'list' ? `repeated ${item}` : item;
}

function haveSameTypes(
  written: DescMessage,
  wanted: DescMessage,
  seen: Map<DescMessage, Set<DescMessage>>,
): boolean {
  const compared = seen.get(written) ?? new Set();
  if (compared.has(wanted)) return true;
  seen.set(written, compared.add(wanted));
  return written.fields.every((field) => {
    const own = counterpart(field, wanted);
    if (!own) return true;
    const shapeOf = (each: DescField): string =>
      [
        each.fieldKind,
        scalarOf(each),
        isGroup(each),
        'mapKey' in each && each.mapKey,
        each.oneof?.name,
      ].join();
    if (shapeOf(field) !== shapeOf(own)) return false;
    return !field.message || haveSameTypes(field.message, own.message as DescMessage, seen);
  });
}

function checkMessage(message: ReflectMessage, wanted: DescMessage): void {
  const setOneofs = new Set<object>();
  for (const field of message.fields) {
    const own = counterpart(field, wanted);
    if (!own || !message.isSet(field)) continue;
    const problem =
      own.oneof && setOneofs.has(own.oneof) ? 'its oneof already has a value' : check(message, field, own);
    if (problem)
      throw new TypeError(
        `${field.parent.typeName}.${field.name} (${typeText(field)}) cannot be read as ${wanted.typeName}.${own.name} (${typeText(own)}): ${problem}`,
      );
    if (own.oneof) setOneofs.add(own.oneof);
  }
}

const OTHER_ENCODING = 'the types are encoded differently';

/** Returns why the value of a field does not arrive unchanged, or undefined if it does. */
function check(message: ReflectMessage, field: DescField, own: DescField): string | undefined {
  const itemProblem = (item: unknown): string | undefined => {
    if (!isReflectMessage(item) || !own.message) return scalarProblem(item, scalarOf(field), scalarOf(own));
    checkMessage(item, own.message);
    return undefined;
  };
  if (isGroup(field) !== isGroup(own)) return OTHER_ENCODING;
  if (field.fieldKind === 'map' && own.fieldKind === 'map')
    return [...message.get(field)]
      .map(([key, item]) => scalarProblem(key, field.mapKey, own.mapKey) ?? itemProblem(item))
      .find(Boolean);
  // A map is encoded as a list of messages with a key and a value.
  if (field.fieldKind === 'map' || own.fieldKind === 'map')
    return [field, own].some((each) => each.fieldKind === 'list' && each.message)
      ? undefined
      : OTHER_ENCODING;
  if (field.fieldKind !== 'list') return itemProblem(message.get(field));
  const items = [...message.get(field)];
  if (own.fieldKind !== 'list' && field.packed) return OTHER_ENCODING;
  if (own.fieldKind !== 'list' && items.length > 1) return `it has ${items.length} values`;
  return items.map(itemProblem).find(Boolean);
}

/** The encoding of each integer type, its number of bits, and whether it is signed. */
const INTEGERS = new Map<ScalarType | undefined, readonly [string, number, boolean]>([
  [ScalarType.BOOL, ['varint', 1, false]],
  [ScalarType.INT32, ['varint', 32, true]],
  [ScalarType.UINT32, ['varint', 32, false]],
  [ScalarType.INT64, ['varint', 64, true]],
  [ScalarType.UINT64, ['varint', 64, false]],
  [ScalarType.SINT32, ['zigzag', 32, true]],
  [ScalarType.SINT64, ['zigzag', 64, true]],
  [ScalarType.FIXED32, ['fixed32', 32, false]],
  [ScalarType.SFIXED32, ['fixed32', 32, true]],
  [ScalarType.FIXED64, ['fixed64', 64, false]],
  [ScalarType.SFIXED64, ['fixed64', 64, true]],
]);

/** The type of a message is undefined. */
function scalarProblem(
  value: unknown,
  written: ScalarType | undefined,
  wanted: ScalarType | undefined,
): string | undefined {
  if (written === wanted) return undefined;
  const [from, to] = [INTEGERS.get(written), INTEGERS.get(wanted)];
  if (from && to && from[0] === to[0]) {
    const integer = BigInt(value as bigint | number | boolean | string);
    const [, bits, isSigned] = to;
    const read = isSigned ? BigInt.asIntN(bits, integer) : BigInt.asUintN(bits, integer);
    return read === integer ? undefined : `${integer} is out of range`;
  }
  const other = written === ScalarType.BYTES ? wanted : wanted === ScalarType.BYTES ? written : 'neither';
  if (other !== undefined && other !== ScalarType.STRING) return OTHER_ENCODING;
  return wanted !== ScalarType.STRING || isUtf8(value as Uint8Array) ? undefined : 'the bytes are not UTF-8';
}

function isUtf8(bytes: Uint8Array): boolean {
  try {
    new TextDecoder('utf-8', { fatal: true }).decode(bytes);
    return true;
  } catch {
    return false;
  }
}
