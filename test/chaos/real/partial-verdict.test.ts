import { expect, test } from 'vitest';
import { violationsOf } from '../../../chaos/real/partial/verdict.ts';

const passes = (fault: string, kind: string, waitMs: number, unfinished: string[] = []) =>
  violationsOf(fault, { longestMs: { [kind]: waitMs }, unfinished }).length === 0;

test('every operation must finish, within 10 seconds', () => {
  expect(passes('slow-dns', 'write', 10_000)).toBe(true);
  expect(passes('slow-dns', 'write', 10_001)).toBe(false);
  expect(passes('slow-dns', 'write', 1, ['write'])).toBe(false);
});

test('only the client with a long address TTL may miss swapped addresses', () => {
  expect(passes('swapped-addresses', 'librdkafka-long-ttl', 34_000, ['librdkafka-long-ttl'])).toBe(true);
  expect(passes('swapped-addresses', 'librdkafka', 10_001)).toBe(false);
  expect(passes('no-dns', 'librdkafka-long-ttl', 10_001)).toBe(false);
});

test('without name servers, only librdkafka with its default address TTL may be late, and it must finish', () => {
  expect(passes('no-dns', 'librdkafka', 20_100)).toBe(true);
  expect(passes('no-dns', 'librdkafka', 34_000, ['librdkafka'])).toBe(false);
  expect(passes('slow-dns', 'librdkafka', 10_001)).toBe(false);
  for (const kind of ['write', 'commit', 'job', 'push', 'kafkajs', 'librdkafka-long-ttl'])
    expect(passes('no-dns', kind, 10_001)).toBe(false);
});
