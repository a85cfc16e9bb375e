/** Alters group configs, and validates their cluster-wide defaults. */

import { KafkaError } from '../../protocol/errors/errors.ts';
import { FEATURE_LEVEL, requireLevel } from '../../protocol/feature-levels.ts';
import type { AlterConfigsRequest } from '../../protocol/messages/alter-configs.ts';
import type { IncrementalAlterConfigsRequest } from '../../protocol/messages/incremental-alter-configs.ts';
import {
  canonicalGroupConfig,
  DEAD_LETTER_TOPIC_CONFIG,
  GROUP_DEFAULTS,
  groupConfigProblem,
  groupConfigsConflict,
  isFairnessConfig,
  needsClusterDefaults,
  QUEUE_CONTROL_CONFIGS,
} from '../metadata/group-config.ts';
import { settingsOf } from '../metadata/group-settings.ts';
import { ALL_BROKERS } from '../metadata/sections/broker-configs.ts';
import type { ControllerConfig } from './config.ts';
import type { Draft } from './draft.ts';

type ConfigChange = IncrementalAlterConfigsRequest['resources'][number]['configs'][number];
type NewConfig = AlterConfigsRequest['resources'][number]['configs'][number];

/** Kafka's AlterConfigOp.OpType. */
const SET = 0;
const DELETE = 1;

/**
 * Sets or deletes individual configs of a group, which need not exist. Either all changes apply or none. `isCopy`
 * is true for the configs of another cluster, which has checked them against its own defaults.
 */
export function alterGroup(
  draft: Draft,
  groupId: string,
  changes: readonly ConfigChange[],
  config: ControllerConfig,
  { isCopy = false } = {},
): void {
  const overrides = new Map(draft.image.groupConfigs.get(groupId)?.overrides);
  const records = changes
    .map((change) => ({
      type: 'GroupConfig' as const,
      groupId,
      name: change.name,
      value: valueAfter(change),
    }))
    .filter(({ name, value }) => (overrides.get(name) ?? null) !== value);
  if (records.length === 0) return;
  if (records.some(({ name }) => name.startsWith('streams.')))
    requireLevel(draft.image, FEATURE_LEVEL.streamsStandbys, 'the configs of streams groups require');
  // An older node that forwards the request checks the permission for the untrimmed name.
  if (changes.some(({ name, value }) => name === DEAD_LETTER_TOPIC_CONFIG && value && value !== value.trim()))
    requireLevel(draft.image, FEATURE_LEVEL.clusterDefaults, 'spaces around a dead letter topic require');
  const recent = records.find(({ name, value }) => needsClusterDefaults(name, value));
  if (recent) requireLevel(draft.image, FEATURE_LEVEL.clusterDefaults, `${recent.name} requires`);
  const control = records.find(({ name }) => QUEUE_CONTROL_CONFIGS.includes(name));
  if (control) requireLevel(draft.image, FEATURE_LEVEL.jobLeases, `${control.name} requires`);
  const fairness = records.find(({ name }) => isFairnessConfig(name));
  if (fairness) requireLevel(draft.image, FEATURE_LEVEL.keyFairness, `${fairness.name} requires`);
  if (overrides.size === 0) checkNewGroup(draft, groupId, config);
  for (const { name, value } of records) {
    if (value === null) overrides.delete(name);
    else overrides.set(name, value);
  }
  const configs = records.map(({ name }) => name);
  const conflict = !isCopy && groupConfigsConflict(settingsOf(draft.image, groupId, overrides), configs);
  if (conflict) throw new KafkaError('INVALID_CONFIG', conflict);
  draft.pushAll(records);
  draft.pushAll(draft.image.rules.afterGroupConfigs(draft.image, groupId));
  draft.note({ groupId, configs }, 'Altered the configs of a group');
}

/** Sets the given configs of a group and deletes all of its other configs. */
export function replaceGroup(
  draft: Draft,
  groupId: string,
  configs: readonly NewConfig[],
  config: ControllerConfig,
  { isCopy = false } = {},
): void {
  const before = draft.image.groupConfigs.get(groupId)?.overrides;
  const removed = [...(before?.keys() ?? [])].filter((own) => !configs.some(({ name }) => name === own));
  const changes = [
    ...removed.sort().map((name) => ({ name, configOperation: DELETE, value: null })),
    ...configs.map((each) => ({ ...each, configOperation: SET })),
  ];
  alterGroup(draft, groupId, changes, config, { isCopy });
}

/** Validates the defaults for groups among changed cluster-wide broker configs. @throws KafkaError */
export function checkGroupDefaults({ image }: Draft, changes: readonly NewConfig[]): void {
  const changed = changes.filter(({ name }) => GROUP_DEFAULTS.has(name));
  const defaults = new Map(image.brokerConfigs.get(ALL_BROKERS));
  for (const { name, value } of changed) {
    requireLevel(image, FEATURE_LEVEL.clusterDefaults, `${name} requires`);
    if (value === null) defaults.delete(name);
    else defaults.set(name, value);
  }
  const names = changed.map(({ name }) => name);
  const conflict = groupConfigsConflict(defaults, names, 'group.');
  if (conflict) throw new KafkaError('INVALID_CONFIG', conflict);
}

function valueAfter({ name, configOperation, value }: ConfigChange): string | null {
  if (configOperation === DELETE) return null;
  if (configOperation !== SET)
    throw new KafkaError('INVALID_CONFIG', 'group configs are not lists: set (0) or delete (1) them');
  const problem = groupConfigProblem(name, value);
  if (problem) throw new KafkaError('INVALID_CONFIG', problem);
  return value && canonicalGroupConfig(name, value);
}

function checkNewGroup(
  { image }: Draft,
  groupId: string,
  { groupsMax, groupIdBytesMax }: ControllerConfig,
): void {
  requireLevel(image, FEATURE_LEVEL.shareGroups, 'group configs require');
  if (groupId === '' || groupId.length > groupIdBytesMax)
    throw new KafkaError(
      'INVALID_REQUEST',
      `the group id must have 1 to ${groupIdBytesMax} characters (limits.groupIdBytesMax)`,
    );
  if (image.groupConfigs.size >= groupsMax)
    throw new KafkaError(
      'POLICY_VIOLATION',
      `${groupsMax} groups may have configs: delete those of unused groups, or raise the limit (limits.groupsMax)`,
    );
}
