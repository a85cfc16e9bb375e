import type { BrokerConfigResource, GroupConfigResource } from '../client/node.ts';
import { withConnection } from './connection.ts';
import { keyValues } from './options.ts';
import { say, sayJson, table } from './output.ts';

interface Options {
  readonly bootstrap: string;
  readonly json: boolean;
  readonly configs: readonly string[];
}

/**
 * Runs `cluster configs` or `groups configs`. It is async so that an invalid `key=value` argument rejects the
 * promise, which is reported as a usage error.
 */
export async function showOrAlterConfigs(
  command: string,
  of: BrokerConfigResource | GroupConfigResource,
  { bootstrap, json, configs: pairs }: Options,
): Promise<void> {
  const wanted = Object.entries(keyValues(pairs, command));
  const changes = Object.fromEntries(wanted.map(([name, value]) => [name, value === '' ? null : value]));
  await withConnection(bootstrap, async ({ admin }) => {
    if (wanted.length > 0) {
      await admin.alterConfigs(of, changes);
      if (json) sayJson({ ...of, configs: changes });
      else say('Altered the configs.');
      return;
    }
    const set = (await admin.describeConfigs(of)).filter(({ readOnly }) => !readOnly);
    const rows = set.map(({ name, value, source }) => ({ name, value, source }));
    if (json) sayJson(rows);
    else
      say(
        table(
          ['config', 'value', 'from'],
          rows.map(({ name, value, source }) => [name, value, source]),
        ),
      );
  });
}
