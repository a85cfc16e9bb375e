import { beforeEach, expect, test } from 'vitest';
import { LogLevels } from '../../../../src/core/platform/logging/log-levels.ts';
import { errorDefinition } from '../../../../src/core/protocol/errors/errors.ts';
import { DescribeConfigs } from '../../../../src/core/protocol/messages/describe-configs.ts';
import { IncrementalAlterConfigs } from '../../../../src/core/protocol/messages/incremental-alter-configs.ts';
import { recordingLogger } from '../../transport/support/recording-logger.ts';
import { startForEndUsers, tokenOf } from '../support/end-users.ts';
import { ask, resetWorld, world } from './support/fake-broker.ts';

beforeEach(resetWorld);

type Operation = readonly [name: string, configOperation: number, value: string | null];

const loggers = (operations: readonly Operation[], resourceName = '1') => ({
  resourceType: 8,
  resourceName,
  configs: operations.map(([name, configOperation, value]) => ({ name, configOperation, value })),
});

async function alter(resources: ReturnType<typeof loggers>[], validateOnly = false) {
  const { responses } = await ask(IncrementalAlterConfigs, { resources, validateOnly });
  return responses.map(({ errorCode }) => errorDefinition(errorCode).name);
}

test('a change reaches existing children, and a component follows the root until it has a level', () => {
  const { logger, lines } = recordingLogger();
  const levels = new LogLevels(logger, 'OFF');
  const child = levels.logger('storage').child({ partition: 1 });
  const written = () => {
    lines.length = 0;
    for (const level of ['debug', 'info', 'warn', 'error'] as const) child[level]({}, level);
    return lines.map(({ message }) => message).join(' ');
  };
  expect(written()).toBe('');
  levels.set('root', 'FATAL');
  expect(lines).toEqual([
    {
      level: 'warn',
      fields: { logger: 'root', logLevel: 'FATAL', before: 'OFF' },
      message: 'Changed a log level',
    },
  ]);
  expect(written()).toBe('error');
  levels.set('storage', 'DEBUG');
  levels.set('root', 'WARN');
  expect(written()).toBe('debug info warn error');
  levels.set('storage', undefined);
  expect(written()).toBe('warn error');
});

test.each<[string, Operation]>([
  ['INVALID_CONFIG', ['kafka.server', 0, 'INFO']],
  ['INVALID_CONFIG', ['constructor', 1, null]],
  ['INVALID_CONFIG', ['root', 0, 'debug']],
  ['INVALID_REQUEST', ['root', 0, null]],
  ['INVALID_REQUEST', ['root', 1, null]],
  ['INVALID_REQUEST', ['root', 2, 'INFO']],
  ['INVALID_REQUEST', ['storage', 1, null]],
])('%s for %j, and no level changes', async (code, operation) => {
  expect(await alter([loggers([['storage', 0, 'DEBUG'], operation])])).toEqual([code]);
  expect(world.context.logLevels.levelOf('storage')).toBe('INFO');
});

test('loggers are altered on the node that they name, without the controller', async () => {
  const debug: Operation[] = [['root', 0, 'DEBUG']];
  expect(await alter([loggers(debug, '2'), loggers(debug, '')])).toEqual([
    'INVALID_REQUEST',
    'INVALID_REQUEST',
  ]);
  expect(await alter([loggers(debug)], true)).toEqual(['NONE']);
  expect(world.context.logLevels.levelOf('root')).toBe('INFO');
  expect(await alter([loggers(debug)])).toEqual(['NONE']);
  expect(world.calls).toEqual([]);
  const resources = ['1', '2'].map((resourceName) => ({
    resourceType: 8,
    resourceName,
    configurationKeys: ['quorum'],
  }));
  const { results } = await ask(DescribeConfigs, {
    resources,
    includeSynonyms: true,
    includeDocumentation: false,
  });
  expect(results).toMatchObject([
    { errorCode: 0, configs: [{ name: 'quorum', value: 'DEBUG', configSource: 6 }] },
    { errorCode: 42, configs: [] },
  ]);
});

test('the controller gets the other resources of a request', async () => {
  const topic = { ...loggers([['retention.ms', 0, '5']], 't'), resourceType: 2 };
  world.onController = async (_, request) => {
    expect(request).toMatchObject({ resources: [topic] });
    return {
      throttleTimeMs: 0,
      responses: [{ errorCode: 40, errorMessage: null, resourceType: 2, resourceName: 't' }],
    };
  };
  expect(await alter([loggers([['root', 0, 'WARN']]), topic])).toEqual(['INVALID_CONFIG', 'NONE']);
});

test('the admin client reaches each node, and needs the permissions for configs on the cluster', async () => {
  const { cluster, admin, logged } = await startForEndUsers({}, 3);
  const levelOn = async (brokerLogger: number) =>
    (await admin.describeConfigs({ brokerLogger })).find(({ name }) => name === 'queues')?.value;
  await admin.alterConfigs({ brokerLogger: 2 }, { queues: 'ERROR' });
  await admin.alterConfigs({ brokerLogger: 3 }, { root: 'WARN' });
  expect(await Promise.all([1, 2, 3].map(levelOn))).toEqual(['DEBUG', 'ERROR', 'WARN']);
  const ada = cluster.client({ sasl: { token: () => tokenOf('ada') } }).admin();
  const denied = { code: 'CLUSTER_AUTHORIZATION_FAILED' };
  await expect(ada.describeConfigs({ brokerLogger: 1 })).rejects.toMatchObject(denied);
  await expect(ada.alterConfigs({ brokerLogger: 1 }, { root: 'ERROR' })).rejects.toMatchObject(denied);
  expect(logged('Changed a log level')).toHaveLength(2);
});
