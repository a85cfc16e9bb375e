import type { Admin, GroupLag, TopicPartition } from '../../client/node.ts';
import { totalLag } from '../../core/client/admin/group-lag.ts';
import type { OffsetChange, OffsetResetTarget } from '../../core/client/admin/operation-types.ts';
import { printable } from '../../core/platform/text/printable.ts';
import { cellOptions } from '../cell-options.ts';
import { command, commandGroup } from '../command.ts';
import { explainingTopic, withConnection } from '../connection.ts';
import { showOrAlterConfigs } from '../dynamic-configs.ts';
import { parseShift, type ResetOptions, resetTarget } from '../groups/reset-target.ts';
import { type CommonOptions, flag, int, NUMERIC, parsed, repeated, required, text } from '../options.ts';
import { say, sayJson, table } from '../output.ts';
import { UsageError } from '../run.ts';
import { bold } from '../style.ts';
import { show, type View, type WatchOptions, watchOptions } from '../watch.ts';

interface GroupOptions extends CommonOptions {
  readonly group: string;
}

const groupArgument = required('Group id');

export const groupsCommand = commandGroup(
  'groups',
  'Manage consumer groups and share groups, and show consumer lag',
  [
    command('list', 'List consumer groups and share groups', {
      examples: { 'List the groups as JSON': '$0 groups list --json' },
      run: list,
    }),
    command('describe <group>', "Show a group's members, committed offsets and lag", {
      parameters: { group: groupArgument, ...watchOptions },
      examples: { 'Monitor consumer lag': '$0 groups describe airports --watch' },
      run: describe,
    }),
    command('delete <group>', 'Delete an empty group and its offsets', {
      parameters: { group: groupArgument },
      examples: { 'Delete a group (there is no confirmation prompt)': '$0 groups delete airports' },
      run: remove,
    }),
    command('clear-missed-deletions <group>', 'Clear the report that a group has missed tombstones', {
      parameters: { group: groupArgument },
      examples: {
        'Let a sink continue after its table was repaired': '$0 groups clear-missed-deletions airports',
      },
      run: clearMissedDeletions,
    }),
    command('reset-offsets <group>', 'Reset the committed offsets of an empty group', {
      parameters: {
        group: groupArgument,
        topic: repeated(
          'Topic, optionally with partitions (orders:0,2); may be repeated. Default: all partitions with committed offsets',
        ),
        partition: int('Reset only this partition', 0),
        'to-earliest': flag('Reset to the log start offset'),
        'to-latest': flag('Reset to the end offset, skipping all existing records'),
        'to-offset': int('Reset to this offset, clamped to the available range', 0),
        'to-timestamp': text(
          'Reset to the first record at or after this time (ISO 8601, UTC by default, or ms)',
        ),
        'shift-by': {
          ...parsed('Move forward by this many offsets, or back if negative', parseShift),
          ...NUMERIC,
        },
        'by-duration': text('Reset to this long ago, such as 90m, 1h30m, 2d or PT1H'),
        'from-file': text(
          'Reset to the offsets in a CSV file (topic,partition,offset), as exported by kafka-consumer-groups',
        ),
        'decimal-mark': cellOptions['decimal-mark'],
        'dry-run': flag('Show the new offsets without committing them'),
      },
      examples: {
        'Preview a reset to the beginning': '$0 groups reset-offsets airports --to-earliest --dry-run',
        'Reset one topic to a point in time':
          '$0 groups reset-offsets airports --topic flights --to-timestamp 2026-01-01',
      },
      run: reset,
    }),
    command('configs <group> [configs..]', "Show or set a group's configs (an empty value resets a config)", {
      parameters: {
        group: groupArgument,
        configs: {
          type: 'string',
          array: true,
          default: [] as string[],
          describe: 'Configs to set, as key=value; omit to show the current values',
        },
      },
      examples: {
        'Allow eight attempts per record': '$0 groups configs emails share.delivery.count.limit=8',
      },
      run: (options) => showOrAlterConfigs('groups configs', { group: options.group }, options),
    }),
  ],
);

