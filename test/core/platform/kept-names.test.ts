import { transformSync } from 'esbuild';
import { expect, test } from 'vitest';
import { portableFingerprintOf } from '../../../src/core/platform/process/fingerprint.ts';

/** Compiles a query as tsx does, which wraps each named function in a helper. */
function fingerprintWith(rate: number) {
  const source = `const rate = ${rate}; const query = () => ({ on: (row) => row.cents * rate });`;
  const { code } = transformSync(source, { keepNames: true, minifyWhitespace: true });
  return portableFingerprintOf(new Function(`${code} return query;`)());
}

test('a function that tsx has compiled has a digest, which follows its variables', () => {
  expect(fingerprintWith(2)).toBe(fingerprintWith(2));
  expect(fingerprintWith(2)).not.toBe(fingerprintWith(3));
});
