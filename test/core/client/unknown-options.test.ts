/** Tests the suggestions for misspelt options and for options of other clients. */

import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { json, Odradek } from '../../../src/client/node.ts';

/** No server is needed, because the client connects only on its first request. */
const bootstrap = 'ws://127.0.0.1:7001';

beforeEach(() => {
  vi.spyOn(console, 'warn').mockImplementation(() => {});
});
afterEach(() => {
  vi.restoreAllMocks();
});
const warned = () => vi.mocked(console.warn).mock.calls.map(([line]) => String(line));

describe('an unknown option', () => {
  test.each([
    ['client', { clientID: 'a' }, 'clientId'],
    ['client', { ssl: true }, 'wss://'],
    ['producer', { linger: 5 }, 'lingerMs'],
    ['producer', { maxInFlightRequests: 1 }, 'requestsInFlightMax'],
    ['consumer', { groupId: 'g' }, 'group?'],
    ['consumer', { fromBeginning: true }, "autoOffsetReset: 'earliest'"],
    ['admin', { timeout: 5 }, 'timeoutMs'],
  ] as const)('of a %s is reported on the console with a suggestion: %o', async (what, options, right) => {
    const client = new Odradek({ bootstrap, ...(what === 'client' && options) });
    for (let twice = 0; twice < 2; twice++)
      if (what !== 'client') client[what as 'producer'](options as never);
    expect(warned()).toEqual([expect.stringContaining(`${what}: ${Object.keys(options)[0]} is unknown`)]);
    expect(warned()[0]).toContain(right);
    await client.close();
  });

  test('is reported to the logger if one is set', async () => {
    const logger = { debug: vi.fn(), info: vi.fn(), warn: vi.fn(), error: vi.fn(), child: () => logger };
    const client = new Odradek({ bootstrap, logger });
    client.producer({ lingerms: 5 } as never);
    expect(logger.warn).toHaveBeenCalledOnce();
    expect(warned()).toEqual([]);
    await client.close();
  });

  test('is not reported for known or undefined options', async () => {
    const client = new Odradek({ bootstrap, clientId: 'c', hedgeMs: 10, connectTimeoutMs: 10 });
    client.producer({ acks: 1, lingerMs: 0, compression: 'none' });
    client.producer({ nothing: undefined } as never);
    client.consumer({ group: 'g', from: 'latest', fetchWaitMs: 10, groupInstanceId: 'a' });
    client.admin({ timeoutMs: 5 });
    expect(warned()).toEqual([]);
    await client.close();
  });
});

describe('unusable arguments throw', () => {
  test('invalid deserializers, and a KafkaJS-style subscription', async () => {
    const client = new Odradek({ bootstrap });
    expect(() => client.consumer({ value: json } as never)).toThrow(/value must be a deserializer.*json\(\)/);
    const consumer = client.consumer({ group: 'g' });
    for (const topics of [{ topic: 'orders', fromBeginning: true }, [{ topic: 'orders' }], undefined])
      expect(() => consumer.subscribe(topics as never)).toThrow(/subscribe\('orders'\).*autoOffsetReset/);
    await client.close();
  });

  test.each([
    [{ brokers: ['127.0.0.1:9091'] }, /bootstrap: 'ws:.*brokers is unknown.*write bootstrap/],
    [{ bootstrp: bootstrap }, /bootstrp is unknown.*did you mean bootstrap/],
    [{}, /bootstrap: 'ws:/],
    [undefined, /bootstrap: 'ws:/],
  ])('a client without addresses: %o', (options, says) => {
    expect(() => new Odradek(options as never)).toThrow(
      expect.objectContaining({ code: 'INVALID_CONFIG', message: expect.stringMatching(says) }),
    );
  });

  test('a topic without a name, and a name instead of an array', async () => {
    const client = new Odradek({ bootstrap });
    const admin = client.admin();
    const kafkajs = { topic: 'orders', numPartitions: 3 };
    await expect(admin.createTopic(kafkajs as never)).rejects.toMatchObject({
      code: 'INVALID_CONFIG',
      message: expect.stringMatching(/topic is unknown.*write name.*numPartitions is unknown.*partitions/),
    });
    for (const call of [
      'createTopics',
      'deleteTopics',
      'describeTopics',
      'describeGroups',
      'deleteGroups',
      'deleteRecords',
    ] as const)
      await expect(admin[call]('orders' as never)).rejects.toMatchObject({ code: 'INVALID_CONFIG' });
    await client.close();
  });
});

test('methods of kafkajs say what to write instead', async () => {
  const client = new Odradek({ bootstrap });
  const call = (made: object, name: string) => () => (made as Record<string, () => void>)[name]?.();
  expect(call(client.producer(), 'connect')).toThrow(/remove the call/);
  expect(call(client.consumer(), 'stop')).toThrow(/close/);
  expect(call(client.admin(), 'disconnect')).toThrow(/remove the call/);
  await client.close();
});
