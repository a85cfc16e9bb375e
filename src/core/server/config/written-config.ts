import { addressText } from '../../platform/text/address.ts';
import { HIDDEN, withoutPasswords } from '../../platform/text/passwords.ts';
import type { NodeConfig } from './config.ts';
import { configKey } from './config-keys.ts';

/** Lists every key that has a value, formatted as `--set` accepts it. Secrets are masked. */
export function writtenConfig(config: NodeConfig): [name: string, value: string][] {
  const voters = config.voters.map(({ id, host, port }) => `${id}@${addressText(host, port)}`);
  return flatten({ ...config, voters, placeholders: undefined }).map(([name, value]) => [
    name,
    configKey(name)?.isSecret && value !== '' ? HIDDEN : withoutPasswords(value),
  ]);
}

function flatten(tree: object, prefix = ''): [name: string, value: string][] {
  return Object.entries(tree).flatMap(([key, value]): [string, string][] => {
    if (typeof value === 'object' && value !== null && !Array.isArray(value))
      return flatten(value, `${prefix}${key}.`);
    return value === undefined ? [] : [[`${prefix}${key}`, String(value)]];
  });
}
