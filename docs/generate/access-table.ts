import { type ConfigReference, NODES_ONLY, type Rule } from '../../src/core/protocol/access/access.ts';
import { apiActionOf } from '../../src/core/protocol/access/actions.ts';
import { servedApis } from '../../src/core/server/feature.ts';
import { FEATURES } from '../../src/node/features.ts';
import { markdownTable } from './markdown.ts';

const RESOURCES: Readonly<Record<Rule['on'], string>> = {
  topic: 'topic',
  group: 'group',
  cluster: 'cluster',
  transactionalId: 'transactional id',
  config: 'topic or group; cluster for broker configs',
};

/** Lists the permissions that each API requires, from the access rules in its declaration. APIs that agree share a row. */
export function accessTable(): string {
  const served = servedApis(FEATURES)
    .map(({ api }) => api)
    .filter(({ access }) => access !== NODES_ONLY)
    .sort((left, right) => (left.name < right.name ? -1 : 1));
  const groups = new Map<string, { names: string[]; cells: string[] }>();
  for (const api of served) {
    const { name, access } = api;
    const permissions =
      access === 'everybody' ? 'nothing' : [...new Set(access.map(permissionOf))].join('; ');
    const cells = [actionOf(api), permissions];
    const group = groups.get(cells.join()) ?? { names: [], cells };
    group.names.push(name);
    groups.set(cells.join(), group);
  }
  const rows = Array.from(groups.values(), ({ names, cells }) => [names.join(', '), ...cells]);
  return markdownTable(['API', 'action', 'required permissions'], rows);
}

function actionOf(api: Parameters<typeof apiActionOf>[0]): string {
  const { action, role } = apiActionOf(api);
  return role ? `${action} (\`${role}\`)` : action;
}

const REFERENCES: Record<ConfigReference, string> = {
  delayTargets: ' (those in `delay.targets`)',
  deadLetterTopic: ' (the dead-letter topic of a share group)',
  deadLetterSources: ' (those of a share group, to set its dead-letter topic)',
};

function remarkOf({ on, inConfigs, isDeferred, named, shown }: Rule): string {
  if (inConfigs) return REFERENCES[inConfigs];
  if (isDeferred) return ` (for the ${on}s in the response)`;
  return shown && !named ? ' (other resources are omitted)' : '';
}

function permissionOf(rule: Rule): string {
  const { operation, on, orOnCluster, orOnAnyTopic, orByKey } = rule;
  const right = `\`${operation}\` ${RESOURCES[on]}${orByKey ? ' (also by key)' : ''}`;
  const others = [
    ...(orOnCluster ? [`\`${orOnCluster}\` cluster`] : []),
    ...(orOnAnyTopic ? [`\`${orOnAnyTopic}\` any topic`] : []),
  ];
  return [right, ...others].join(' or ') + remarkOf(rule);
}
