import pino from 'pino';
import * as v from 'valibot';
import { expect, test } from 'vitest';
import * as z from 'zod';
import {
  partialFingerprintOf,
  portableFingerprintOf,
} from '../../../src/core/platform/process/fingerprint.ts';

class Rounding {
  readonly #step = 1;
  apply(cents: number): number {
    return Math.round(cents / this.#step);
  }
}

function queryOf(rate: number, fees: Record<string, number>): (cents: number) => string {
  const logger = pino({ level: 'silent', base: { instance: Math.random() } });
  const rounding = new Rounding();
  const formats: Record<string, Intl.NumberFormat> = {};
  const seen = new Set<number>();
  let calls = 0;
  const checked = (cents: number) => v.parse(v.number(), z.object({ cents: z.int() }).parse({ cents }).cents);
  function printed(cents: number, locale: string): string {
    formats[locale] ??= new Intl.NumberFormat(locale);
    seen.add(cents);
    logger.info({ calls: ++calls });
    return formats[locale].format(rounding.apply(cents) + fees[locale]);
  }
  return (cents) => printed(rate * checked(cents), 'en');
}

test('a partial digest follows constants, but not caches, counters or loggers', () => {
  const query = queryOf(1, { en: 5 });
  expect(() => portableFingerprintOf(query)).toThrow('a function uses');
  const digest = partialFingerprintOf(query);
  expect(query(1)).toBe('6');
  expect([query, queryOf(1, { en: 5 })].map(partialFingerprintOf)).toEqual([digest, digest]);
  expect(partialFingerprintOf(queryOf(2, { en: 5 }))).not.toBe(digest);
  expect(partialFingerprintOf(queryOf(1, { en: 6 }))).not.toBe(digest);
});
