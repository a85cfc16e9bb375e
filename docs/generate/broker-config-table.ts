import { BROKER_CONFIGS } from '../../src/core/cluster/metadata/broker-configs.ts';
import { markdownTable } from './markdown.ts';

const SET_FOR = { one: 'one broker', all: 'all brokers' };

/** Lists the dynamic broker configs. */
export function brokerConfigTable(): string {
  const rows = Array.from(BROKER_CONFIGS, ([name, { only, doc }]) => [
    ...[`\`${name}\``, only ? SET_FOR[only] : 'one broker, or all', doc],
  ]);
  return markdownTable(['config', 'scope', 'meaning'], rows);
}
