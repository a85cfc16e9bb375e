import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import fc from 'fast-check';
import { afterAll, expect, test } from 'vitest';
import { sse42Crc32c } from '../../../src/platform/crypto/sse42-crc32c.ts';
import { crc32cJs } from '../../../src/protocol/crc32c.ts';

const dir = mkdtempSync(join(tmpdir(), 'odradek-cpu-'));
afterAll(() => rmSync(dir, { recursive: true, force: true }));

const canRun =
  process.platform === 'linux' &&
  readFileSync('/proc/self/maps', 'latin1').includes('/ld-linux-x86-64') &&
  readFileSync('/proc/cpuinfo', 'latin1').includes('sse4_2');

test.each([
  ["QEMU's default processor", 'flags\t\t: fpu mmx sse sse2 pni cx16 hypervisor\n'],
  ['a Core 2', 'flags\t\t: fpu sse sse2 ssse3 sse4_1 xsave\nbugs\t\t: sse4_2 \n'],
  ['an ARM processor', 'Features\t: fp asimd crc32\n'],
])('it is not loaded on %s', (_, cpuInfo) => {
  writeFileSync(join(dir, 'cpuinfo'), `processor\t: 0\n${cpuInfo}`);
  expect(sse42Crc32c(join(dir, 'cpuinfo'))).toBeUndefined();
});

test('it is not loaded without /proc/cpuinfo', () => {
  expect(sse42Crc32c(join(dir, 'missing'))).toBeUndefined();
});

test.runIf(canRun)('it matches the JavaScript checksum on any range (needs glibc and SSE 4.2)', () => {
  const crc32c = sse42Crc32c();
  const bytes = Uint8Array.from({ length: 70_000 }, (_, at) => Math.imul(at, 0x9e3779b1) >>> 24);
  const start = fc.nat(64);
  const end = fc.integer({ min: 64, max: bytes.length });
  const before = fc.integer({ min: 0, max: 2 ** 32 - 1 });
  fc.assert(
    fc.property(start, end, before, (start, end, before) => {
      expect(crc32c?.(bytes.subarray(start, end), before)).toBe(crc32cJs(bytes, start, end, before));
    }),
    { seed: 1 },
  );
});
