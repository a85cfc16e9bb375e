import { appendFileSync, closeSync, mkdtempSync, openSync, readSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { beforeEach, expect, test } from 'vitest';
import { InputFile } from '../../../src/cli/produce/input-file.ts';

let name = '';
let fd = 0;

beforeEach(() => {
  const dir = mkdtempSync(join(tmpdir(), 'odradek-input-'));
  name = join(dir, 'lines.txt');
  writeFileSync(name, 'title\na\nb\n');
  fd = openSync(name, 'r');
  return () => {
    closeSync(fd);
    rmSync(dir, { recursive: true });
  };
});

async function text(stream: AsyncIterable<Uint8Array>): Promise<string> {
  const chunks: Uint8Array[] = [];
  for await (const chunk of stream) chunks.push(chunk);
  return Buffer.concat(chunks).toString();
}

test('a file is read twice from its initial position, over the same range', async () => {
  readSync(fd, Buffer.alloc(6));
  const file = new InputFile(fd, new AbortController().signal);
  expect(await text(file.read())).toBe('a\nb\n');
  appendFileSync(name, 'c\n');
  expect(await text(file.readAgain())).toBe('a\nb\n');
});

test('a file that grows during the first read gives the same bytes in the second', async () => {
  const file = new InputFile(fd, new AbortController().signal);
  let seen = '';
  for await (const chunk of file.read()) {
    seen += Buffer.from(chunk).toString();
    if (seen.length < 20) appendFileSync(name, 'more\n');
  }
  expect(await text(file.readAgain())).toBe(seen);
});

test('an empty file is empty in both reads', async () => {
  readSync(fd, Buffer.alloc(100));
  const file = new InputFile(fd, new AbortController().signal);
  expect(await text(file.read())).toBe('');
  expect(await text(file.readAgain())).toBe('');
});
