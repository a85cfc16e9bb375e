/** Describes and alters the log levels of this node as the configs of a `BROKER_LOGGER` resource (KIP-412). */

import { truncated } from '../../platform/logging/bounded-logger.ts';
import {
  LOG_COMPONENTS,
  type LoggerName,
  type LogLevel,
  type LogLevels,
  ROOT_LOGGER,
} from '../../platform/logging/log-levels.ts';
import { KafkaError } from '../../protocol/errors/errors.ts';
import type { DescribeConfigsResponse } from '../../protocol/messages/describe-configs.ts';
import type { IncrementalAlterConfigsRequest } from '../../protocol/messages/incremental-alter-configs.ts';

type Entry = DescribeConfigsResponse['results'][number]['configs'][number];
type Operation = IncrementalAlterConfigsRequest['resources'][number]['configs'][number];

/** Kafka's ConfigSource.DYNAMIC_BROKER_LOGGER_CONFIG and ConfigType.STRING. */
const LOGGER_SOURCE = 6;
const STRING_TYPE = 2;
const SET = 0;
const DELETE = 1;

const LOGGERS: Readonly<Record<LoggerName, string>> = {
  [ROOT_LOGGER]: 'All other lines, and the components without a level of their own',
  ...LOG_COMPONENTS,
};
const NAMES = Object.keys(LOGGERS) as LoggerName[];
const LEVELS: readonly LogLevel[] = ['TRACE', 'DEBUG', 'INFO', 'WARN', 'ERROR', 'FATAL'];

const quoted = (text: string): string => JSON.stringify(truncated(text));

/** Returns an error message unless the resource name is this node's id. */
export const wrongNodeMessage = (nodeId: number, resourceName: string): string | undefined =>
  resourceName === String(nodeId)
    ? undefined
    : `this is broker ${nodeId}, not ${quoted(resourceName)}; send a request for loggers to the broker that it names`;

export const loggerEntries = (levels: LogLevels): Entry[] =>
  NAMES.map((name) => ({
    name,
    value: levels.levelOf(name),
    readOnly: false,
    configSource: LOGGER_SOURCE,
    isSensitive: false,
    synonyms: [],
    configType: STRING_TYPE,
    documentation: LOGGERS[name],
  }));

/** Validates all operations, and returns the new level of each logger. @throws KafkaError with Kafka's code */
export function levelChanges(operations: readonly Operation[]): Map<LoggerName, LogLevel | undefined> {
  const changes = new Map<LoggerName, LogLevel | undefined>();
  for (const { name: given, configOperation, value } of operations) {
    if (configOperation !== SET && configOperation !== DELETE)
      throw new KafkaError('INVALID_REQUEST', 'a log level can only be set or deleted');
    const name = NAMES.find((each) => each === given);
    if (name === undefined)
      throw new KafkaError(
        'INVALID_CONFIG',
        `the logger ${quoted(given)} does not exist; the loggers are ${NAMES.join(', ')}`,
      );
    if (changes.has(name)) throw new KafkaError('INVALID_REQUEST', `the logger ${name} is listed twice`);
    if (configOperation === DELETE && name === ROOT_LOGGER)
      throw new KafkaError(
        'INVALID_REQUEST',
        'the level of the root logger cannot be deleted; set it instead',
      );
    changes.set(name, configOperation === SET ? levelOf(name, value) : undefined);
  }
  return changes;
}

function levelOf(name: LoggerName, value: string | null): LogLevel {
  if (value === null) throw new KafkaError('INVALID_REQUEST', `the logger ${name} needs a level`);
  const level = LEVELS.find((each) => each === value);
  if (level) return level;
  throw new KafkaError(
    'INVALID_CONFIG',
    `the level of ${name} must be one of ${LEVELS.join(', ')}, not ${quoted(value)}`,
  );
}
