import type { Admin, StreamsGroupDescription } from '../../client/node.ts';
import { printable } from '../../core/platform/text/printable.ts';
import { command, commandGroup } from '../command.ts';
import { withConnection } from '../connection.ts';
import { type CommonOptions, flag, required } from '../options.ts';
import { say, sayJson, table } from '../output.ts';
import { show, type WatchOptions, watchOptions } from '../watch.ts';

interface ApplicationOptions extends CommonOptions {
  readonly application: string;
}

const applicationArgument = required('Application id');

export const streamsCommand = commandGroup('streams', 'Inspect and reset stream processing applications', [
  command('list', 'List stream processing applications', {
    examples: { 'List the applications as JSON': '$0 streams list --json' },
    run: list,
  }),
  command('describe <application>', "Show an application's topology, instances, tasks and lag", {
    parameters: { application: applicationArgument, ...watchOptions },
    examples: { 'Monitor tasks and their lag': '$0 streams describe delays --watch' },
    run: describe,
  }),
  command('reset <application>', "Delete a stopped application's state and offsets", {
    parameters: {
      application: applicationArgument,
      'dry-run': flag('Show the topics without deleting anything'),
    },
    examples: { 'Start over (there is no confirmation prompt)': '$0 streams reset delays' },
    run: reset,
  }),
]);

function list({ bootstrap, json }: CommonOptions): Promise<void> {
  return withConnection(bootstrap, async ({ admin }) => {
    const groups = (await admin.listGroups()).filter(({ type }) => type === 'streams');
    const rows = groups.map(({ groupId, state }) => [groupId, state]);
    if (json) sayJson(groups);
    else say(table(['application', 'state'], rows));
  });
}

function describe(options: ApplicationOptions & WatchOptions): Promise<void> {
  return withConnection(options.bootstrap, async ({ admin }) => {
    const load = () =>
      explaining(admin, options.application, admin.describeStreamsGroup(options.application));
    // With --watch, `show` would only display the error of an unknown application and keep refreshing.
    if (options.watch) await load();
    await show(options, async () => {
      const group = await load();
      return { json: group, text: asText(group) };
    });
  });
}

function reset(options: ApplicationOptions & { readonly dryRun: boolean }): Promise<void> {
  const { application, dryRun } = options;
  return withConnection(options.bootstrap, async ({ admin }) => {
    const result = await explaining(admin, application, admin.resetStreamsGroup(application, { dryRun }));
    if (options.json) return sayJson({ groupId: application, dryRun, ...result });
    const verb = dryRun ? 'Would delete' : 'Deleted';
    for (const topic of result.deletedTopics) say(`${verb} topic ${printable(topic)}.`);
    say(`${verb} group ${printable(application)} and its offsets.`);
    for (const topic of result.keptTopics)
      say(`Kept topic ${printable(topic)}, which is not in the application's latest topology.`);
  });
}

async function explaining<T>(admin: Admin, id: string, work: Promise<T>): Promise<T> {
  try {
    return await work;
  } catch (error) {
    if (!(error instanceof Error && 'code' in error && error.code === 'GROUP_ID_NOT_FOUND')) throw error;
    const internal = (await admin.listTopics())
      .map(({ name }) => name)
      .filter((name) => name.startsWith(`${id}-`) && /-(changelog|repartition)$/.test(name));
    // Only the topology proves which topics are the application's own (KAFKA-14922).
    const remedy =
      internal.length > 0
        ? `. If it was mirrored, or its group has expired or was deleted, reset it with "odradek groups delete ${id}" and "odradek topics delete" for its own topics among ${internal.join(', ')}`
        : '';
    throw new Error(`there is no streams application "${id}"; "odradek streams list" shows all${remedy}`);
  }
}

function asText(group: StreamsGroupDescription): string {
  const topics = group.subtopologies.flatMap(({ id, ...each }) => [
    ...[...each.sourceTopics, ...each.repartitionSourceTopics].map((topic) => [id, 'reads', topic]),
    ...each.changelogTopics.map((topic) => [id, 'stores state in', topic]),
    ...each.repartitionSinkTopics.map((topic) => [id, 'repartitions to', topic]),
  ]);
  const instances = group.instances.map((each) => [
    each.memberId,
    each.clientId,
    each.clientHost,
    each.topologyEpoch,
    each.endpoint,
  ]);
  const tasks = group.tasks.map(({ id, role, lag, restoreLag, memberId }) => [
    id,
    role,
    lag,
    restoreLag,
    memberId,
  ]);
  const text = [
    `application ${printable(group.groupId)}  ${group.state}  version ${group.topologyEpoch}  lag ${group.totalLag}`,
    table(['subtopology', 'use', 'topic'], topics),
  ];
  if (instances.length > 0) text.push(table(['member', 'client', 'host', 'version', 'endpoint'], instances));
  if (tasks.length > 0) text.push(table(['task', 'role', 'lag', 'restore lag', 'member'], tasks));
  return text.join('\n\n');
}
