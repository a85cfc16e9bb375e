import { ALL_BROKERS, BROKER_CONFIGS } from '../../../cluster/metadata/broker-configs.ts';
import { erasingConfigOf, isDelayOrStatusTopic } from '../../../cluster/metadata/erasing-config.ts';
import { GROUP_CONFIGS } from '../../../cluster/metadata/group-config.ts';
import { valuesOfGroupConfig } from '../../../cluster/metadata/group-settings.ts';
import type { MetadataImage, TopicImage } from '../../../cluster/metadata/image.ts';
import { inOrder } from '../../../cluster/metadata/in-order.ts';
import { persistentMap } from '../../../cluster/metadata/persistent-map.ts';
import { resolveTopic } from '../../../cluster/metadata/resolve-topic.ts';
import { describedConfigsOf } from '../../../cluster/metadata/sections/topics.ts';
import { CONFIG_SOURCE, effectiveTopicConfigs } from '../../../cluster/metadata/topic-config.ts';
import { addressText } from '../../../platform/text/address.ts';
import { ZERO_UUID } from '../../../protocol/bytes/uuid.ts';
import { ERROR_CODE, type ErrorName, KafkaError } from '../../../protocol/errors/errors.ts';
import { FEATURE_LEVEL } from '../../../protocol/feature-levels.ts';
import {
  DescribeConfigs,
  type DescribeConfigsRequest,
  type DescribeConfigsResponse,
  OVERDUE_ERASURES,
} from '../../../protocol/messages/describe-configs.ts';
import { CLOCK_AGREED, CLOCK_SKEW, DIFFERING_SETTING } from '../../../protocol/messages/node-settings.ts';
import { loggerEntries, wrongNodeMessage } from '../broker-loggers.ts';
import type { BrokerContext, ShownConfig } from '../context.ts';
import type { RequestContext } from '../request-context.ts';
import { serves } from '../serves.ts';
import {
  BROKER_LOGGER_RESOURCE,
  BROKER_RESOURCE,
  CLIENT_METRICS_RESOURCE,
  GROUP_RESOURCE,
  TOPIC_RESOURCE,
} from './list-config-resources.ts';

/**
 * Error messages are truncated, because a quoted resource name can exceed the protocol's 32,767-byte string
 * limit.
 */
const MESSAGE_LENGTH_MAX = 2_000;

/** Every group id has configs, so the existing resources do not bound the size of a response. */
const GROUPS_MAX = 1_000;

/** The wire code of each config type, as in Kafka's ConfigType. */
const CONFIG_TYPE = { boolean: 1, enum: 2, string: 2, int: 3, long: 5, double: 6, list: 7 } as const;

const SHORTENED_CONFIGS = new Map<string, 'deleteRetentionMs' | 'minCompactionLagMs'>([
  ['delete.retention.ms', 'deleteRetentionMs'],
  ['min.compaction.lag.ms', 'minCompactionLagMs'],
]);

type Resource = DescribeConfigsRequest['resources'][number];
type Result = DescribeConfigsResponse['results'][number];
type Entry = Result['configs'][number];

/** Describes every config of topics, of groups and of this broker, each with the source of its value. */
export const describeConfigs = serves(DescribeConfigs, async (context, request, from) => {
  if (request.resources.filter(({ resourceType }) => resourceType === GROUP_RESOURCE).length > GROUPS_MAX)
    throw new KafkaError('INVALID_REQUEST', `one request may describe the configs of ${GROUPS_MAX} groups`);
  const describeAll = () => request.resources.map((resource) => describe(context, resource, request, from));
  const isMissing = ({ errorCode }: Result) => errorCode === ERROR_CODE.UNKNOWN_TOPIC_OR_PARTITION;
  let results = describeAll();
  // Admin clients take that error for final. The other resources are described even without a quorum.
  if (results.some(isMissing))
    results = await context.catchUp
      .confirm()
      .then(describeAll, ({ errorCode, message }: KafkaError) =>
        results.map((result) =>
          isMissing(result) ? { ...result, errorCode, errorMessage: message } : result,
        ),
      );
  return { throttleTimeMs: 0, results };
});

