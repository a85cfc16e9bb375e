import type { FunctionComponent } from 'preact';
import { useMemo, useState } from 'preact/hooks';
import type { Operation } from '../../core/protocol/access/access.ts';
import { AclPanel } from '../access/acl-panel.tsx';
import { ends, rates } from '../cluster/history.ts';
import { Feed, useFeeds } from '../feed.ts';
import { topics } from '../feeds.ts';
import { route } from '../navigation.ts';
import { allows, mayCreateTopics, may as mayOnCluster, onSomeTopic } from '../permissions.ts';
import { RecordsTab } from '../records/records-tab.tsx';
import { linkTo } from '../route.ts';
import { admin } from '../session.ts';
import { bytes, counted, rate, shortCount } from '../text/format.ts';
import { Icon } from '../ui/icons.tsx';
import { Tabs } from '../ui/tabs.tsx';
import { AddPartitions, DeleteRecords, DeleteTopic } from './changes.tsx';
import { CleanupPolicy } from './cleanup-policy.tsx';
import { ConfigsTab } from './configs-tab.tsx';
import { ConsumersTab } from './consumers-tab.tsx';
import { MirrorNotice, mirrored } from './mirror-mark.tsx';
import { NewTopic } from './new-topic.tsx';
import { PartitionsTab } from './partitions-tab.tsx';
import { SchemaTab } from './schema-tab.tsx';
import type { TabProps } from './tab-props.ts';
import { type TopicRow, topicRows } from './topic-rows.ts';

const TABS = [
  { name: 'records', title: 'Records', view: RecordsTab, needs: 'read' },
  { name: 'partitions', title: 'Partitions', view: PartitionsTab, needs: 'describe' },
  { name: 'consumers', title: 'Consumers', view: ConsumersTab, needs: 'describe' },
  { name: 'schema', title: 'Schema', view: SchemaTab, needs: 'describe' },
  { name: 'configs', title: 'Configs', view: ConfigsTab, needs: 'describeConfigs' },
  { name: 'permissions', title: 'Permissions', view: PermissionsTab, needs: 'describe' },
] as const;

interface Change {
  readonly title: string;
  readonly dialog: FunctionComponent<ChangeProps>;
  readonly isOffered: (may: TabProps['may']) => boolean;
}

const CHANGES: readonly Change[] = [
  {
    title: 'New topic like this',
    dialog: ({ topic, close }: ChangeProps) => <NewTopic like={topic} close={close} />,
    isOffered: mayCreateTopics,
  },
  { title: 'Add partitions', dialog: AddPartitions, isOffered: (may) => may('alter') },
  { title: 'Delete records', dialog: DeleteRecords, isOffered: (may) => may('delete') },
  { title: 'Delete topic', dialog: DeleteTopic, isOffered: (may) => may('delete') },
];

interface ChangeProps {
  readonly topic: string;
  readonly close: () => void;
}

export function TopicPage() {
  const [, name = '', tab] = route.value.path;
  const permissions = useMemo(() => permissionsFeed(name), [name]);
  useFeeds(permissions, onSomeTopic);
  const may = (operation: Operation) =>
    allows(permissions.value.value, operation) && !(operation === 'write' && mirrored.value.value?.has(name));
  const known = topics.value.value;
  const described = known?.find((each) => each.name === name);
  if (!known || (described && !permissions.value.value)) return <p class="waiting">Loading…</p>;
  if (!described)
    return (
      <div class="empty">
        <p>There is no topic {name}.</p>
        <p>
          <a href={linkTo(['topics'])}>All topics</a>
        </p>
      </div>
    );
  const [row] = topicRows([described], ends.value, rates.value);
  const tabs = TABS.filter(({ needs }) => may(needs));
  const { name: chosen, view: View } = tabs.find((each) => each.name === tab) ?? tabs[0] ?? TABS[1];
  return (
    <>
      <header class="page-head">
        <a class="up" href={linkTo(['topics'])} aria-label="All topics">
          <Icon name="back" />
        </a>
        <h1>{name}</h1>
        {row && (
          <span class="facts topic-facts">
            {factsOf(row)}
            {may('describeConfigs') && (
              <>
                {' '}
                · cleanup: <CleanupPolicy topic={name} intervalMs={3_000} />
              </>
            )}
          </span>
        )}
        <Changes topic={name} may={may} />
      </header>
      <MirrorNotice topic={name} />
      <Tabs
        label="Topic tabs"
        tabs={tabs}
        chosen={chosen}
        linkOf={(each) => linkTo(['topics', name, each])}
      />
      <View key={name} topic={described} may={may} />
    </>
  );
}

const permissionsFeed = (topic: string) =>
  new Feed(async () => {
    const [described] = await admin().describeTopics([topic], { includeAuthorizedOperations: true });
    return described;
  }, 10_000);

function factsOf({ leaders, records, bytes: size, tiers, recordsPerSecond }: TopicRow): string {
  const parts = [counted(leaders.length, 'partition')];
  if (records !== undefined && size !== undefined)
    parts.push(`${shortCount(records)} records`, tiers ? `${bytes(size)} local` : bytes(size));
  if (tiers) parts.push(`${bytes(tiers.remoteBytes)} remote`, `${bytes(tiers.uploadLagBytes)} to upload`);
  if (recordsPerSecond !== undefined) parts.push(`${rate(recordsPerSecond)}/s`);
  return parts.join(' · ');
}

function Changes({ topic, may }: Pick<TabProps, 'may'> & { readonly topic: string }) {
  const [chosen, choose] = useState(-1);
  const change = CHANGES[chosen];
  if (!CHANGES.some(({ isOffered }) => isOffered(may))) return null;
  return (
    <>
      <select
        class="end"
        aria-label="Change the topic"
        value="-1"
        onChange={({ currentTarget }) => {
          choose(Number(currentTarget.value));
          currentTarget.value = '-1';
        }}
      >
        <option value="-1">Change…</option>
        {CHANGES.map(
          ({ title, isOffered }, at) =>
            isOffered(may) && (
              <option key={title} value={at}>
                {title}
              </option>
            ),
        )}
      </select>
      {change && <change.dialog topic={topic} close={() => choose(-1)} />}
    </>
  );
}

const OPERATIONS = [
  'read',
  'write',
  'create',
  'delete',
  'alter',
  'describe',
  'describeConfigs',
  'alterConfigs',
] as const;

/** Shows what the user may do with a topic, and the ACL entries that apply to it. */
function PermissionsTab({ topic, may }: TabProps) {
  return (
    <>
      <p class="verdict neutral">
        <b>Your permissions:</b> {OPERATIONS.filter(may).join(', ')}.
        {!mayOnCluster('describe') && ' Listing ACL entries requires the describe permission on the cluster.'}
      </p>
      {mayOnCluster('describe') && <AclPanel topic={topic.name} />}
    </>
  );
}
