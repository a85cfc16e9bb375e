import * as apis from '../../src/broker/apis/index.ts';
import { NODES_ONLY, type Rule } from '../../src/protocol/access.ts';
import { markdownTable } from './markdown.ts';

const RESOURCES: Readonly<Record<Rule['on'], string>> = {
  topic: 'topic',
  group: 'group',
  cluster: 'cluster',
  transactionalId: 'transactional id',
  config: 'topic or group; cluster for broker configs',
};

/** Lists the permissions that each API requires, from the access rules in its declaration. */
export function accessTable(): string {
  const served = Object.values(apis)
    .map(({ api }) => api)
    .filter(({ access }) => access !== NODES_ONLY)
    .sort((left, right) => (left.name < right.name ? -1 : 1));
  const rows = served.map(({ name, access }) => [
    name,
    access === 'everybody' ? 'nothing' : [...new Set(access.map(permissionOf))].join('; '),
  ]);
  return markdownTable(['API', 'required permissions'], rows);
}

function permissionOf({ operation, on, named, shown, orOnCluster, orOnAnyTopic, orByKey }: Rule): string {
  const right = `\`${operation}\` ${RESOURCES[on]}${orByKey ? ' (also by key)' : ''}`;
  const others = [
    ...(orOnCluster ? [`\`${orOnCluster}\` cluster`] : []),
    ...(orOnAnyTopic ? [`\`${orOnAnyTopic}\` any topic`] : []),
  ];
  const left = shown && !named ? ' (other resources are omitted)' : '';
  return [right, ...others].join(' or ') + left;
}
