import { DELETE_DELAY_SECONDS_MAX, HOLD_SECONDS } from '../../mirrors/protocol/messages/standby-limits.ts';
import { command, commandGroup } from '../command.ts';
import { configOption, endpointOptions } from '../connector.ts';
import { int, optionalFlag, repeated, required, text, throttleOption } from '../options.ts';

const REPLICAS_MAX = 32_767;

const actions = () => import('../mirror/actions.ts');
const standby = () => import('../mirror/standby.ts');
const imports = () => import('../mirror/imports.ts');

const patterns = (describe: string) => repeated(`${describe}; * matches any text; can be repeated`);

const mirrorConfig = configOption(
  'YAML file with the options of "mirror run"; the command line overrides it',
);

const sourceRegistry = text(
  "URL of the source's schema registry; it uses ODRADEK_SOURCE_REGISTRY_USER and ODRADEK_SOURCE_REGISTRY_PASSWORD",
);

const schemaChecks = {
  'source-registry': sourceRegistry,
  'require-schemas': optionalFlag(
    'Fail if records have schema ids that were not copied (default with an edition)',
  ),
  'ignore-schema-ids': patterns('Do not check the schema ids in the records of these topics'),
} as const;

const sourceOptions = {
  config: mirrorConfig,
  from: text('The source, comma-separated: host:port for Kafka, or ws://host:port for Odradek'),
  name: text('The name of the mirror (default: default)'),
  'source-tls': optionalFlag('Connect to a Kafka source with TLS'),
  'source-ca': text("PEM file with the source's certificate authority; implies TLS"),
  'source-cert': { ...text('PEM file with a client certificate for the source'), implies: 'source-key' },
  'source-key': { ...text('PEM file with the key of --source-cert'), implies: 'source-cert' },
  'source-mechanism': {
    ...text('SASL mechanism for ODRADEK_SOURCE_USER and ODRADEK_SOURCE_PASSWORD (default: SCRAM-SHA-256)'),
    choices: ['PLAIN', 'SCRAM-SHA-256', 'SCRAM-SHA-512'],
  },
  'source-token-file': text('File with the current OAUTHBEARER token for the source'),
  'source-token-command': text('Shell command that prints an OAUTHBEARER token for the source'),
  'source-one-address': optionalFlag('Reach all nodes of an Odradek source through --from, such as a proxy'),
};

const saveOptions = {
  'save-limit': int("MiB of records beyond a standby's cut that are saved for export (default: 1024)", 0),
  'discard-unsaved': optionalFlag('Remove the records beyond --save-limit, instead of failing'),
};