function list({ bootstrap, json }: CommonOptions): Promise<void> {
  return withConnection(bootstrap, async ({ admin }) => {
    const groups = await admin.listGroups();
    if (json) sayJson(groups);
    else
      say(
        table(
          ['group', 'state', 'type'],
          groups.map(({ groupId, state, type }) => [groupId, state, type]),
        ),
      );
  });
}

function describe(options: GroupOptions & WatchOptions): Promise<void> {
  return withConnection(options.bootstrap, async ({ admin }) => {
    const { group: id } = options;
    // Check once that the group exists, so that an unknown group fails the command. With --watch, `show`
    // would only display the error and keep refreshing.
    await explainingGroup(id, () => admin.describeGroups([id]));
    await show(options, async (): Promise<View> => {
      const group = await explainingGroup(id, () => admin.describeGroupLag(id));
      return { json: group, text: asText(group) };
    });
  });
}

async function explainingGroup<T>(id: string, work: () => Promise<T>): Promise<T> {
  try {
    return await work();
  } catch (error) {
    const code = error instanceof Error && 'code' in error ? error.code : undefined;
    if (code === 'GROUP_ID_NOT_FOUND') throw unknownGroup(id);
    if (code === 'NON_EMPTY_GROUP')
      throw new Error(
        `group "${id}" has members; stop them first ("odradek groups describe ${id}" lists them)`,
      );
    throw error;
  }
}

function unknownGroup(id: string): Error {
  return new Error(`there is no group "${id}"; "odradek groups list" shows all groups`);
}

function asText(group: GroupLag): string {
  const count = group.members.length;
  const { partitions, totalLag: lag } = group;
  const text = [
    `${group.isShareGroup ? 'share group' : 'group'} ${printable(group.groupId)}  ${group.state}  ${count} member${count === 1 ? '' : 's'}  lag ${lag}`,
  ];
  if (count > 0) {
    const rows = group.members.map(({ memberId, clientId, clientHost, memberEpoch, assignment }) => [
      memberId,
      clientId,
      clientHost,
      memberEpoch,
      assignment.length,
      group.isShareGroup ? null : totalLag(partitions.filter((each) => each.memberId === memberId)),
    ]);
    text.push(titled(['member', 'client', 'host', 'epoch', 'partitions', 'lag'], rows), '');
  }
  if (partitions.length > 0) {
    const rows = partitions.map((row) => [
      row.topic,
      row.partition,
      row.committedOffset,
      row.endOffset,
      row.lag,
      row.memberId,
    ]);
    text.push(
      titled(
        [
          'topic',
          'partition',
          group.isShareGroup ? 'start offset' : 'committed',
          'end offset',
          'lag',
          'member',
        ],
        rows,
      ),
    );
  }
  if (group.missedDeletions) {
    const rows = group.missedDeletions.map(({ topic, partition, offset, timeMs }) => [
      topic,
      partition,
      offset,
      new Date(timeMs).toISOString(),
    ]);
    text.push(
      '',
      'Compaction has removed tombstones that this group had not read, so its consumers may keep deleted keys:',
      titled(['topic', 'partition', 'below offset', 'since'], rows),
      `Rebuild what they store, and then run "odradek groups clear-missed-deletions ${printable(group.groupId)}".`,
    );
  }
  return text.join('\n');
}

function titled(...args: Parameters<typeof table>): string {
  const [head = '', ...lines] = table(...args).split('\n');
  return [bold(head), ...lines].join('\n');
}

function remove({ bootstrap, json, group }: GroupOptions): Promise<void> {
  return withConnection(bootstrap, async ({ admin }) => {
    await explainingGroup(group, () => admin.deleteGroups([group]));
    if (json) sayJson({ groupId: group, deleted: true });
    else say(`Deleted group ${printable(group)}.`);
  });
}

function clearMissedDeletions({ bootstrap, json, group }: GroupOptions): Promise<void> {
  return withConnection(bootstrap, async ({ admin }) => {
    await explainingGroup(group, () => admin.clearMissedDeletions(group));
    if (json) sayJson({ groupId: group, cleared: true });
    else say(`Group ${printable(group)} is no longer reported for missed deletions.`);
  });
}

