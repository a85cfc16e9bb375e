import type { Argv } from 'yargs';
import { DELETE_DELAY_SECONDS_MAX, HOLD_SECONDS } from '../../protocol/recovery/standby-limits.ts';
import { configOption, endpointOptions } from '../connector.ts';
import { type CommonOptions, example, integer, NUMERIC, oneText, throttleRate } from '../options.ts';

const REPLICAS_MAX = 32_767;

const actions = () => import('../mirror/actions.ts');
const standby = () => import('../mirror/standby.ts');
const imports = () => import('../mirror/imports.ts');

/** Defines the commands `odradek mirror run|status|verify|promote`. */
export function mirrorCommand(cli: Argv<CommonOptions>): Argv<CommonOptions> {
  return cli.command(
    'mirror',
    'Copy topics from Apache Kafka or another cluster, with the same offsets',
    (mirror) =>
      mirror
        .command(
          'run',
          'Copy topics and group offsets continuously, until Ctrl-C or the promotion',
          runOptions,
          async (options) => (await actions()).run(options),
        )
        .command(
          'status',
          'Show the lag of each mirrored topic, and what is not copied',
          (command: Argv<CommonOptions>) =>
            command
              .option('name', text('--name', 'Show only this mirror'))
              .example(example('$0 mirror status', 'Show all mirrors that write to this cluster')),
          async (options) => (await actions()).status(options),
        )
        .command(
          'verify',
          'Compare the records with the source, and check groups, schemas and other topics',
          (command: Argv<CommonOptions>) =>
            sourceOptions(command)
              .option('topic', patterns('Compare only these topics'))
              .options(schemaChecks)
              .option('strict', { type: 'boolean', describe: 'Exit with status 1 if there is a warning' })
              .example(
                example('$0 mirror verify --from kafka-1:9092', 'Read every record from both clusters'),
              ),
          async (options) => (await actions()).verify(options),
        )
        .command(
          'promote',
          'Wait until the lag is zero, and make the mirrored topics writable',
          promoteOptions,
          async (options) => (await actions()).promote(options),
        )
        .command(
          'reverse',
          'Make the former primary a standby of the promoted cluster, without a full copy',
          reverseOptions,
          async (options) => (await actions()).reverse(options),
        )
        .command(
          'recover <topic>',
          "Bring back a standby's hidden copy of a topic that the source has deleted",
          (command: Argv<CommonOptions>) =>
            command
              .positional('topic', { type: 'string', demandOption: true, describe: 'The deleted topic' })
              .option('as', text('--as', 'The name of the recovered topic (default: TOPIC.recovered)'))
              .example(
                example('$0 mirror recover orders', 'Make the deleted records readable as orders.recovered'),
              ),
          async (options) => (await standby()).recover(options),
        )
        .command(
          'retire',
          'Release what this cluster holds for a standby, as its source or as its target',
          (command: Argv<CommonOptions>) =>
            command
              .option('name', text('--name', 'The name of the mirror (default: default)'))
              .example(
                example('$0 mirror retire', 'Let the source compact again after its standby was lost'),
              ),
          async (options) => (await standby()).retire(options),
        )
        .command(
          'copy-schemas',
          "Copy schemas with their ids through a registry's HTTP API",
          copySchemasOptions,
          async (options) => (await imports()).copySchemas(options),
        )
        .command(
          'copy-acls',
          "Add the source's ACL entries to this cluster",
          (command: Argv<CommonOptions>) =>
            sourceOptions(command)
              .option('dry-run', { type: 'boolean', describe: 'List the entries, but change nothing' })
              .example(example('$0 mirror copy-acls --from kafka-1:9092', 'Copy the ACLs of Apache Kafka')),
          async (options) => (await imports()).copyAcls(options),
        )
        .demandCommand(
          1,
          'Specify a subcommand: run, status, verify, promote, reverse, recover, retire, copy-schemas or copy-acls',
        ),
  );
}

const text = (name: string, describe: string) =>
  ({ type: 'string', nargs: 1, coerce: oneText(name), describe }) as const;

const patterns = (describe: string) =>
  ({
    type: 'string',
    array: true,
    nargs: 1,
    describe: `${describe}; * matches any text; can be repeated`,
  }) as const;

const sourceRegistry = text(
  '--source-registry',
  "URL of the source's schema registry; it uses ODRADEK_SOURCE_REGISTRY_USER and ODRADEK_SOURCE_REGISTRY_PASSWORD",
);

const schemaChecks = {
  'source-registry': sourceRegistry,
  'require-schemas': {
    type: 'boolean',
    describe: 'Fail if records have schema ids that were not copied (default with an edition)',
  },
  'ignore-schema-ids': patterns('Do not check the schema ids in the records of these topics'),
} as const;

const copySchemasOptions = (command: Argv<CommonOptions>) =>
  command
    .option(
      'config',
      configOption('YAML file with the options of "mirror run"; the command line overrides it'),
    )
    .option('source-registry', sourceRegistry)
    .option('dry-run', { type: 'boolean', describe: 'List the versions, but change nothing' })
    .example(example('$0 mirror copy-schemas --source-registry http://registry:8081', 'Copy all schemas'));

