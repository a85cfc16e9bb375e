import { beforeAll, expect, test } from 'vitest';
import { findIncompatibilities, type Level } from '../../../src/schemas/registry/compatibility.ts';
import { avro } from '../../../src/schemas/registry/formats/avro/index.ts';
import { loadFormat } from '../../../src/schemas/registry/formats/index.ts';

beforeAll(() => loadFormat('AVRO'));

const schema = (type: string) => ({ type: 'AVRO' as const, parsed: avro.parse(`"${type}"`, []) });

const BACK_TO_1 = /^the new schema cannot read data of version 1: /;
const LATEST = /^version 2 cannot read data of the new schema: /;
const FIRST = /^version 1 cannot read data of the new schema: /;

/** A long can read the int of version 2, but not the string of version 1. Neither can read a long. */
test.each<[Level, RegExp[]]>([
  ['NONE', []],
  ['BACKWARD', []],
  ['BACKWARD_TRANSITIVE', [BACK_TO_1]],
  ['FORWARD', [LATEST]],
  ['FORWARD_TRANSITIVE', [LATEST, FIRST]],
  ['FULL', [LATEST]],
  ['FULL_TRANSITIVE', [LATEST, BACK_TO_1, FIRST]],
])('%s checks the right versions in the right direction', (level, reasons) => {
  const earlier = ['string', 'int'].map((type, index) => ({ ...schema(type), version: index + 1 }));
  expect(findIncompatibilities(schema('long'), earlier, level)).toEqual(
    reasons.map((reason) => expect.stringMatching(reason)),
  );
});
