import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { indentedJson, readSchemaFile } from '../../src/cli/schema-file.ts';

const directory = mkdtempSync(join(tmpdir(), 'odradek-schema-file-'));
afterAll(() => rmSync(directory, { recursive: true }));

function read(content: string | Uint8Array, type: 'AVRO' | 'PROTOBUF' = 'AVRO'): string {
  writeFileSync(join(directory, 'schema'), content);
  return readSchemaFile(join(directory, 'schema'), type);
}

test('UTF-16, comments and CR line ends do not change a schema', () => {
  const text = '\ufeff/* licence\r\n*/\r// note\r{"type":"long", // why\r"doc":"é http://a/*b*/"}';
  for (const bytes of [text, Buffer.from(text, 'utf16le'), Buffer.from(text, 'utf16le').swap16()])
    expect(JSON.parse(read(bytes))).toEqual({ type: 'long', doc: 'é http://a/*b*/' });
  expect(read('// note\rmessage A {}\r', 'PROTOBUF')).toBe('// note\nmessage A {}\n');
});

test('invalid UTF-8 is rejected with its line', () => {
  expect(() => read(Buffer.from('{\n"doc":"caf\xe9"}', 'latin1'))).toThrow('schema: line 2 is not utf-8');
});

test('a printed schema keeps every digit', () => {
  expect(indentedJson('{"default":9223372036854775807}')).toBe('{\n  "default": 9223372036854775807\n}');
});