function describe(
  context: BrokerContext,
  resource: Resource,
  request: DescribeConfigsRequest,
  from: RequestContext,
): Result {
  const { resourceType, resourceName, configurationKeys } = resource;
  const keys = new Set(configurationKeys);
  const respond = (code: ErrorName, errorMessage: string | null, configs: Entry[] = []): Result => ({
    errorCode: ERROR_CODE[code],
    errorMessage: errorMessage?.slice(0, MESSAGE_LENGTH_MAX) ?? null,
    resourceType,
    resourceName,
    configs: configs
      .filter(({ name }) => keys.size === 0 || keys.has(name))
      .map((entry) => ({
        ...entry,
        synonyms: request.includeSynonyms ? entry.synonyms : [],
        documentation: request.includeDocumentation ? entry.documentation : null,
      })),
  });
  switch (resourceType) {
    case TOPIC_RESOURCE: {
      const topic = resolveTopic(context.image(), ZERO_UUID, resourceName);
      if (!topic)
        return respond('UNKNOWN_TOPIC_OR_PARTITION', `topic ${JSON.stringify(resourceName)} does not exist`);
      return respond('NONE', null, [
        ...withErasure(topicEntries(topic, context.image().topicDefaults, from), topic, context),
        ...deletionEntries(context, from),
      ]);
    }
    case BROKER_RESOURCE:
      // Each broker knows only its own configs. An empty name requests the cluster-wide defaults.
      if (resourceName === '') return respond('NONE', null, commonEntries(context.image()));
      if (resourceName !== String(context.nodeId))
        return respond(
          'INVALID_REQUEST',
          `this is broker ${context.nodeId}; send the request to broker ${resourceName}`,
        );
      return respond('NONE', null, [
        ...brokerEntries(context),
        ...listenerEntries(context),
        ...overdueEntries(context),
        ...differenceEntries(context),
        ...clockEntries(context),
      ]);
    case BROKER_LOGGER_RESOURCE: {
      const wrongNode = wrongNodeMessage(context.nodeId, resourceName);
      if (wrongNode) return respond('INVALID_REQUEST', wrongNode);
      return respond('NONE', null, loggerEntries(context.logLevels));
    }
    case GROUP_RESOURCE:
      if (resourceName === '') return respond('INVALID_REQUEST', 'the group id is empty');
      return respond('NONE', null, groupEntries(context.image(), resourceName));
    case CLIENT_METRICS_RESOURCE:
      // Kafka describes an unknown client metrics subscription as having no configs.
      return respond('NONE', null);
    default:
      return respond(
        'INVALID_REQUEST',
        `resource type ${resourceType} has no configs; use 2 (topic), 4 (broker), 8 (broker logger) or 32 (group)`,
      );
  }
}

function topicEntries(
  topic: TopicImage,
  defaults: MetadataImage['topicDefaults'],
  { caller }: RequestContext,
): Entry[] {
  // An older streams application would compact an output whose protective cleanup.policy is described as a default.
  const isOlderClient =
    caller.encoding === 'websocket' && (caller.catalogueVersion ?? 0) < FEATURE_LEVEL.impliedConfigs;
  const configs = isOlderClient
    ? effectiveTopicConfigs(topic.configs, defaults)
    : describedConfigsOf(topic, defaults);
  return configs.map(({ definition, value, source }) => {
    const { name, default: fallback, brokerConfig = name } = definition;
    const common = defaults.get(name);
    return {
      name,
      value,
      readOnly: false,
      configSource: source,
      isSensitive: false,
      // Synonyms list the config's value from each source, highest precedence first. As in Kafka, a default
      // is listed under the name of the broker config that sets it.
      synonyms: [
        ...(source === CONFIG_SOURCE.topic ? [{ name, value, source }] : []),
        ...(source === CONFIG_SOURCE.staticBroker ? [{ name: brokerConfig, value, source }] : []),
        ...(common === undefined
          ? []
          : [{ name: brokerConfig, value: common, source: CONFIG_SOURCE.dynamicDefault }]),
        { name: brokerConfig, value: fallback, source: CONFIG_SOURCE.default },
      ],
      configType: CONFIG_TYPE[definition.type],
      documentation: definition.doc,
    };
  });
}

/** Shows a default that the erasure deadline shortens: readers use it to detect that they may have missed tombstones. */
function withErasure(entries: Entry[], topic: TopicImage, { config, image }: BrokerContext): Entry[] {
  // A backup or mirror could not create a delay or status topic with the shorter values.
  if (!config.erasure || isDelayOrStatusTopic(topic.configs)) return entries;
  const effective = erasingConfigOf(topic, image(), config.erasure);
  return entries.map((entry) => {
    const field = SHORTENED_CONFIGS.get(entry.name);
    return field && effective[field] < topic.config[field]
      ? {
          ...entry,
          value: String(effective[field]),
          documentation: `${entry.documentation} The erasure deadline has lowered it from ${entry.value}.`,
        }
      : entry;
  });
}

/** Lists the reasons without the partitions, because the caller may not be allowed to see every topic. */
function overdueEntries({ config }: BrokerContext): Entry[] {
  const counts = new Map<string, number>();
  for (const { reason } of config.erasure?.overdue() ?? []) counts.set(reason, (counts.get(reason) ?? 0) + 1);
  if (counts.size === 0) return [];
  const value = Array.from(counts, ([reason, count]) => `${reason} (${count} affected)`)
    .join('\n')
    .slice(0, MESSAGE_LENGTH_MAX);
  return [findingEntry(OVERDUE_ERASURES, value)];
}

function differenceEntries({ config: { differences = [] } }: BrokerContext): Entry[] {
  return differences.map(({ setting, values }) =>
    findingEntry(DIFFERING_SETTING + setting, JSON.stringify(values)),
  );
}

function clockEntries({ clock: { agreement } }: BrokerContext): Entry[] {
  const { skewMs = 0, isAgreed = true } = agreement ?? {};
  return [
    ...(skewMs === 0 ? [] : [findingEntry(CLOCK_SKEW, String(Math.round(skewMs)))]),
    ...(isAgreed ? [] : [findingEntry(CLOCK_AGREED, 'false')]),
  ];
}

