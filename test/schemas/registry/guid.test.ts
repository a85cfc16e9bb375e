import { createHash } from 'node:crypto';
import { expect, test } from 'vitest';
import { guidToBytes } from '../../../src/core/protocol/bytes/uuid.ts';
import { guidOf } from '../../../src/schemas/registry/guid.ts';
import { readRecord, registeredSchema } from '../../../src/schemas/registry/records.ts';

const md5 = (...parts: (string | Uint8Array)[]) =>
  createHash('md5').update(Buffer.concat(parts.map((each) => Buffer.from(each))));

test('a guid is the MD5 of the parts that Confluent digests, in its order', () => {
  const plain = { text: '"string"', references: [] };
  expect(guidOf(plain)).toMatch(/^[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}$/);
  expect(Buffer.from(guidToBytes(guidOf(plain)))).toEqual(md5('"string"').digest());

  const whole = {
    text: 'é',
    references: [{ name: 'n', subject: 's', version: 258 }],
    metadata: {
      sensitive: ['z', 'y'],
      properties: { b: '2', a: '1' },
      tags: { '**.ssn': ['PRIVATE', 'PII'] },
    },
    ruleSet: {
      domainRules: [
        {
          type: 'CEL',
          name: 'second',
          kind: 'CONDITION',
          mode: 'WRITE',
          params: { q: 'r' },
          expr: 'true',
          disabled: true,
        },
        { name: 'first', tags: ['B', 'A'], disabled: false },
      ],
    },
  };
  const metadata = '\x01**.ssnPIIPRIVATEa1b2yz';
  const rules = '\x01secondCONDITIONWRITECELqrtrue\x01firstAB';
  const expected = md5('é', 'ns', Uint8Array.of(0, 0, 1, 2), metadata, rules).digest();
  expect(Buffer.from(guidToBytes(guidOf(whole)))).toEqual(expected);
});

test('metadata and rules of any shape have a guid', () => {
  for (const odd of [7, 'x', [], [null], { tags: 1, domainRules: [null, 'x', [[]]], migrationRules: {} }])
    expect(guidOf({ text: '', references: [], metadata: odd, ruleSet: odd })).toHaveLength(36);
});

test('a record from another registry keeps its guid', () => {
  const key = '{"keytype":"SCHEMA","subject":"s","version":1,"magic":1}';
  const guidIn = (md5: unknown) => {
    const record = readRecord(key, JSON.stringify({ subject: 's', version: 1, id: 1, md5, schema: '"int"' }));
    return registeredSchema({ subject: 's', version: 1 }, record?.value as never).guid;
  };
  const own = guidOf({ text: '"int"', references: [] });
  expect(guidIn('AAECAwQFBgcICQoLDA0ODw==')).toBe('00010203-0405-0607-0809-0a0b0c0d0e0f');
  expect([guidIn(null), guidIn(undefined), guidIn('?')]).toEqual([own, own, own]);
});