interface ResetArguments extends GroupOptions, ResetOptions {
  readonly topic: string[] | undefined;
  readonly partition: number | undefined;
  readonly dryRun: boolean;
}

/**
 * Runs `groups reset-offsets`. It is async so that an invalid option rejects the promise, which is reported
 * as a usage error.
 */
async function reset(options: ResetArguments): Promise<void> {
  const { group, dryRun } = options;
  const target = await resetTarget(options);
  await withConnection(options.bootstrap, async ({ admin }) => {
    const committed = (await admin.isShareGroup(group))
      ? await admin.fetchShareOffsets(group)
      : await admin.fetchOffsets(group);
    const partitions = await partitionsToReset(admin, options, committed, target);
    const moves = dryRun
      ? await admin.planOffsetReset(group, target, partitions)
      : await explainingGroup(group, () => admin.resetOffsets(group, target, partitions));
    if (moves.length === 0)
      throw new Error(`group "${group}" has no offsets to reset in the selected partitions`);
    if (options.json) sayJson({ groupId: group, dryRun, partitions: moves });
    else say(movesText(moves, dryRun));
  });
}

/**
 * Returns the partitions selected by the options or the offsets file. The default is all partitions with
 * committed offsets.
 */
async function partitionsToReset(
  admin: Admin,
  { group, topic: topics, partition: only }: ResetArguments,
  committed: readonly TopicPartition[],
  target: OffsetResetTarget,
): Promise<TopicPartition[]> {
  const wanted = (each: TopicPartition) => only === undefined || each.partition === only;
  if (topics !== undefined) {
    const chosen = await Promise.all(
      topics.map((topic) => partitionsOf(admin, ...topicAndPartitions(topic))),
    );
    return chosen.flat().filter(wanted);
  }
  if (target.to === 'offsets') {
    const { offsets } = target;
    const inFile = [...new Set(offsets.map(({ topic }) => topic))].map((topic) => {
      const some = offsets.filter((each) => each.topic === topic).map(({ partition }) => partition);
      return partitionsOf(admin, topic, some);
    });
    return (await Promise.all(inFile)).flat().filter(wanted);
  }
  if (committed.length > 0) return committed.filter(wanted);
  throw new Error(`group "${group}" has no committed offsets; specify a --topic`);
}

/**
 * Returns the given partitions of a topic, or all of them.
 * @throws Error if a partition does not exist
 */
async function partitionsOf(
  admin: Admin,
  topic: string,
  some?: readonly number[],
): Promise<TopicPartition[]> {
  const described = await explainingTopic(topic, () => admin.describeTopics([topic]));
  const all = described.flatMap(({ partitions }) => partitions.map(({ partition }) => partition));
  const missing = some?.find((partition) => !all.includes(partition));
  if (missing !== undefined)
    throw new Error(`topic "${topic}" has no partition ${missing}; it has 0 to ${all.length - 1}`);
  return (some ?? all).map((partition) => ({ topic, partition }));
}

/** Parses `orders` or `orders:0,2`, the syntax of Kafka's tools. @throws UsageError */
function topicAndPartitions(text: string): [topic: string, partitions?: number[]] {
  const [topic = '', partitions] = text.split(':', 2);
  if (partitions === undefined) return [topic];
  if (/^\d+(,\d+)*$/.test(partitions)) return [topic, [...new Set(partitions.split(',').map(Number))]];
  throw new UsageError(
    `--topic must be a topic name, optionally with partitions as in orders:0,2, not "${text}"`,
  );
}

function movesText(moves: readonly OffsetChange[], dryRun: boolean): string {
  const rows = moves.map(({ topic, partition, oldOffset, newOffset }) => [
    topic,
    partition,
    oldOffset,
    newOffset,
  ]);
  return [
    table(['topic', 'partition', 'old offset', 'new offset'], rows),
    dryRun ? 'Nothing was changed: --dry-run.' : 'The offsets were reset.',
  ].join('\n');
}
