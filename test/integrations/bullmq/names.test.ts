import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { queueNameOf } from '../../../src/integrations/bullmq/index.ts';
import { qualifiedNameOf, queueOf } from '../../../src/integrations/bullmq/names.ts';
import { displayQueueName, parseQueueName } from '../../../src/queues/client/bullmq/bullmq-names.ts';

const SUFFIXES = ['high', 'low', 'delayed', 'replies', 'removed', 'status'];
/** The pieces of which escapes and the names of a queue's other topics consist. */
const piece = fc.oneof(
  {
    weight: 4,
    arbitrary: fc.constantFrom('-', '--', '2E', '3A', '2D', '.', '_', 'dlq', 'a', '%', ...SUFFIXES),
  },
  { weight: 1, arbitrary: fc.string({ unit: 'binary', minLength: 1, maxLength: 1 }) },
);
const text = fc.array(piece, { minLength: 1, maxLength: 5 }).map((pieces) => pieces.join(''));
// BullMQ allows a colon only in the prefix.
const name = text.filter((each) => !each.includes(':'));
const prefix = fc.oneof(fc.constantFrom('bull', '{app}', 'a:b', 'bull:bull'), text);

test.each([
  ['mails', 'bull', 'mails'],
  ['Mails_v2.eu-west', 'bull', 'Mails_v2.eu-west'],
  ['{mails}', 'bull', '--7Bmails--7D'],
  ['é', 'bull', '--C3--A9'],
  ['mails', 'shop', 'shop--3Amails'],
  ['mails.status', 'bull', 'mails--2Estatus'],
  ['dlq.mails', 'bull', 'dlq--2Emails'],
])('the queue %s with the prefix %s is %s', (name, prefix, queue) => {
  expect(queueNameOf(name, prefix)).toBe(queue);
});

test('every name maps to a valid queue and back, so no two share a queue', async () => {
  await fc.assert(
    fc.property(name, prefix, (name, prefix) => {
      const queue = queueNameOf(name, prefix);
      expect(queue).toMatch(/^[\w.-]+$/);
      expect(queue).not.toMatch(new RegExp(`^dlq\\.|^__|^\\.\\.?$|\\.(${SUFFIXES.join('|')})$`));
      expect(qualifiedNameOf(queue)).toBe(`${prefix}:${name}`);
      expect(queueOf(`${prefix}:${name}`)).toBe(queue);
    }),
    { numRuns: 2_000 },
  );
});

test('a name whose escapes are too long is in base64url, until that is too long', () => {
  expect(queueNameOf(' '.repeat(50))).toHaveLength(200);
  for (const name of [' '.repeat(51), `mail-${'通知'.repeat(20)}`, 'ÿ?'.repeat(30), '--xQQ'])
    expect(qualifiedNameOf(queueNameOf(name))).toBe(`bull:${name}`);
  expect(() => queueNameOf(' '.repeat(148))).toThrow(expect.objectContaining({ code: 'INVALID_CONFIG' }));
});

test('every queue is shown by a name that leads back to it', async () => {
  const shown = [
    'emails',
    '{mail}',
    'shop:emails',
    'bull:emails.status',
    'bull:*',
    'a--FF',
    'a--41',
    '--x',
    'a--1B',
  ];
  expect(shown.map(parseQueueName).map(displayQueueName)).toEqual(shown);
  await fc.assert(
    fc.property(fc.string({ unit: 'binary', minLength: 1, maxLength: 30 }), (name) => {
      const queue = queueNameOf(name);
      expect(parseQueueName(displayQueueName(queue))).toBe(queue);
    }),
  );
});
