/** Alters dynamic broker configs. */

import { KafkaError } from '../../protocol/errors.ts';
import { FEATURE_LEVEL, requireLevel } from '../../protocol/feature-levels.ts';
import type { AlterConfigsRequest } from '../../protocol/messages/alter-configs.ts';
import type { IncrementalAlterConfigsRequest } from '../../protocol/messages/incremental-alter-configs.ts';
import { ALL_BROKERS, brokerConfigProblem, canonicalBrokerConfig } from '../metadata/broker-configs.ts';
import type { Draft } from './draft.ts';
import { checkGroupDefaults } from './group-configs.ts';

type ConfigChange = IncrementalAlterConfigsRequest['resources'][number]['configs'][number];
type NewConfig = AlterConfigsRequest['resources'][number]['configs'][number];

/** Kafka's AlterConfigOp.OpType. */
const SET = 0;
const DELETE = 1;

/**
 * Sets or deletes individual dynamic configs of a broker. Deleting a config that is not set, or naming a
 * broker that is not registered, is not an error, because Kafka's admin tools send such requests.
 */
export function alterBroker(draft: Draft, brokerName: string, changes: readonly ConfigChange[]): void {
  const brokerId = idOf(brokerName);
  const before = draft.image.brokerConfigs.get(brokerId);
  const records = changes.map(({ name, configOperation, value }) => {
    if (configOperation !== SET && configOperation !== DELETE)
      throw new KafkaError(
        'INVALID_REQUEST',
        `the broker config ${name} is not a list: set (0) or delete (1) it`,
      );
    const after = configOperation === SET ? canonicalBrokerConfig(name, value ?? '') : null;
    const problem = brokerConfigProblem(brokerId, name, after);
    if (problem) throw new KafkaError('INVALID_CONFIG', problem);
    // An older node would ignore the default, so its metadata would differ from that of the others.
    const isTiering = after !== null && name.startsWith('log.local.retention.');
    if (isTiering) requireLevel(draft.image, FEATURE_LEVEL.tieredStorage, `${name} requires`);
    return { type: 'BrokerConfig' as const, brokerId, name, value: after };
  });
  const changed = records.filter(({ name, value }) => (before?.get(name) ?? null) !== value);
  if (changed.length === 0) return;
  if (brokerId === ALL_BROKERS) checkGroupDefaults(draft, changed);
  draft.pushAll(changed);
  const configs = changed.map(({ name }) => name);
  if (brokerId === ALL_BROKERS) draft.note({ configs }, 'Altered the configs of all brokers');
  else draft.note({ brokerId, configs }, 'Altered the configs of a broker');
}

/** Sets the given dynamic configs of a broker and deletes all of its other dynamic configs. */
export function replaceBroker(draft: Draft, brokerName: string, configs: readonly NewConfig[]): void {
  const before = draft.image.brokerConfigs.get(idOf(brokerName));
  const removed = [...(before?.keys() ?? [])].filter((own) => !configs.some(({ name }) => name === own));
  alterBroker(draft, brokerName, [
    ...removed.sort().map((name) => ({ name, configOperation: DELETE, value: null })),
    ...configs.map((config) => ({ ...config, configOperation: SET })),
  ]);
}

/** Parses a resource name into a broker id. An empty name selects the cluster-wide default. */
function idOf(brokerName: string): number {
  if (brokerName === '') return ALL_BROKERS;
  if (/^\d{1,9}$/.test(brokerName)) return Number(brokerName);
  throw new KafkaError(
    'INVALID_REQUEST',
    `the broker name must be a broker id, or empty for all brokers, not ${JSON.stringify(brokerName)}`,
  );
}
