import { describe, expect, it } from 'vitest';
import { converter, served } from './support.ts';

const IMPORTS = [
  ...['any', 'duration', 'field_mask', 'struct', 'timestamp', 'wrappers'].map(
    (name) => `google/protobuf/${name}`,
  ),
  'google/type/date',
  'google/type/timeofday',
  'confluent/type/decimal',
]
  .map((path) => `import "${path}.proto";`)
  .join(' ');

const withFields = (fields: string, syntax = 'syntax = "proto3";') =>
  converter(`${syntax} ${IMPORTS} message M { ${fields} } enum Status { NEW = 0; PAID = 1; }`);

describe('the Protobuf codec', () => {
  it('accepts both spellings, and prints JSON names with the zero values of fields without presence', () => {
    const order = withFields('string order_id = 1; int32 total_cents = 2; optional string note = 3;');
    expect(order.encode('{"order_id":"A-1","total_cents":350}')).toBe('0a03412d3110de02');
    expect(order.encode('{"totalCents":"350","orderId":"A-1","note":null}')).toBe('0a03412d3110de02');
    expect(order.print('')).toBe('{"orderId":"","totalCents":0}');
    expect(order.decode('').type).toMatchObject({
      fields: [{ name: 'orderId', aliases: ['order_id'] }, {}, { type: { kind: 'union' } }],
    });
  });

  it.each([
    ['uint64 v = 1;', '"18446744073709551615"', '08ffffffffffffffffff01'],
    ['sint64 v = 1;', '"-9223372036854775808"', '08ffffffffffffffffff01'],
    ['float v = 1;', '0.1', '0dcdcccc3d'],
    ['double v = 1;', '-0.0', '090000000000000080'],
    ['double v = 1;', '"-Infinity"', '09000000000000f0ff'],
    ['bytes v = 1;', '"/wA="', '0a02ff00'],
    ['Status v = 1;', '"PAID"', '0801'],
    ['Status v = 1;', '7', '0807'],
    ['optional int32 v = 1;', '0', '0800'],
    ['oneof pay { string v = 1; int32 w = 2; }', '""', '0a00'],
    ['repeated Status v = 1;', '["NEW",9]', '0a020009'],
    ['map<int32, bool> v = 1;', '{"2":true,"1":false}', '0a04080210010a0408011000'],
    ['google.protobuf.Int64Value v = 1;', '"0"', '0a00'],
    [
      'google.protobuf.Timestamp v = 1;',
      '"1969-12-31T23:59:59.000000001Z"',
      '0a0d08ffffffffffffffffff011001',
    ],
    ['google.protobuf.Timestamp v = 1;', '"0001-01-01T00:00:00Z"', '0a0b088092b8c398feffffff01'],
    ['google.protobuf.Timestamp v = 1;', '{"seconds":"0","nanos":1000000000}', '0a06108094ebdc03'],
    ['google.protobuf.Duration v = 1;', '"-0.000000001s"', '0a0b10ffffffffffffffffff01'],
    ['google.protobuf.FieldMask v = 1;', '"aB,c"', '0a080a03615f620a0163'],
    ['google.protobuf.Value v = 1;', 'null', '0a020800'],
    ['google.protobuf.Struct v = 1;', '{"$unknown":[]}', '0a100a0e0a0824756e6b6e6f776e12023200'],
    ['google.protobuf.Any v = 1;', '{"@type":"x/M"}', '0a050a03782f4d'],
    ['google.protobuf.Any v = 1;', '{"typeUrl":"x/N","value":"CAE="}', '0a090a03782f4e12020801'],
    ['google.type.Date v = 1;', '"2024-02-29"', '0a0708e80f1002181d'],
    ['google.type.Date v = 1;', '{"year":0,"month":2,"day":29}', '0a041002181d'],
    ['google.type.TimeOfDay v = 1;', '"13:45:00"', '0a04080d102d'],
    ['confluent.type.Decimal v = 1;', '"19.99"', '0a080a0207cf10041802'],
    ['confluent.type.Decimal v = 1;', '{"precision=0":"19.99"}', '0a060a0207cf1802'],
  ])('%s holds %s in both directions', (field, json, hex) => {
    const message = withFields(field);
    expect(message.encode(`{"v":${json}}`)).toBe(hex);
    expect(message.print(hex)).toBe(`{"v":${json}}`);
  });

  it.each([
    ['bool v = 1;', '{"v":"false"}', 'v: "false" does not fit boolean'],
    ['int32 v = 1;', '{"v":1.5}', 'not a whole number'],
    ['int32 v = 1;', '{"v":""}', 'v: "" does not fit int32'],
    ['uint32 v = 1;', '{"v":-1}', 'the range is 0 to 4294967295'],
    ['float v = 1;', '{"v":16777217}', 'it would be rounded'],
    ['string v = 1;', '{"v":5}', 'v: 5 does not fit string'],
    ['Status v = 1;', '{"v":"paid"}', 'the symbols are NEW, PAID'],
    ['repeated M v = 1;', '{"v":[{},{"v":[null]}]}', 'v[1].v[0]: null does not fit message M'],
    ['map<int32, bool> v = 1;', '{"v":{"1.0":true}}', 'write it as 1'],
    ['string order_id = 1;', '{"order":""}', 'order: message M has no such field; the nearest is "orderId"'],
    ['string order_id = 1;', '{"order_id":"a","orderId":"b"}', 'given under two names'],
    [
      'oneof pay { string a = 1; string b = 2; }',
      '{"a":"","b":""}',
      'b: the oneof pay is already set by "a"',
    ],
    ['oneof pay { string a = 1; string b = 2; }', '{"pay":{"a":""}}', 'set one of its fields instead: a, b'],
    ['google.protobuf.Timestamp v = 1;', '{"v":1700000000}', 'write it as 2024-12-31T23:59:59Z'],
    ['google.protobuf.Timestamp v = 1;', '{"v":"2024-01-01T00:00:00"}', 'it has no time zone'],
    ['google.protobuf.Duration v = 1;', '{"v":"1.0000000001s"}', 'at most 9 decimal places'],
    [
      'google.protobuf.Struct v = 1;',
      '{"v":{"id":9007199254740993}}',
      'v.id: 9007199254740993 does not fit double',
    ],
    ['google.protobuf.Any v = 1;', '{"v":{"@type":"x/N"}}', 'v.@type: the schema does not define "x/N"'],
    ['int32 v = 1;', '{"$unknown":"CgU="}', '$unknown: premature EOF'],
  ])('%s rejects %s', (field, json, message) => {
    expect(() => withFields(field).encode(json)).toThrow(message);
  });

  it('declares the numbers of enums and the oneofs, for destinations that store those', () => {
    expect(withFields('Status s = 1; oneof pay_by { string card = 2; }').decode('').type).toMatchObject({
      name: 'M',
      fields: [{ type: { symbols: ['NEW', 'PAID'], numbers: [0, 1] } }, { name: 'card', oneof: 'payBy' }],
    });
  });

  it('reads the features of editions', () => {
    const message = withFields(
      'int32 a = 1; int32 b = 2 [features.field_presence = IMPLICIT]; M m = 3 [features.message_encoding = DELIMITED];',
      'edition = "2023";',
    );
    expect(message.encode('{"a":0,"b":0,"m":{}}')).toBe('08001b1c');
    expect(message.print('1b1c')).toBe('{"b":0,"m":{"b":0}}');
  });

  it('ignores unknown keys on request', () => {
    expect(withFields('int32 v = 1;').encode('{"v":1,"w":2}', { ignoreUnknownFields: true })).toBe('0801');
  });

  it('accepts the object shapes of @bufbuild/protobuf', () => {
    const message = withFields('oneof pay { string card = 1; } google.protobuf.Timestamp at = 2;');
    const json = '{"$typeName":"M","pay":{"case":"card","value":"4"},"at":{"seconds":"1"}}';
    expect(message.encode(json)).toBe('0a013412020801');
  });

  it('keeps fields that the schema does not declare, and fields of another wire type', () => {
    const message = withFields('int32 v = 1;');
    expect(message.print('08010a01611002')).toBe('{"v":1,"$unknown":"CgFhEAI="}');
    expect(message.encode(message.print('08010a01611002'))).toBe('08010a01611002');
  });

  it('merges a message that occurs twice, and keeps the last member of a oneof', () => {
    const message = withFields('M m = 1; repeated int32 n = 2; oneof o { int32 a = 3; int32 b = 4; }');
    expect(message.print('0a02100118010a0210022002')).toBe('{"m":{"n":[1,2]},"n":[],"b":2}');
  });

  it('handles the groups, extensions, required fields and closed enums of proto2', () => {
    const message = withFields(
      `required Status s = 1; repeated group Item = 2 { optional string t = 3 [default = "x"]; }
       extensions 100 to 200; extend M { optional int32 extra = 100; }`,
      'syntax = "proto2";',
    );
    const json = '{"s":"NEW","item":[{},{"t":"x"}],"[M.extra]":1}';
    expect(message.encode(json)).toBe('08001314131a017814a00601');
    expect(message.print(message.encode(json))).toBe(json);
    expect(() => message.encode('{}')).toThrow('s: the required field is missing');
    expect(() => message.encode('{"s":7}')).toThrow('7 does not fit enum Status');
    expect(() => message.print('0800131a01ff14')).toThrow('item[0].t: ');
  });

  it('reads the cells of a table by the types of their fields', () => {
    const message = withFields(
      'bool b = 1; optional int32 n = 2; repeated int32 l = 3; google.protobuf.BoolValue w = 4; optional string s = 5;',
    );
    const hex = message.encode('{"b":"TRUE","n":"","l":"[1]","w":"false","s":""}', { isText: true });
    expect(message.print(hex)).toBe('{"b":true,"l":[1],"w":false,"s":""}');
  });

  it('rejects messages that are nested deeper than other parsers read', () => {
    const nested = (depth: number) => `${'{"m":'.repeat(depth - 1)}{}${'}'.repeat(depth - 1)}`;
    const message = withFields('M m = 1;');
    expect(message.print(message.encode(nested(100)))).toBe(nested(100));
    expect(() => message.encode(nested(101))).toThrow('deeper than 100 levels');
  });

  it('links a file that is imported along two paths', () => {
    const schema = served(
      'syntax = "proto3"; import "a.proto"; import "b.proto"; message M { A a = 1; B b = 2; }',
      {
        'a.proto': 'syntax = "proto3"; message A { int32 n = 1; }',
        'b.proto': 'syntax = "proto3"; import "a.proto"; message B { A a = 1; }',
      },
    );
    expect(converter(schema).encode('{"b":{"a":{"n":1}}}')).toBe('12040a020801');
  });
});