export const mirrorCommand = commandGroup(
  'mirror',
  'Copy topics from Apache Kafka or another cluster, with the same offsets',
  [
    command('run', 'Copy topics and group offsets continuously, until Ctrl-C or the promotion', {
      parameters: {
        ...sourceOptions,
        ...endpointOptions,
        topic: patterns('Copy these topics (default: all)'),
        'exclude-topic': patterns('Leave out these topics'),
        group: patterns('Copy the offsets of these groups (default: all)'),
        'exclude-group': patterns('Leave out these groups'),
        'replication-factor': int(
          "Replicas of each new topic (default: the target's default)",
          1,
          REPLICAS_MAX,
        ),
        throttle: throttleOption('Rate limit, in MiB/s (default: unlimited)'),
        standby: optionalFlag(
          'Also follow the metadata of an Odradek source, and hold a consistent cut of it (default with an edition)',
        ),
        'delete-delay': int(
          'Seconds for which a standby keeps the copy of a deleted topic (default: 86400)',
          0,
          DELETE_DELAY_SECONDS_MAX,
        ),
        hold: int(
          'Seconds for which the source delays compaction for a standby whose mirror is down (default: 86400)',
          HOLD_SECONDS.min,
          HOLD_SECONDS.max,
        ),
      },
      examples: {
        'Copy all topics and groups from Apache Kafka': '$0 mirror run --from kafka-1:9092',
        'Keep a standby of another cluster': '$0 mirror run --from wss://primary:7001 --standby',
      },
      run: async (options) => (await actions()).run(options),
    }),
    command('status', 'Show the lag of each mirrored topic, and what is not copied', {
      parameters: { name: text('Show only this mirror') },
      examples: { 'Show all mirrors that write to this cluster': '$0 mirror status' },
      run: async (options) => (await actions()).status(options),
    }),
    command('verify', 'Compare the records with the source, and check groups, schemas and other topics', {
      parameters: {
        ...sourceOptions,
        topic: patterns('Compare only these topics'),
        ...schemaChecks,
        strict: optionalFlag('Exit with status 1 if there is a warning'),
      },
      examples: { 'Read every record from both clusters': '$0 mirror verify --from kafka-1:9092' },
      run: async (options) => (await actions()).verify(options),
    }),
    command('promote', 'Wait until the lag is zero, and make the mirrored topics writable', {
      parameters: {
        ...sourceOptions,
        ...saveOptions,
        topic: patterns('Promote only these topics'),
        ...schemaChecks,
        'drop-deleted-offsets': optionalFlag(
          'Remove copied group offsets that the source has deleted (default with an edition)',
        ),
        'copy-transactions': optionalFlag(
          'Let producers such as Flink repeat their last commit on the target (default with an edition)',
        ),
        strict: optionalFlag('Promote nothing while there is a warning'),
        timeout: int('Seconds to wait for the lag to reach zero (default: 300)', 0),
        force: optionalFlag(
          'Do not contact the source, and lose what was not copied; a standby goes to its last cut',
        ),
        drain: int(
          'For a standby: seconds that consumers get to commit, before writes are frozen (default: 6)',
          0,
        ),
        'wait-for-jobs': int(
          'For a standby: extend the drain up to this many seconds while jobs are running',
          0,
        ),
        cancel: optionalFlag(
          'Thaw the source of an unfinished switch; with --force, even if the standby may be promoted',
        ),
        'dry-run': optionalFlag('Show the result, but change nothing'),
      },
      examples: {
        'Switch to a standby under load': '$0 mirror promote --from wss://primary:7001',
        "Finish a migration, after stopping the source's clients": '$0 mirror promote --from kafka-1:9092',
        'Fail over after the loss of the source': '$0 mirror promote --force',
      },
      run: async (options) => (await actions()).promote(options),
    }),
    command('reverse', 'Make the former primary a standby of the promoted cluster, without a full copy', {
      parameters: {
        ...sourceOptions,
        ...saveOptions,
        'dry-run': optionalFlag('Show the result, but change nothing'),
      },
      examples: {
        'Prepare the former primary for "mirror run --standby"':
          '$0 mirror reverse --from wss://promoted:7001 --bootstrap wss://former:7001',
      },
      run: async (options) => (await actions()).reverse(options),
    }),
    command('recover <topic>', "Bring back a standby's hidden copy of a topic that the source has deleted", {
      parameters: {
        topic: required('The deleted topic'),
        as: text('The name of the recovered topic (default: TOPIC.recovered)'),
      },
      examples: { 'Make the deleted records readable as orders.recovered': '$0 mirror recover orders' },
      run: async (options) => (await standby()).recover(options),
    }),
    command('retire', 'Release what this cluster holds for a standby, as its source or as its target', {
      parameters: { name: text('The name of the mirror (default: default)') },
      examples: { 'Let the source compact again after its standby was lost': '$0 mirror retire' },
      run: async (options) => (await standby()).retire(options),
    }),
    command('copy-schemas', "Copy schemas with their ids through a registry's HTTP API", {
      parameters: {
        config: mirrorConfig,
        'source-registry': sourceRegistry,
        'dry-run': optionalFlag('List the versions, but change nothing'),
      },
      examples: { 'Copy all schemas': '$0 mirror copy-schemas --source-registry http://registry:8081' },
      run: async (options) => (await imports()).copySchemas(options),
    }),
    command('copy-acls', "Add the source's ACL entries to this cluster", {
      parameters: { ...sourceOptions, 'dry-run': optionalFlag('List the entries, but change nothing') },
      examples: { 'Copy the ACLs of Apache Kafka': '$0 mirror copy-acls --from kafka-1:9092' },
      run: async (options) => (await imports()).copyAcls(options),
    }),
  ],
);
