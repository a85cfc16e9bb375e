import { BROKER_DEFAULTS, type BrokerConfig, type ShownConfig } from '../broker/context.ts';
import { brokerConfigIn, CONNECTION_LIMITS } from '../metadata/broker-configs.ts';
import { connectionRateOf } from '../metadata/client-quotas.ts';
import type { MetadataImage } from '../metadata/image.ts';
import { OPEN_LISTENERS } from '../protocol/messages/describe-configs.ts';
import type { ConnectionLimits } from '../transport/connection-limiter.ts';
import type { NodeConfig } from './config.ts';
import { type ConfigKey, configKey } from './config-keys.ts';
import { openListeners } from './exposure.ts';
import { kafkaNamed } from './kafka-names.ts';
import { writtenConfig } from './written-config.ts';

const SHOWN_TYPE: Readonly<Record<ConfigKey['type'], ShownConfig['type']>> = {
  text: 'string',
  integer: 'long',
  flag: 'boolean',
  choice: 'enum',
  list: 'list',
};

/** The config as the broker's handlers use it, and as `DescribeConfigs` shows it. */
export function brokerConfig(config: NodeConfig): BrokerConfig {
  const logDir = `${config.dataDir}/log`;
  let shown: readonly ShownConfig[] | undefined;
  return {
    ...BROKER_DEFAULTS,
    autoCreateTopics: config.autoCreateTopics,
    logDir,
    // Computed on first use, because it would noticeably slow down startup.
    get shown() {
      shown ??= shownConfig(config, logDir);
      return shown;
    },
  };
}

function shownConfig(config: NodeConfig, logDir: string): ShownConfig[] {
  const shown = writtenConfig(config).map(([name, value]) => {
    const key = configKey(name);
    return {
      name,
      value,
      type: SHOWN_TYPE[key?.type ?? 'text'],
      isDefault: String(key?.default) === value,
      documentation: key?.description ?? null,
    };
  });
  return [...shown, shownOpenListeners(config), ...kafkaNamed(shown, logDir)];
}

function shownOpenListeners(config: NodeConfig): ShownConfig {
  const value = openListeners(config).join(',');
  const documentation =
    'The listeners that are reachable from other machines and do not require authentication.';
  return { name: OPEN_LISTENERS, value, type: 'list', isDefault: value === '', documentation };
}

/**
 * Returns the dynamic connection limits for an IP address: those set as broker configs, and the address's
 * connection rate quota. Limits that are not returned come from the node's static config.
 */
export function connectionLimitsIn(
  image: MetadataImage,
  brokerId: number,
  address: string,
): Partial<ConnectionLimits> {
  const set = Object.entries(CONNECTION_LIMITS).flatMap(([name, limit]) => {
    const value = brokerConfigIn(image, brokerId, name);
    return value === undefined ? [] : [[limit, Number(value)] as const];
  });
  const rate = connectionRateOf(image.clientQuotas, address);
  return { ...Object.fromEntries(set), ...(rate !== undefined && { connectionRatePerAddressMax: rate }) };
}
