import { expect, test } from 'vitest';
import { CALLS, CLOSES } from './calls.ts';
import { EXEMPT, SURFACE, waitingMethods } from './waiting-methods.ts';

const unlimited = (surface: string) =>
  waitingMethods(surface).flatMap(({ name, hasLimits }) => (hasLimits ? [] : name));
const needsLimits = (name: string) => !Object.values(EXEMPT).some((names) => names.test(name));

test('every public method that waits accepts timeoutMs and signal', () => {
  expect(unlimited(SURFACE).filter(needsLimits), 'accept CallOptions, and pass them to bounded()').toEqual(
    [],
  );
});

test.each(['', '_?: Abortable', '_?: { readonly timeoutMs?: number; }'])(
  'a new method(%s) is reported',
  (parameters) => {
    const surface = `${SURFACE}type odradek Queue count call: (${parameters}): Promise<number>\n`;
    expect(unlimited(surface).filter(needsLimits)).toContain('Queue.count');
  },
);

test('every exemption is in use', () => {
  const names = unlimited(SURFACE);
  expect(Object.values(EXEMPT).filter((exempt) => !names.some((name) => exempt.test(name)))).toEqual([]);
});

test('the test with frozen nodes calls every method of its classes', () => {
  const called = [...Object.keys(CALLS), ...CLOSES.map((type) => `${type}.close`)];
  // live/tokens.test.ts has a cluster with tokens.
  called.push('OdradekClient.refreshToken', 'LiveClient.refreshToken');
  const types = new Set(called.map((name) => name.split('.')[0]));
  const missing = waitingMethods().filter(
    ({ name, hasLimits }) => hasLimits && types.has(name.split('.')[0]) && !called.includes(name),
  );
  expect(
    missing.map(({ name }) => name),
    'add them to calls.ts',
  ).toEqual([]);
});