const sourceOptions = (command: Argv<CommonOptions>) =>
  command
    .option(
      'config',
      configOption('YAML file with the options of "mirror run"; the command line overrides it'),
    )
    .option(
      'from',
      text('--from', 'The source, comma-separated: host:port for Kafka, or ws://host:port for Odradek'),
    )
    .option('name', text('--name', 'The name of the mirror (default: default)'))
    .option('source-tls', { type: 'boolean', describe: 'Connect to a Kafka source with TLS' })
    .option('source-ca', text('--source-ca', "PEM file with the source's certificate authority; implies TLS"))
    .option('source-cert', {
      ...text('--source-cert', 'PEM file with a client certificate for the source'),
      implies: 'source-key',
    })
    .option('source-key', {
      ...text('--source-key', 'PEM file with the key of --source-cert'),
      implies: 'source-cert',
    })
    .option('source-mechanism', {
      ...text(
        '--source-mechanism',
        'SASL mechanism for ODRADEK_SOURCE_USER and ODRADEK_SOURCE_PASSWORD (default: SCRAM-SHA-256)',
      ),
      choices: ['PLAIN', 'SCRAM-SHA-256', 'SCRAM-SHA-512'],
    })
    .option(
      'source-token-file',
      text('--source-token-file', 'File with the current OAUTHBEARER token for the source'),
    )
    .option(
      'source-token-command',
      text('--source-token-command', 'Shell command that prints an OAUTHBEARER token for the source'),
    )
    .option('source-one-address', {
      type: 'boolean',
      describe: 'Reach all nodes of an Odradek source through --from, such as a proxy',
    });

const runOptions = (command: Argv<CommonOptions>) =>
  endpointOptions(sourceOptions(command))
    .option('topic', patterns('Copy these topics (default: all)'))
    .option('exclude-topic', patterns('Leave out these topics'))
    .option('group', patterns('Copy the offsets of these groups (default: all)'))
    .option('exclude-group', patterns('Leave out these groups'))
    .option('replication-factor', {
      ...NUMERIC,
      nargs: 1,
      coerce: integer('--replication-factor', 1, REPLICAS_MAX),
      describe: "Replicas of each new topic (default: the target's default)",
    })
    .option('throttle', {
      ...NUMERIC,
      nargs: 1,
      coerce: throttleRate,
      describe: 'Rate limit, in MiB/s (default: unlimited)',
    })
    .option('standby', {
      type: 'boolean',
      describe:
        'Also follow the metadata of an Odradek source, and hold a consistent cut of it (default with an edition)',
    })
    .option('delete-delay', {
      ...NUMERIC,
      nargs: 1,
      coerce: integer('--delete-delay', 0, DELETE_DELAY_SECONDS_MAX),
      describe: 'Seconds for which a standby keeps the copy of a deleted topic (default: 86400)',
    })
    .option('hold', {
      ...NUMERIC,
      nargs: 1,
      coerce: integer('--hold', HOLD_SECONDS.min, HOLD_SECONDS.max),
      describe:
        'Seconds for which the source delays compaction for a standby whose mirror is down (default: 86400)',
    })
    .example(example('$0 mirror run --from kafka-1:9092', 'Copy all topics and groups from Apache Kafka'))
    .example(
      example('$0 mirror run --from wss://primary:7001 --standby', 'Keep a standby of another cluster'),
    );

const saveOptions = <Options>(command: Argv<Options>) =>
  command
    .option('save-limit', {
      ...NUMERIC,
      nargs: 1,
      coerce: integer('--save-limit', 0),
      describe: "MiB of records beyond a standby's cut that are saved for export (default: 1024)",
    })
    .option('discard-unsaved', {
      type: 'boolean',
      describe: 'Remove the records beyond --save-limit, instead of failing',
    });

const reverseOptions = (command: Argv<CommonOptions>) =>
  saveOptions(sourceOptions(command))
    .option('dry-run', { type: 'boolean', describe: 'Show the result, but change nothing' })
    .example(
      example(
        '$0 mirror reverse --from wss://promoted:7001 --bootstrap wss://former:7001',
        'Prepare the former primary for "mirror run --standby"',
      ),
    );

const promoteOptions = (command: Argv<CommonOptions>) =>
  saveOptions(sourceOptions(command))
    .option('topic', patterns('Promote only these topics'))
    .options(schemaChecks)
    .option('drop-deleted-offsets', {
      type: 'boolean',
      describe: 'Remove copied group offsets that the source has deleted (default with an edition)',
    })
    .option('copy-transactions', {
      type: 'boolean',
      describe:
        'Let producers such as Flink repeat their last commit on the target (default with an edition)',
    })
    .option('strict', { type: 'boolean', describe: 'Promote nothing while there is a warning' })
    .option('timeout', {
      ...NUMERIC,
      nargs: 1,
      coerce: integer('--timeout', 0),
      describe: 'Seconds to wait for the lag to reach zero (default: 300)',
    })
    .option('force', {
      type: 'boolean',
      describe: 'Do not contact the source, and lose what was not copied; a standby goes to its last cut',
    })
    .option('drain', {
      ...NUMERIC,
      nargs: 1,
      coerce: integer('--drain', 0),
      describe: 'For a standby: seconds that consumers get to commit, before writes are frozen (default: 6)',
    })
    .option('wait-for-jobs', {
      ...NUMERIC,
      nargs: 1,
      coerce: integer('--wait-for-jobs', 0),
      describe: 'For a standby: extend the drain up to this many seconds while jobs are running',
    })
    .option('cancel', {
      type: 'boolean',
      describe: 'Thaw the source of an unfinished switch; with --force, even if the standby may be promoted',
    })
    .option('dry-run', { type: 'boolean', describe: 'Show the result, but change nothing' })
    .example(example('$0 mirror promote --from wss://primary:7001', 'Switch to a standby under load'))
    .example(
      example(
        '$0 mirror promote --from kafka-1:9092',
        "Finish a migration, after stopping the source's clients",
      ),
    )
    .example(example('$0 mirror promote --force', 'Fail over after the loss of the source'));
