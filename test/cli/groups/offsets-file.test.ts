import { expect, test } from 'vitest';
import { parseOffsets } from '../../../src/cli/groups/offsets-file.ts';

const OFFSETS = [
  { topic: 'orders', partition: 0, offset: 5 },
  { topic: 'orders', partition: 1, offset: 1234567 },
];
const PLAIN = 'orders,0,5\norders,1,1234567\n';

test.each([
  ['as Kafka exports it', PLAIN],
  ['quoted', '"orders",0,5\n"orders",1,1234567'],
  ['for several groups', `"g","orders",0,5\n"g","orders",1,1234567\n"h","orders",0,9\n`],
  ['with Windows line ends and blank lines', `\r\n${PLAIN.replaceAll('\n', '\r\n')}\r\n,,\r\n`],
  ['with a title and a header', `Offsets of group g; in May,,\n\nTopic,Partition,New offset\n${PLAIN}`],
  ['with other columns', 'PARTITION;OFFSET;LAG;TOPIC\n0;5;1;orders\n1;1234567;;orders\n'],
  ['cut at semicolons', 'orders;0;5\norders;1;1234567'],
  ['cut at tabs', 'orders\t0\t5\norders\t1\t1234567'],
  ['with grouped digits', 'orders;0;5,00\norders;1;1.234.567'],
  ['with grouped digits in quotes', 'orders,0,5\norders,1,"1,234,567"'],
  ['with a title or the separator', `Offsets of May 5\nsep=,\n${PLAIN}`],
  ['with spaces', ' orders , 0 , 5 \n orders , 1 , 1\u202f234\u202f567 '],
])('offsets %s', (_, text) => {
  expect(parseOffsets(text, 'g')).toEqual(OFFSETS);
});

test.each([
  ['orders,0,5\norders,0,6', /line 2 has a different offset for orders-0/],
  ['orders;0;5.000', /line 1: "5\.000" is not a valid offset; write it in plain digits/],
  ['orders', /line 1 is not topic,partition,offset/],
  ['orders,0,1.2E+06', /line 1: "1\.2E\+06" is not a valid offset/],
  ['orders,0,-1', /line 1: "-1" is not a valid offset/],
  ['orders,,5', /line 1: "" is not a valid partition/],
  ['orders,0', /line 1 is not topic,partition,offset/],
  ['h,orders,0,5', /offsets for other groups, none for "g"/],
  ['\n', /it has no offsets/],
])('%j is rejected', (text, message) => {
  expect(() => parseOffsets(text, 'g')).toThrow(message);
});

test('the decimal mark decides an ambiguous offset', () => {
  expect(() => parseOffsets('orders;0;5.000', 'g')).toThrow('5 or 5000 with --decimal-mark');
  expect(parseOffsets('orders;00;5.000', 'g', { decimalMark: 'comma' })).toMatchObject([{ offset: 5000 }]);
  expect(parseOffsets('orders;00;5.000', 'g', { decimalMark: 'point' })).toMatchObject([{ offset: 5 }]);
  expect(() => parseOffsets('orders;0;0.123', 'g')).toThrow('not a valid offset');
});

test('an empty cell between tabs keeps its place', () => {
  expect(parseOffsets('lag\ttopic\tx\tpartition\toffset\n\t"orders"\t\t0\t5', 'g')).toEqual(
    OFFSETS.slice(0, 1),
  );
});

test.each([
  'orders\t0\t5\norders\t\t1\t1234567',
  'g\torders\t0\t5\n\tg\torders\t1\t1234567',
  'topic\tpartition\toffset\norders\t0\t\t5\norders\t1\t\t1234567',
  'topic\t\tpartition\toffset\tlag\tnote\norders\t0\t5\t9\norders\t\t1\t1234567\t9\tx',
  '\ttopic\tpartition\toffset\n7\torders\t0\t5\n8\torders\t1\t1234567',
])('tabs that only align the columns of %j separate no cells', (text) => {
  expect(parseOffsets(text, 'g')).toEqual(OFFSETS);
});
