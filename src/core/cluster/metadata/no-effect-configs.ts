/**
 * Kafka topic configs that are accepted, stored and described but have no effect, so that tools and
 * applications that set them work unchanged. Each `doc` gives the reason.
 */

import { BOOLEANS, INT_MAX, LONG_MAX, type TopicConfigRow } from './topic-config-definition.ts';

const NO_THROTTLE = 'All reassignments are throttled at the rate set on the destination broker.';
const NO_COPY_LAG = 'Uploads to tiered storage are never delayed to save space in the object store.';
const FLUSH = 'The `flush` config controls when replicas sync to disk.';

const long = (
  min: number,
  fallback: bigint | number,
  doc: string,
  brokerConfig?: string,
): TopicConfigRow => ({
  type: 'long',
  default: String(fallback),
  min,
  max: LONG_MAX,
  doc,
  ...(brokerConfig && { brokerConfig }),
});

const throttled: TopicConfigRow = {
  type: 'list',
  default: '',
  item: /^(\*|\d+:\d+)$/,
  form: '`*` or PARTITION:BROKER',
  doc: NO_THROTTLE,
};

export const NO_EFFECT_CONFIGS: Readonly<Record<string, TopicConfigRow>> = {
  'compression.lz4.level': {
    type: 'int',
    default: '9',
    min: 1,
    max: 17,
    doc: 'The LZ4 codec has only one level.',
    brokerConfig: 'compression.lz4.level',
  },
  'remote.copy.lag.ms': long(-1, 0, NO_COPY_LAG, 'log.remote.copy.lag.ms'),
  'remote.copy.lag.bytes': long(-1, -1, NO_COPY_LAG, 'log.remote.copy.lag.bytes'),
  'leader.replication.throttled.replicas': throttled,
  'follower.replication.throttled.replicas': throttled,
  'flush.messages': long(1, LONG_MAX, FLUSH, 'log.flush.interval.messages'),
  'flush.ms': long(0, LONG_MAX, FLUSH, 'log.flush.interval.ms'),
  'file.delete.delay.ms': long(
    0,
    60_000,
    'The delay before files are deleted cannot be set per topic.',
    'log.segment.delete.delay.ms',
  ),
  preallocate: {
    type: 'boolean',
    default: 'false',
    values: BOOLEANS,
    doc: 'Files grow as they are written.',
    brokerConfig: 'log.preallocate',
  },
  'segment.index.bytes': {
    type: 'int',
    default: '10485760',
    min: 4,
    max: INT_MAX,
    doc: 'Index files have no size limit.',
    brokerConfig: 'log.index.size.max.bytes',
  },
  'segment.jitter.ms': long(
    0,
    0,
    'Segments are rolled after `segment.ms`, without jitter.',
    'log.roll.jitter.ms',
  ),
};
