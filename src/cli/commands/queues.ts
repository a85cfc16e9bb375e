import type { JobPriority, QueueDescription } from '../../client/node.ts';
import { printable } from '../../core/platform/text/printable.ts';
import { displayQueueName } from '../../queues/client/bullmq/bullmq-names.ts';
import { JOB_TARGETS, PRIORITIES, queueTopicConfigs, queueTopicNames } from '../../queues/client/names.ts';
import { command, commandGroup } from '../command.ts';
import { describeNewTopic, withConnection } from '../connection.ts';
import { type CommonOptions, commandEdition, int, optionalFlag, parsed } from '../options.ts';
import { say, sayJson, table } from '../output.ts';
import { queueWord } from '../queue-names.ts';
import { addCommand } from '../queues/add.ts';
import { deadLetterCommands } from '../queues/dead-letters.ts';
import { delayCommands } from '../queues/delayed.ts';
import { jobCommands } from '../queues/jobs.ts';
import { keysCommand } from '../queues/keys.ts';
import {
  ageText,
  durationOf,
  durationOption,
  type QueueArguments,
  queueArgument,
  withQueue,
} from '../queues/shared.ts';
import { trackedCommands } from '../queues/tracked.ts';
import { UsageError } from '../run.ts';
import { yellow } from '../style.ts';
import { show, type WatchOptions, watchOptions } from '../watch.ts';

export const queuesCommand = commandGroup('queues', 'Manage job queues, their jobs and their dead letters', [
  command('list', 'List queues with their job counts', {
    parameters: watchOptions,
    examples: { 'Monitor all queues': '$0 queues list --watch' },
    run: list,
  }),
  command('describe <queue>', "Show a queue's job counts per partition", {
    parameters: { queue: queueArgument, ...watchOptions },
    examples: { 'Print the counts as JSON': '$0 queues describe emails --json' },
    run: describe,
  }),
  command('create <queue>', "Create a queue's topics and group configs, unless they exist", {
    parameters: {
      queue: queueArgument,
      partitions: int('Number of partitions (default: 1)', 1),
      'replication-factor': int("Number of replicas (default: the cluster's default)", 1),
      track: optionalFlag('Also create the status topic, which tracked jobs need'),
      priorities: optionalFlag('Also create the topics for high, low and numeric priorities'),
    },
    examples: { 'Prepare a queue for Java or Python workers': '$0 queues create emails --partitions 3' },
    run: create,
  }),
  command('retention <queue>', 'Set how long dead letters and finished tracked jobs are kept', {
    parameters: {
      queue: queueArgument,
      'dead-letters': parsed('Age at which a dead letter is deleted, such as 14d, or forever', (text) =>
        text === 'forever' ? text : durationOf('--dead-letters', text),
      ),
      finished: durationOption('Time for which a finished tracked job is kept'),
    },
    examples: {
      'Delete dead letters after two weeks, including existing ones':
        '$0 queues retention emails --dead-letters 14d',
    },
    run: setRetention,
  }),
  command(
    'adopt <queue>',
    'Turn an existing topic into a queue, which deletes its records once they are finished as jobs',
    {
      parameters: {
        queue: queueArgument,
        priority: {
          choices: PRIORITIES,
          default: 'normal' as JobPriority,
          describe: 'Adopt the topic of this priority, such as emails.high',
        },
      },
      examples: { 'Adopt a topic that a Kafka producer has created': '$0 queues adopt emails' },
      run: adopt,
    },
  ),
  command('delete <queue>', 'Delete a queue that has no workers, with all of its jobs', {
    parameters: { queue: queueArgument },
    examples: { 'Delete a queue (there is no confirmation prompt)': '$0 queues delete emails' },
    run: remove,
  }),
  keysCommand,
  addCommand,
  ...jobCommands,
  ...delayCommands,
  ...trackedCommands,
  ...deadLetterCommands,
]);

function list(options: CommonOptions & WatchOptions): Promise<void> {
  return withConnection(options.bootstrap, ({ admin }) =>
    show(options, async () => {
      const queues = await admin.describeQueues();
      return { json: queues, text: summaryText(queues) };
    }),
  );
}

function describe(options: QueueArguments & WatchOptions): Promise<void> {
  return withQueue(options, ({ admin }) =>
    show(options, async () => {
      const queue = await admin.describeQueue(options.queue);
      const partitions = table(
        ['topic', 'partition', 'waiting', 'running', 'retrying', 'oldest'],
        queue.partitions.map((of) => [
          of.topic,
          of.partition,
          of.waiting,
          of.running,
          of.retrying,
          ageText(of.oldestAgeMs),
        ]),
      );
      return { json: queue, text: `${summaryText([queue])}\n\n${partitions}` };
    }),
  );
}

const COUNTS = ['waiting', 'running', 'retrying', 'delayed', 'schedules', 'dead', 'workers'] as const;
const MORE_COUNTS = {
  parents: 'waitingChildren',
  'completed/min': 'completedPerMinute',
  'failed/min': 'failedPerMinute',
} as const;

