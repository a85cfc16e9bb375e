import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { type TextEncoding, textOf, utf8Of } from '../../../src/core/platform/text/text-encoding.ts';

const utf16be = (text: string) => Buffer.from(text, 'utf16le').swap16();

async function* chunks(bytes: Uint8Array, cuts: readonly number[] = []): AsyncGenerator<Uint8Array> {
  const ends = [...new Set(cuts.map((cut) => cut % (bytes.length + 1)))].sort((a, b) => a - b);
  let from = 0;
  for (const end of [...ends, bytes.length]) {
    yield bytes.subarray(from, end);
    from = end;
  }
}

async function read(bytes: Uint8Array, encoding?: TextEncoding, cuts?: readonly number[]): Promise<string> {
  const parts: Uint8Array[] = [];
  for await (const part of utf8Of(chunks(bytes, cuts), encoding)) parts.push(part);
  return Buffer.concat(parts).toString();
}

test('a byte order mark selects the encoding, regardless of chunk boundaries', async () => {
  await fc.assert(
    fc.property(fc.string({ unit: 'binary' }), fc.array(fc.nat()), async (text, cuts) => {
      const marked = `\ufeff${text}`;
      for (const bytes of [Buffer.from(marked), Buffer.from(marked, 'utf16le'), utf16be(marked)]) {
        expect(await read(bytes, 'windows-1252', cuts)).toBe(text);
        expect(textOf(bytes)).toBe(text);
      }
    }),
    { numRuns: 20 },
  );
});

test('without a byte order mark, text is UTF-8, detected UTF-16 or the given encoding', async () => {
  expect(await read(Buffer.from('é\n'))).toBe('é\n');
  expect(await read(Buffer.from('ab\r\né\n', 'utf16le'))).toBe('ab\r\né\n');
  expect(await read(Buffer.from('a\0b\0\nc'))).toBe('a\0b\0\nc');
  expect(await read(utf16be('aé'), 'utf-16be')).toBe('aé');
  expect(await read(Buffer.of(0x80, 0x92, 0xe9, 0x9f), 'windows-1252')).toBe('€’éŸ');
  expect(await read(Buffer.of(0x80, 0xe9), 'latin1')).toBe('€é');
  expect(await read(Buffer.of(0xcf, 0xf0), 'windows-1251')).toBe('Пр');
  expect(await read(Buffer.of(0x93, 0xfa, 0x96, 0x7b), 'shift_jis', [1, 3])).toBe('日本');
  expect(await read(Buffer.of())).toBe('');
});

test('interactive input is not delayed by byte order mark detection', async () => {
  const stream = utf8Of(
    (async function* () {
      yield Buffer.from('a');
      throw new Error('asked for more');
    })(),
  );
  expect((await stream.next()).value).toEqual(Buffer.from('a'));
  expect(await read(Buffer.of(0xef))).toBe('\ufffd');
});

test('undecodable text is reported with its line number', async () => {
  expect(() => textOf(Buffer.from('a: 1\nb: caf\xe9\n', 'latin1'))).toThrow('line 2 is not utf-8');
  const broken = Buffer.concat([Buffer.from('\ufeffa\nb\nc', 'utf16le'), Buffer.of(0, 0xd8, 0x61, 0)]);
  await expect(read(broken, 'utf-8', [4, 8])).rejects.toThrow('line 3 is not utf-16le');
  await expect(read(broken.subarray(0, 5))).rejects.toThrow('line 1 is not utf-16le');
});
