import type { Argv } from 'yargs';
import type { Admin, StreamsGroupDescription } from '../../client/node.ts';
import { printable } from '../../platform/text/printable.ts';
import { withConnection } from '../connection.ts';
import { type CommonOptions, example } from '../options.ts';
import { say, sayJson, table } from '../output.ts';
import { show, type WatchOptions, withWatch } from '../watch.ts';

interface ApplicationOptions extends CommonOptions {
  readonly application: string;
}

/** Defines the commands `odradek streams list|describe|reset`. */
export function streamsCommand(cli: Argv<CommonOptions>): Argv<CommonOptions> {
  return cli.command('streams', 'Inspect and reset stream processing applications', (streams) =>
    streams
      .command(
        'list',
        'List stream processing applications',
        (command) => command.example(example('$0 streams list --json', 'List the applications as JSON')),
        list,
      )
      .command(
        'describe <application>',
        "Show an application's topology, instances, tasks and lag",
        (command: Argv<CommonOptions>) =>
          withWatch(named(command)).example(
            example('$0 streams describe delays --watch', 'Monitor tasks and their lag'),
          ),
        describe,
      )
      .command(
        'reset <application>',
        "Delete a stopped application's state and offsets",
        (command: Argv<CommonOptions>) =>
          named(command)
            .option('dry-run', {
              type: 'boolean',
              default: false,
              describe: 'Show the topics without deleting anything',
            })
            .example(example('$0 streams reset delays', 'Start over (there is no confirmation prompt)')),
        reset,
      )
      .demandCommand(1, 'Specify a subcommand: list, describe or reset'),
  );
}

const named = (command: Argv<CommonOptions>) =>
  command.positional('application', { type: 'string', demandOption: true, describe: 'Application id' });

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
