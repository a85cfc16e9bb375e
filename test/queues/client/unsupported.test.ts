import { expect, test } from 'vitest';
import { groupConfigProblem } from '../../../src/core/cluster/metadata/group-config.ts';
import { topicConfigProblem } from '../../../src/core/cluster/metadata/topic-config.ts';
import { KafkaError } from '../../../src/core/protocol/errors/errors.ts';
import { explainUnknownConfig } from '../../../src/queues/client/unsupported.ts';

const explained = (error: unknown) => explainUnknownConfig(15, 'pausing a queue requires', error);

test.each(['unknown group config "share.paused"; did you mean share.order.by?', 'no such config'])(
  'a rejected config of a queue means that the node is too old: %s',
  (message) => {
    expect(explained(new KafkaError('INVALID_CONFIG', message))).toMatchObject({
      code: 'UNSUPPORTED_VERSION',
      message: expect.stringContaining('pausing a queue requires feature level 15'),
    });
  },
);

test('other errors are unchanged', () => {
  const error = new KafkaError('GROUP_AUTHORIZATION_FAILED', 'unknown principal');
  expect(explained(error)).toBe(error);
});

test('nodes still call a config "unknown", because released clients look for that word', () => {
  expect(topicConfigProblem('job.future', '1')).toMatch(/\bunknown\b/);
  expect(groupConfigProblem('share.future', '1')).toMatch(/\bunknown\b/);
});