function summaryText(queues: readonly QueueDescription[]): string {
  const rows = queues.map((queue) => {
    const known = <Field extends keyof QueueDescription>(field: Field) =>
      queue.uncounted.includes(field) ? null : queue[field];
    return [
      displayQueueName(queue.name) + (queue.paused ? ' (paused)' : ''),
      ...COUNTS.map(known),
      ageText(known('oldestAgeMs')),
      ...Object.values(MORE_COUNTS).map(known),
    ];
  });
  const warnings = queues.flatMap(({ name, problems }) =>
    problems.map((problem) => yellow(printable(`${displayQueueName(name)}: ${problem}`))),
  );
  const failures = queues.flatMap(({ name, claimable }) =>
    claimable?.failed && !commandEdition()
      ? `${displayQueueName(name)}: ${claimable.failed} of BullMQ's jobs failed; see "odradek queues tracked ${queueWord(name)} --state failed"`
      : [],
  );
  return [
    table(['queue', ...COUNTS, 'oldest', ...Object.keys(MORE_COUNTS)], rows),
    ...failures,
    ...warnings,
  ].join('\n');
}

interface CreateArguments extends QueueArguments {
  readonly partitions: number | undefined;
  readonly replicationFactor: number | undefined;
  readonly track: boolean | undefined;
  readonly priorities: boolean | undefined;
}

function create({
  bootstrap,
  json,
  queue,
  partitions,
  replicationFactor,
  track,
  priorities,
}: CreateArguments): Promise<void> {
  return withConnection(bootstrap, async ({ client, admin }) => {
    const created = !(await admin.listTopics()).some(({ name }) => name === queue);
    await client
      .queue(queue, {
        ...(partitions && { partitions }),
        ...(replicationFactor && { replicationFactor }),
        ...(track && { track }),
      })
      .configure({});
    // `configure` only warns if it cannot create the status topic.
    const { status } = queueTopicNames(queue);
    if (
      track &&
      !(await admin.describeConfigs({ topic: status })).some(
        ({ name, value }) => name === JOB_TARGETS && value,
      )
    )
      throw new Error(
        `the topic ${status} exists, but does not belong to the queue ${displayQueueName(queue)}`,
      );
    for (const role of priorities ? (['high', 'low'] as const) : []) {
      const main = await describeNewTopic(client, queue);
      await admin.createTopic({
        name: queueTopicNames(queue)[role],
        partitions: main?.partitions.length ?? 1,
        replicationFactor: main?.partitions[0]?.replicas.length ?? -1,
        configs: queueTopicConfigs(queue, role),
        ifNotExists: true,
      });
    }
    if (json) sayJson({ name: queue, created });
    else
      say(
        created
          ? `Created queue ${displayQueueName(queue)}.`
          : `Queue ${displayQueueName(queue)} uses the existing topic, whose partitions and configs are unchanged.`,
      );
  });
}

async function setRetention(
  options: QueueArguments & {
    readonly deadLetters: number | 'forever' | undefined;
    readonly finished: number | undefined;
  },
): Promise<void> {
  const { queue: name, deadLetters, finished } = options;
  if ((deadLetters ?? finished) === undefined) throw new UsageError('specify --dead-letters or --finished');
  const settings = {
    ...(deadLetters !== undefined && {
      deadLetterRetentionMs: deadLetters === 'forever' ? null : deadLetters,
    }),
    ...(finished !== undefined && { statusRetentionMs: finished }),
  };
  await withQueue(options, async ({ client }) => {
    await client.queue(name).configure(settings);
    if (options.json) sayJson({ name, ...settings });
    else say(`Changed the retention of queue ${displayQueueName(name)}.`);
  });
}

function adopt({
  bootstrap,
  json,
  queue,
  priority,
}: QueueArguments & { readonly priority: JobPriority }): Promise<void> {
  return withConnection(bootstrap, async ({ client, admin }) => {
    const adopter = client.queue(queue);
    const topic = queueTopicNames(queue)[priority];
    const configs = await admin.describeConfigs({ topic });
    const stored = (config: string) => configs.find(({ name }) => name === config)?.value;
    const owner = stored('queue.group');
    if (owner && owner !== queue)
      throw new Error(`the topic ${topic} belongs to the queue ${displayQueueName(owner)}`);
    if (stored('cleanup.policy') !== 'delete')
      throw new Error(
        `the topic ${topic} is compacted, which would lose jobs; set cleanup.policy=delete first`,
      );
    await admin.alterConfigs(topic, queueTopicConfigs(queue, priority));
    await adopter.configure();
    if (json) sayJson({ name: queue, topic, adopted: true });
    else
      say(
        `The topic ${topic} now belongs to queue ${displayQueueName(queue)}. Jobs stay until they are finished.`,
      );
  });
}

function remove(options: QueueArguments): Promise<void> {
  return withQueue(options, async ({ admin }) => {
    const topics = await admin.deleteQueue(options.queue);
    if (options.json) sayJson({ name: options.queue, deleted: true, topics });
    else say(`Deleted queue ${displayQueueName(options.queue)} and its topics: ${topics.join(', ')}.`);
  });
}
