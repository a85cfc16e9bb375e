import { expect, test } from 'vitest';
import { violatesTopicPolicy } from '../../../../src/core/cluster/controller/topics/topic-policy.ts';
import { AlterPartitionReassignments } from '../../../../src/core/protocol/messages/alter-partition-reassignments.ts';
import { Harness } from './support/harness.ts';

test('a topic from before the policy can be altered, but not further beyond a limit', async () => {
  const topicPolicy = {};
  const h = new Harness({ topicPolicy });
  await h.startAll(1, 2, 3, 4);
  await h.createPartition([1, 2], { 'retention.ms': '5000', 'min.insync.replicas': '2' });
  Object.assign(topicPolicy, { replicationFactorMin: 4, minInsyncReplicasMin: 3, retentionMsMax: 1000 });
  const alter = async (name: string, value: string | null) =>
    (await h.alterConfig('t', name, value)).responses[0]?.errorMessage;
  const reassign = async (...replicas: number[]) => {
    const topics = [{ name: 't', partitions: [{ partitionIndex: 0, replicas }] }];
    const request = { topics, timeoutMs: 1000, allowReplicationFactorChange: true };
    return (await h.call(AlterPartitionReassignments, request)).responses[0]?.partitions[0]?.errorMessage;
  };
  expect(await alter('segment.ms', '5')).toBeNull();
  expect(await alter('retention.ms', '4000')).toBeNull();
  expect(await alter('retention.ms', '4001')).toContain('topicPolicy.retentionMsMax=1000');
  expect(await alter('cleanup.policy', '')).toContain('topicPolicy.retentionMsMax');
  expect(await alter('min.insync.replicas', '1')).toContain('topicPolicy.minInsyncReplicasMin=3');
  expect(await alter('cleanup.policy', 'compact')).toBeNull();
  expect(await alter('cleanup.policy', null)).toContain('topicPolicy.retentionMsMax');
  expect(await reassign(1)).toContain('topicPolicy.replicationFactorMin=4');
  expect(await reassign(1, 3)).toBeNull();
});

test('exempt topics and the topics of the nodes have no limits', async () => {
  const h = new Harness({
    topicPolicy: { replicationFactorMin: 3, retentionMsMax: 1, exemptTopics: ['tmp.*'] },
  });
  await h.startAll(1);
  const errors = [];
  for (const name of ['tmp.a', '_schemas', '__event_cursors', 'a'])
    errors.push((await h.createTopic(name, { replicationFactor: 1 })).errorCode);
  expect(errors).toEqual([0, 0, 0, 44]);
});

test('a violation has the text by which the nodes of every release recognize it', async () => {
  const h = new Harness({ topicPolicy: { replicationFactorMin: 3 } });
  await h.startAll(1);
  const violation = await h.createTopic('a', { replicationFactor: 1 });
  expect(violation.errorMessage).toContain(' violates topicPolicy.');
  const quoting = await h.createTopic('a', { configs: [{ name: 'x violates topicPolicy.y', value: '1' }] });
  expect(quoting.errorMessage).toContain(' violates topicPolicy.');
  const restoring = { ...violation, errorMessage: 'the topic a is being restored' };
  expect([violation, quoting, restoring].map(violatesTopicPolicy)).toEqual([true, false, false]);
});
