import { describe, expect, it } from 'vitest';
import { type ProtobufOptions, protobuf } from '../../../../src/schemas/serdes/protobuf.ts';
import { SchemaRegistry } from '../../../../src/schemas/serdes/registry-client.ts';
import { converter, served } from './support.ts';

/** A serializer whose registry has one schema. Records are in hex, from the message indexes on. */
async function serializer(source: string, options: Partial<ProtobufOptions> = {}) {
  const found = {
    id: 1,
    subject: 't-value',
    version: 1,
    schemaType: 'PROTOBUF',
    schema: served(source).text,
  };
  const registry = Object.assign(new SchemaRegistry({ url: 'http://127.0.0.1' }), {
    version: async () => found,
    schema: async () => found,
  });
  const serde = protobuf<object>({ ...options, registry });
  await serde.prepare?.('t');
  await serde.prepareFor?.(Uint8Array.of(0, 0, 0, 0, 1), 't');
  return {
    write: (value: object) => Buffer.from(serde.serialize(value, 't') ?? []).toString('hex', 5),
    read: (hex: string) => serde.deserialize(Buffer.from(`0000000001${hex}`, 'hex'), 't'),
  };
}

const ORDER = `syntax = "proto3";
  import "google/protobuf/timestamp.proto"; import "google/protobuf/struct.proto";
  import "google/protobuf/wrappers.proto"; import "confluent/type/decimal.proto"; import "confluent/meta.proto";
  message Order {
    string order_id = 1; bool paid = 2; float weight = 3; int64 cents = 4; bytes token = 5;
    oneof pay_by { string card = 6; google.protobuf.Int32Value points = 7; }
    google.protobuf.Timestamp at = 8; google.protobuf.Value extra = 9; google.protobuf.Struct tags = 10;
    confluent.type.Decimal price = 11; map<string, Order> parts = 12; Status status = 13;
    enum Status { NEW = 0; PAID = 1; }
  }`;

describe('the Protobuf serializer', () => {
  it.each([
    [{ order_id: 'A' }, { orderId: 'A' }, '0a0141'],
    [{ card: '' }, { payBy: { case: 'card', value: '' } }, '3200'],
    [{ points: 1 }, { payBy: { case: 'points', value: { value: 1 } } }, '3a020801'],
    [{ status: 'PAID' }, { status: 1 }, '6801'],
    [{ cents: 2 ** 60 }, { cents: 2n ** 60n }, '20808080808080808010'],
    [{ token: [255] }, { token: Uint8Array.of(255) }, '2a01ff'],
    [{ at: new Date(1_001) }, { at: { seconds: 1n, nanos: 1_000_000 } }, '4206080110c0843d'],
    [{ extra: true }, { extra: { kind: { case: 'boolValue', value: true } } }, '4a022001'],
    [{ price: '0.5' }, { price: { value: Uint8Array.of(5), precision: 1, scale: 1 } }, '5a070a010510011801'],
    [{ parts: new Map([['a', {}]]) }, { parts: { a: {} } }, '62050a01611200'],
  ])('writes %o as it writes the shape that it reads', async (given, shape, hex) => {
    const { write, read } = await serializer(ORDER);
    expect([write(given), write(shape)]).toEqual([`00${hex}`, `00${hex}`]);
    expect(write(read(`00${hex}`))).toBe(`00${hex}`);
  });

  it('returns @bufbuild/protobuf messages, and writes them back with their unknown fields', async () => {
    const { write, read } = await serializer(ORDER, { strict: true });
    const json = '{"card":"4","extra":{"a":[null,{"kind":1}]},"tags":{"fields":{}},"$unknown":"oAYB"}';
    const hex = `00${converter(ORDER).encode(json)}`;
    expect(read(hex)).toMatchObject({ $typeName: 'Order', payBy: { case: 'card', value: '4' }, cents: 0n });
    expect(write(read(hex))).toBe(hex);
  });

  it('reads the getters of a class', async () => {
    class Order {
      get orderId(): string {
        return 'A';
      }
    }
    expect((await serializer(ORDER)).write(new Order())).toBe('000a0141');
  });

  it.each([
    [{ paid: 'false' }, 'paid: "false" does not fit boolean'],
    [{ cents: '' }, 'cents: "" does not fit int64'],
    [{ token: [256] }, 'token: [256] does not fit bytes'],
    [{ parts: { a: 5 } }, 'parts.a: 5 does not fit message Order'],
    [{ payBy: { case: 'cards', value: '' } }, 'payBy: this is a oneof'],
    [{ card: '', payBy: { case: 'points', value: 1 } }, 'the oneof pay_by is already set'],
    [{ orderId: 'a', order_id: 'b' }, 'order_id: the field is given under two names'],
  ])('rejects %o', async (value, message) => {
    const { write } = await serializer(ORDER);
    expect(() => write(value)).toThrow(message);
  });

  it('rejects unknown fields and rounding only if it is strict', async () => {
    const [lenient, strict] = [await serializer(ORDER), await serializer(ORDER, { strict: true })];
    const cyclic: Record<string, unknown> = {};
    cyclic.orderID = cyclic;
    expect(lenient.write(cyclic)).toBe('00');
    expect(() => strict.write(cyclic)).toThrow(
      'orderID: message Order has no such field; the nearest is "orderId"',
    );
    expect(lenient.write({ weight: 1 / 3 })).toBe('001dabaaaa3e');
    expect(() => strict.write({ weight: 1 / 3 })).toThrow('weight: 0.3333333333333333 does not fit float');
  });
});

describe('message indexes', () => {
  const NESTED = `syntax = "proto2"; message First {} message M {
    message A { optional int32 a = 1; }
    map<string, int32> one = 1;
    message B { optional string b = 1; }
    optional group G = 3 {}
    map<string, int32> two = 2;
    message C { map<int32, int32> three = 1; message D {} }
  }`;

  // The indexes in protoc's descriptor, as zig-zag varints after their count.
  it.each([
    ['First', '00'],
    ['M', '0202'],
    ['M.A', '040200'],
    ['M.B', '040204'],
    ['M.G', '040206'],
    ['M.C', '04020a'],
    ['M.C.D', '06020a02'],
  ])('of %s are those of protoc', async (message, indexes) => {
    const { write, read } = await serializer(NESTED, { message });
    expect(write({})).toBe(indexes);
    expect(read(indexes)).toMatchObject({ $typeName: message });
  });

  it('are understood if they do not count map entries, where nothing else fits', async () => {
    const { read } = await serializer(
      'syntax = "proto3"; message M { map<int32, int32> m = 1; message A { int32 a = 1; } message B { string b = 1; } }',
    );
    expect(read('0400000801')).toMatchObject({ $typeName: 'M.A', a: 1 });
    expect(read('0400020801')).toMatchObject({ $typeName: 'M.A', a: 1 });
    expect(read('0400020a0178')).toMatchObject({ $typeName: 'M.B', b: 'x' });
  });
});
