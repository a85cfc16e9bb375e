import { expect, test } from 'vitest';
import { type PiecesOptions, piecesOf } from '../../../src/cli/produce/input-pieces.ts';

async function pieces(bytes: Uint8Array, options: PiecesOptions = {}): Promise<string[]> {
  const stream = (async function* () {
    yield bytes;
  })();
  const found: string[] = [];
  for await (const some of piecesOf(options, 1000)(stream))
    found.push(...some.map((piece) => Buffer.from(piece).toString('latin1')));
  return found;
}

const text = Buffer.from('\ufeffa:1\r\nb:2\r\n');

test('lines lose their byte order mark, and must be UTF-8 unless an encoding is given', async () => {
  const utf16 = Buffer.from(text.toString(), 'utf16le');
  for (const options of [{}, { input: 'json' }, { delimiter: '\\n' }, { encoding: 'hex' }] as const) {
    expect(await pieces(text, options)).toEqual(['a:1', 'b:2']);
    expect(await pieces(utf16, options)).toEqual(['a:1', 'b:2']);
  }
  expect(await pieces(Buffer.concat([text, text]))).toEqual(['a:1', 'b:2', 'a:1', 'b:2']);
  const legacy = Buffer.from('tea\ncaf\xe9 \x80\n', 'latin1');
  await expect(pieces(legacy)).rejects.toThrow(
    /^line 2 is not UTF-8: caf\ufffd \ufffd \(.*--encoding windows-1252.*--encoding bytes/,
  );
  const named = await pieces(legacy, { encoding: 'windows-1252' });
  expect(named.map((piece) => Buffer.from(piece, 'latin1').toString())).toEqual(['tea', 'café €']);
  expect(await pieces(legacy, { encoding: 'bytes' })).toEqual(['tea', 'caf\xe9 \x80']);
});

test('binary values pass as they are with a delimiter, and as a whole', async () => {
  const binary = Buffer.of(0xff, 0xfe, 0x0a, 0x80, 0x00, 0x31, 0x00);
  expect(await pieces(binary, { delimiter: '\\0' })).toEqual(['\xff\xfe\n\x80', '1']);
  expect(await pieces(binary, { input: 'whole' })).toEqual([binary.toString('latin1')]);
  expect(await pieces(text, { input: 'whole' })).toEqual([text.toString('latin1')]);
  expect(await pieces(text, { delimiter: ':' })).toEqual(['a', '1\r\nb', '2\r\n']);
  expect(await pieces(text, { delimiter: ':', encoding: 'bytes' })).toEqual([
    '\xef\xbb\xbfa',
    '1\r\nb',
    '2\r\n',
  ]);
});

test('invalid delimiters are rejected', () => {
  expect(() => piecesOf({ delimiter: '' }, 1)).toThrow('--delimiter is empty');
  expect(() => piecesOf({ delimiter: ';', input: 'whole' }, 1)).toThrow('--input whole has none');
});
