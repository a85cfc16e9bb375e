import {
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { loadProgram } from '../../src/cli/compiled.ts';

let dir: string;
let file: string;
beforeEach(() => {
  dir = mkdtempSync(join(tmpdir(), 'odradek-compiled-'));
  file = join(dir, 'program.cjs');
});
afterEach(() => rmSync(dir, { recursive: true, force: true }));

const write = (answer: string) =>
  writeFileSync(
    file,
    `(function (exports, require, module, __filename, __dirname) { exports.answer = () => '${answer}'; })`,
  );
const load = (use = 'program.cjs') => loadProgram<{ answer(): string }>('program', use, dir);
const compiled = () => readFileSync(`${file}.compiled`);

describe('the code cache', () => {
  it('is written once and reused by later processes', () => {
    write('one');
    const first = load();
    expect(first.exports.answer()).toBe('one');
    expect(existsSync(`${file}.compiled`)).toBe(false);
    first.keepCompiled();
    const kept = compiled();
    const second = load();
    expect(second.exports.answer()).toBe('one');
    second.keepCompiled();
    expect(compiled().equals(kept)).toBe(true);
  });

  it('is separate for each use of a bundle', () => {
    write('one');
    load('commands').keepCompiled();
    load('node').keepCompiled();
    expect(readdirSync(dir).sort()).toEqual(['commands.compiled', 'node.compiled', 'program.cjs']);
  });

  it('is not used for a changed program, even one of the same length', () => {
    write('one');
    load().keepCompiled();
    const kept = compiled();
    rmSync(file);
    write('two');
    const next = load();
    expect(next.exports.answer()).toBe('two');
    next.keepCompiled();
    expect(compiled().equals(kept)).toBe(false);
  });

  it('is rebuilt if it is corrupt or truncated', () => {
    write('one');
    load().keepCompiled();
    const kept = compiled();
    const damaged = Buffer.from(kept);
    damaged[kept.length >> 1] ^= 1;
    for (const bytes of [damaged, kept.subarray(0, 100), Buffer.alloc(0)]) {
      writeFileSync(`${file}.compiled`, bytes);
      const program = load();
      expect(program.exports.answer()).toBe('one');
      program.keepCompiled();
      expect(compiled().equals(bytes)).toBe(false);
      expect(load().exports.answer()).toBe('one');
    }
  });

  it('leaves no temporary file after a failed write', async () => {
    write('one');
    // Renaming a file over a directory fails.
    mkdirSync(join(`${file}.compiled`, 'in the way'), { recursive: true });
    load().keepCompiled();
    await expect.poll(() => readdirSync(dir).sort()).toEqual(['program.cjs', 'program.cjs.compiled']);
  });

  it('is optional if it cannot be written', () => {
    write('one');
    const program = load();
    rmSync(dir, { recursive: true });
    program.keepCompiled();
    expect(program.exports.answer()).toBe('one');
  });
});
