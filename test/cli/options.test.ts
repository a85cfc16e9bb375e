import { homedir } from 'node:os';
import { join } from 'node:path';
import { afterEach, expect, test, vi } from 'vitest';
import { expandHome, integer, keyValues, throttleRate } from '../../src/cli/options.ts';

afterEach(() => vi.unstubAllEnvs());

test('integers are plain digits within their range', () => {
  const port = integer('--port', 1, 10);
  expect([port(undefined), port('1'), port('10')]).toEqual([undefined, 1, 10]);
  for (const wrong of ['0', '11', '', ' 1', '1e1', '0x1', '1.0', '-1', '99999999999999999999', ['1', '2']]) {
    expect(() => port(wrong), String(wrong)).toThrow(/--port/);
  }
});

test('key=value pairs', () => {
  expect(keyValues(['a=1', 'b=', 'c=x=y'], '--config')).toEqual({ a: '1', b: '', c: 'x=y' });
  for (const wrong of ['a', '=1', ''])
    expect(() => keyValues([wrong], '--config'), wrong).toThrow(/key=value/);
  expect(() => keyValues(['a=1', 'a=2'], '--config')).toThrow('sets a twice');
});

test('~ expands to the home directory only at the start of a path', () => {
  expect(expandHome('~/node.yaml')).toBe(join(homedir(), 'node.yaml'));
  expect(expandHome('~')).toBe(homedir());
  for (const path of ['~other/x', './~/x', 'x~', '']) expect(expandHome(path)).toBe(path);
});

test('ODRADEK_BOOTSTRAP is the default for --bootstrap', async () => {
  vi.stubEnv('ODRADEK_BOOTSTRAP', 'ws://a:1,ws://b:2');
  vi.resetModules();
  const { parse } = await import('./support/parse.ts');
  expect(await parse('odradek', ['topics', 'list'])).toMatchObject({ bootstrap: 'ws://a:1,ws://b:2' });
  const args = ['topics', 'list', '--bootstrap', 'ws://c:3'];
  expect(await parse('odradek', args)).toMatchObject({ bootstrap: 'ws://c:3' });
});

test('--throttle accepts a fraction, but neither zero nor another notation', () => {
  expect(['50', '0.5', '.25'].map((text) => throttleRate(text))).toEqual([50, 0.5, 0.25]);
  for (const text of ['0', '0.001', '0,5', '1e3', '-1', '5M'])
    expect(() => throttleRate(text)).toThrow('MiB/s');
});
