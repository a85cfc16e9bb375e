import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { loadConfig } from '../../src/cli/node-config.ts';
import { UsageError } from '../../src/cli/run.ts';
import { runBin } from './support/bin.ts';

let file = '';

beforeEach(() => {
  const dir = mkdtempSync(join(tmpdir(), 'odradek-config-'));
  file = join(dir, 'node.yaml');
  writeFileSync(file, 'nodeId: 1\ndataDir: d\nvoters: [1@h:1]\n');
  return () => rmSync(dir, { recursive: true });
});

afterEach(() => vi.unstubAllEnvs());

test('the config file comes from --config, then from the environment, and is optional', async () => {
  const other = join(file, '../other.yaml');
  writeFileSync(other, 'nodeId: 2\ndataDir: d\nvoters: [1@h:1]\n');
  vi.stubEnv('ODRADEK_CONFIG', other);
  expect((await loadConfig({ config: file, set: [] })).config.nodeId).toBe(1);
  expect((await loadConfig({ config: undefined, set: [] })).config.nodeId).toBe(2);
  vi.stubEnv('ODRADEK_CONFIG', '');
  const set = ['nodeId=3', 'dataDir=d', 'voters=1@h:1'];
  expect((await loadConfig({ config: undefined, set })).config.nodeId).toBe(3);
});

test('the config file may use common text encodings and a path with ~', async () => {
  const text = '\ufeff\r\nnodeId: 4\r\ndataDir: é\r\nvoters: [1@h:1]\r\n\r\n';
  for (const encoding of ['utf8', 'utf16le'] as const) {
    writeFileSync(file, text, encoding);
    expect((await loadConfig({ config: file, set: [] })).config).toMatchObject({ nodeId: 4, dataDir: 'é' });
  }
  vi.stubEnv('HOME', join(file, '..'));
  expect((await loadConfig({ config: '~/node.yaml', set: [] })).config.nodeId).toBe(4);
  writeFileSync(file, text.slice(1), 'latin1');
  await expect(loadConfig({ config: file, set: [] })).rejects.toThrow(
    `${file}: line 3 is not utf-8; save the file as UTF-8`,
  );
});

test('one error is a single line, several are a list, and a missing file is an error', async () => {
  const rejected = async (...set: string[]) => {
    const error = await loadConfig({ config: file, set }).catch((reason: unknown) => reason);
    expect(error).toBeInstanceOf(UsageError);
    return (error as UsageError).message;
  };
  expect(await rejected('prot=1')).toBe('--set prot=1: prot is an unknown key; did you mean port?');
  expect((await rejected('prot=1', 'logLevel=inof')).split('\n')).toEqual([
    '2 errors in the configuration:',
    '  --set prot=1: prot is an unknown key; did you mean port?',
    expect.stringContaining('did you mean info?'),
  ]);
  file = `${file}.not`;
  expect(await rejected()).toContain('cannot read the config file');
});

test('config show prints each value with its source; config check exits with 0 or 2', async () => {
  const shown = await runBin('odradek', ['config', 'show', '--json', '--config', file, '--set', 'port=9']);
  const rows = JSON.parse(shown.stdout) as { name: string; value: string | null; source: string }[];
  expect(rows).toContainEqual({ name: 'nodeId', value: '1', source: `${file}:1` });
  expect(rows).toContainEqual({ name: 'port', value: '9', source: '--set port=9' });
  expect(rows).toContainEqual({ name: 'logLevel', value: 'info', source: 'default' });
  expect(rows).toContainEqual({ name: 'rack', value: null, source: 'default' });
  expect(await runBin('odradek', ['config', 'check', '--config', file])).toMatchObject({
    status: 0,
    stdout: 'The configuration of node 1 is valid.\n',
  });
  const wrong = await runBin('odradek', ['config', 'check', '--config', file, '--set', 'prot=1']);
  expect(wrong).toMatchObject({ status: 2, stdout: '' });
  expect(wrong.stderr).toContain('did you mean port?');
});

test('config check names the listeners that accept credentials without TLS', async () => {
  const settings = [
    'nodeId=1',
    'dataDir=data',
    'voters=1@127.0.0.1:7001',
    'kafka.port=9091',
    'kafka.host=192.0.2.1',
  ];
  const args = [...settings, 'kafka.allowPlaintextCredentials=true'].flatMap((each) => ['--set', each]);
  expect(await runBin('odradek', ['config', 'check', ...args])).toMatchObject({
    status: 0,
    stdout: expect.stringMatching(
      /is valid\.\nWarning: the listener kafka accepts .*allowPlaintextCredentials\)\.\n$/,
    ),
  });
});
