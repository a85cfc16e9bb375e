import { expect, test } from 'vitest';
import { UsageError } from '../../src/cli/run.ts';
import { parse } from './support/parse.ts';

const rejected = async (bin: string, line: string): Promise<string> => {
  const error = await parse(bin, line.split(' ')).catch((reason: unknown) => reason);
  expect(error, line).toBeInstanceOf(UsageError);
  return (error as Error).message;
};

test('every command of odradek with its options', async () => {
  expect(await parse('odradek', 'start --config n.yaml --set port=1 --set rack=a'.split(' '))).toMatchObject({
    config: 'n.yaml',
    set: ['port=1', 'rack=a'],
  });
  expect(
    await parse(
      'odradek',
      'topics create --config a=1 --config b=2 t --partitions 6 --replication-factor 3'.split(' '),
    ),
  ).toMatchObject({ name: 't', config: ['a=1', 'b=2'], partitions: 6, replicationFactor: 3 });
  for (const line of [
    'topics list',
    'topics describe t',
    'topics delete t',
    'topics alter t --partitions 9',
    'quorum describe --watch',
  ]) {
    expect(await parse('odradek', line.split(' '))).toMatchObject({
      bootstrap: 'ws://127.0.0.1:7001',
      json: false,
    });
  }
  expect(
    await parse('odradek', 'quorum add-voter --id 4 --directory AAAAAAAAAAAAAAAAAAAAAA'.split(' ')),
  ).toMatchObject({ id: 4, directory: 'AAAAAAAAAAAAAAAAAAAAAA' });
  expect(await parse('odradek', 'quorum remove-voter --id 4'.split(' '))).toMatchObject({ id: 4 });
  expect(
    await parse('odradek', 'produce t --key-separator : --acks 1 --linger-ms 0 --batch-size 1000'.split(' ')),
  ).toMatchObject({ topic: 't', keySeparator: ':', acks: '1', lingerMs: 0, batchSize: 1000 });
  expect(
    await parse(
      'odradek',
      'consume t --group g --from 17 --partition 0 --max 5 --exit-at-end --format json'.split(' '),
    ),
  ).toMatchObject({ group: 'g', from: { offset: 17 }, partition: 0, maxRecords: 5, exitAtEnd: true });
  expect(await parse('odradek', 'groups list'.split(' '))).toBeDefined();
  expect(await parse('odradek', 'groups describe g --json'.split(' '))).toMatchObject({
    group: 'g',
    json: true,
  });
  expect(await parse('odradek', 'cluster describe --bootstrap ws://h:1'.split(' '))).toMatchObject({
    bootstrap: 'ws://h:1',
  });
});

test('the value of an option may begin with a dash', async () => {
  for (const dash of ['-', '--', '-x', '--json']) {
    const args = ['produce', 't', '--key-separator', dash, '--delimiter', dash, '--header-separator', dash];
    expect(await parse('odradek', [...args, '--acks', '1']), dash).toMatchObject({
      keySeparator: dash,
      delimiter: dash,
      headerSeparator: dash,
      acks: '1',
      json: false,
    });
  }
  expect(await rejected('odradek', 'produce t --key-separator')).toBe('--key-separator requires a value');
  expect(await rejected('odradek', 'produce t -H')).toBe('-H requires a value');
});

test('a node is configured by a file, by overrides, or by the environment alone', async () => {
  expect(await parse('odradek', ['start'])).toMatchObject({ set: [] });
  for (const command of ['show', 'check']) {
    expect(
      await parse('odradek', ['config', command, '--config', 'n.yaml', '--set', 'port=1']),
    ).toMatchObject({
      config: 'n.yaml',
      set: ['port=1'],
    });
  }
});

test('every command of cluster with its options', async () => {
  expect(await parse('cluster', ['up'])).toMatchObject({ dir: 'data/cluster' });
  expect(await parse('cluster', 'up --nodes 5 --base-port 9000 --dir d'.split(' '))).toMatchObject({
    nodes: 5,
    basePort: 9000,
    dir: 'd',
  });
  for (const command of ['kill', 'stop', 'start', 'logs']) {
    expect(await parse('cluster', [command, '2'])).toMatchObject({ node: 2 });
  }
  for (const command of ['down', 'status']) expect(await parse('cluster', [command, '--json'])).toBeDefined();
});

test('invalid arguments are rejected with the expected form', async () => {
  expect(await rejected('odradek', 'consume t --from beginning')).toContain(
    'earliest, latest, committed, an offset',
  );
  expect(await rejected('odradek', 'consume t --from -0')).toContain('earliest');
  expect(await rejected('odradek', 'consume t --to earliest')).toContain('latest, an offset');
  expect(await rejected('odradek', 'consume t --format %q')).toContain('%k key');
  expect(await rejected('odradek', 'consume t --from 1.5')).toContain('earliest');
  expect(await rejected('odradek', 'consume t --max 0')).toContain('1 or more');
  expect(await rejected('odradek', 'consume t --max many')).toContain('1 or more');
  expect(await rejected('odradek', 'consume t --format xml')).toContain('json');
  expect(await rejected('odradek', 'consume t --partition -1')).toContain('0 or more');
  expect(await rejected('odradek', 'consume t --group a --group b')).toContain('twice');
  expect(await rejected('odradek', 'produce t --acks 2')).toContain('all');
  expect(await rejected('odradek', 'topics create t --partitions 0')).toContain('1 to');
  expect(await rejected('odradek', 'topics create t --replication-factor x')).toContain('1 to');
  expect(await rejected('odradek', 'topics create')).toContain('name');
  expect(await rejected('odradek', 'topics')).toContain('create, list');
  expect(await rejected('odradek', 'topics rename a')).toBeTruthy();
  expect(await rejected('odradek', 'quorum add-voter --id 4 --directory data')).toContain('quorum describe');
  expect(await rejected('odradek', 'nonsense')).toBeTruthy();
  expect(await rejected('odradek', 'topics list --nonsense')).toContain('nonsense');
  expect(await rejected('odradek', 'start n.yaml')).toBeTruthy();
  expect(await rejected('odradek', 'config')).toContain('show or check');
  expect(await rejected('cluster', 'up --nodes 0')).toContain('1 to 100');
  expect(await rejected('cluster', 'up --base-port 70000')).toContain('1 to 63000');
  expect(await rejected('cluster', 'kill two')).toContain('1 to 100');
  expect(await rejected('cluster', 'kill')).toContain('node');
});