/** An entry that exists only while there is a problem to report. */
const findingEntry = (name: string, value: string): Entry =>
  staticEntry({ name, value, type: 'string', isDefault: false, documentation: null });

/** Shows Odradek's client that a topic cannot be deleted, so that it does not delete a queue halfway. */
function deletionEntries({ config }: BrokerContext, { caller }: RequestContext): Entry[] {
  if (config.allowTopicDeletion || caller.encoding === 'kafka') return [];
  // It may be another node that forbids it.
  return config.shown
    .filter(({ name }) => name === 'delete.topic.enable')
    .map((shown) => staticEntry({ ...shown, value: 'false', isDefault: false }));
}

/** Returns `listeners` and `advertised.listeners`. They omit WebSocket listeners, to which tools would try to connect. */
function listenerEntries({ config, image, nodeId }: BrokerContext): Entry[] {
  const advertised = (image().broker(nodeId)?.listeners ?? []).filter(({ name }) =>
    config.kafkaListeners.some((each) => each.name === name),
  );
  const bound = config.kafkaListeners.map((each) => ({
    ...each,
    port: each.port || (advertised.find(({ name }) => name === each.name)?.port ?? 0),
  }));
  return Object.entries({ listeners: bound, 'advertised.listeners': advertised }).map(([name, listeners]) =>
    staticEntry({
      name,
      value: listeners
        .map((each) => `${each.name.toUpperCase()}://${addressText(each.host, each.port)}`)
        .join(','),
      type: 'list',
      isDefault: false,
      documentation: null,
    }),
  );
}

function groupEntries(image: MetadataImage, groupId: string): Entry[] {
  return Array.from(GROUP_CONFIGS.values(), ({ name, brokerConfig = name, default: fallback, type, doc }) => {
    const set = [
      ...valuesOfGroupConfig(image, groupId, name),
      ...image.rules.groupConfigFallbacks(image, groupId, name),
    ];
    return {
      name,
      value: set[0]?.value ?? fallback,
      readOnly: false,
      configSource: set[0]?.source ?? CONFIG_SOURCE.default,
      isSensitive: false,
      synonyms: [...set, { name: brokerConfig, value: fallback, source: CONFIG_SOURCE.default }],
      configType: CONFIG_TYPE[type],
      documentation: doc,
    };
  });
}

/** Returns the cluster-wide defaults of dynamic broker configs. */
function commonEntries({ brokerConfigs }: MetadataImage): Entry[] {
  return inOrder(brokerConfigs.get(ALL_BROKERS) ?? persistentMap<string, string>()).map(([name, value]) =>
    dynamicEntry(name, [{ name, value, source: CONFIG_SOURCE.dynamicDefault }]),
  );
}

/** Returns this broker's configs. Each lists its values from all sources, starting with the effective one. */
function brokerEntries({ config, image, nodeId }: BrokerContext): Entry[] {
  const { brokerConfigs } = image();
  const [own, common] = [brokerConfigs.get(nodeId), brokerConfigs.get(ALL_BROKERS)];
  const written = new Map(config.shown.map((shown) => [shown.name, shown]));
  const dynamic = Array.from(BROKER_CONFIGS, ([name, { default: fallback }]) => {
    const { value = fallback, isDefault = true } = written.get(name) ?? {};
    const set: (Omit<Synonym, 'value'> & { readonly value: string | undefined })[] = [
      { name, value: own?.get(name), source: CONFIG_SOURCE.dynamicBroker },
      { name, value: common?.get(name), source: CONFIG_SOURCE.dynamicDefault },
      { name, value, source: isDefault ? CONFIG_SOURCE.default : CONFIG_SOURCE.staticBroker },
    ];
    return dynamicEntry(
      name,
      set.flatMap((each) => (each.value === undefined ? [] : [{ ...each, value: each.value }])),
    );
  });
  return [...config.shown.filter(({ name }) => !BROKER_CONFIGS.has(name)).map(staticEntry), ...dynamic];
}

interface Synonym {
  readonly name: string;
  readonly value: string;
  readonly source: number;
}

/** Describes a dynamic config, which can be altered while the broker runs. */
function dynamicEntry(name: string, synonyms: readonly Synonym[]): Entry {
  const { type = 'string', doc = null } = BROKER_CONFIGS.get(name) ?? {};
  return {
    name,
    value: synonyms[0]?.value ?? null,
    configSource: synonyms[0]?.source ?? CONFIG_SOURCE.default,
    readOnly: false,
    isSensitive: false,
    synonyms: [...synonyms],
    configType: CONFIG_TYPE[type],
    documentation: doc,
  };
}

function staticEntry({ name, value, isDefault, type, documentation }: ShownConfig): Entry {
  const source = isDefault ? CONFIG_SOURCE.default : CONFIG_SOURCE.staticBroker;
  return {
    name,
    value,
    readOnly: true,
    configSource: source,
    isSensitive: false,
    synonyms: [{ name, value, source }],
    configType: CONFIG_TYPE[type],
    documentation,
  };
}
