/** Turns a step of an operation into metadata records, with the checks that apply to a client's requests. */

import { KafkaError } from '../../../protocol/errors/errors.ts';
import type { Change, Reassignment, Step } from '../../../protocol/scaling/machine.ts';
import { CORDONED } from '../../metadata/broker-configs.ts';
import { checkNotFrozen } from '../../metadata/frozen-changes.ts';
import { type MetadataImage, replicationFactorOf } from '../../metadata/image.ts';
import type { RecordOf } from '../../metadata/records.ts';
import { MIN_INSYNC_REPLICAS } from '../../metadata/topic-config.ts';
import { alterBroker } from '../brokers/broker-configs.ts';
import type { ControllerConfig } from '../config.ts';
import { Draft } from '../draft.ts';
import { reassign } from '../partitions/reassignments.ts';
import { attempt } from '../responses.ts';
import { alterConfigs } from '../topics/topic-configs.ts';
import { checkReplicationFactor } from '../topics/topic-policy.ts';

const TOPIC_RESOURCE = 2;

export interface ChangeContext {
  readonly config: ControllerConfig;
  unregister(image: MetadataImage, brokerId: number): Draft;
}

/** Changes of the voters are not records, and are left to the caller. @throws KafkaError if the step is rejected */
export function draftOf(image: MetadataImage, step: Step, context: ChangeContext): Draft {
  const draft = new Draft(image);
  for (const change of step.changes ?? []) addChange(draft, change, context);
  addReassignments(draft, step.reassignments ?? [], context.config);
  checkNotFrozen(image, draft.records, 'THROTTLING_QUOTA_EXCEEDED');
  return draft;
}

const setting = (name: string, value: string | number | null) => ({
  name,
  configOperation: Number(value === null),
  value: value === null ? null : `${value}`,
});

function addChange(draft: Draft, change: Change, { config, unregister }: ChangeContext): void {
  const include = ({ records, notes }: Draft) => {
    draft.pushAll(records);
    draft.notes.push(...notes);
  };
  if (change.type === 'cordon')
    alterBroker(
      draft,
      `${change.node}`,
      [setting(CORDONED, change.isCordoned ? '*' : null)],
      config.topicPolicy,
    );
  else if (change.type === 'defaults') {
    const settings = Object.entries(change.configs).map(([name, value]) => setting(name, value));
    alterBroker(draft, '', settings, config.topicPolicy);
  } else if (change.type === 'unregister') include(unregister(draft.image, change.node));
  else if (change.type === 'minIsr') {
    const configs = [setting(MIN_INSYNC_REPLICAS, change.value)];
    const resources = [{ resourceType: TOPIC_RESOURCE, resourceName: change.topic, configs }];
    const decision = alterConfigs(draft.image, { resources, validateOnly: false }, config);
    const problem = decision.reply(draft.image.index).responses.find(({ errorCode }) => errorCode !== 0);
    if (problem) throw new KafkaError('INVALID_CONFIG', problem.errorMessage ?? undefined);
    include(decision.draft);
  }
}

/** A change of a move in progress is rejected while it would leave too few replicas in sync. The others go ahead. */
function addReassignments(
  draft: Draft,
  wanted: readonly Reassignment[],
  { topicPolicy }: ControllerConfig,
): void {
  if (wanted.length === 0) return;
  const { image } = draft;
  const topics = new Map(image.sortedTopics().map((topic) => [topic.name, topic]));
  const records: RecordOf<'Partition'>[] = [];
  const problems = wanted.flatMap(({ topic: name, partition: index, replicas }) => {
    const { errorMessage } = attempt(() => {
      const topic = topics.get(name);
      const partition = topic?.partitions[index];
      if (!topic || !partition) return;
      if (replicas)
        checkReplicationFactor(topicPolicy, name, replicas.length, replicationFactorOf(partition));
      const record = reassign(image, topic, partition, replicas);
      if (record) records.push(record);
    });
    return errorMessage === null ? [] : `${name}-${index}: ${errorMessage}`;
  });
  if (problems.length === wanted.length) throw new KafkaError('INVALID_REPLICA_ASSIGNMENT', problems[0]);
  draft.pushAll(records);
}
