/** The steps of a declaration, and their checks. A mistake fails at the step that contains it. */

import {
  checkedLater,
  editionRule,
  integer,
  object,
  ofType,
  oneOf,
  type Rules,
  rule,
  shown,
} from '../core/client/option-rules.ts';
import { didYouMean } from '../core/platform/text/nearest.ts';
import { checkQueueName, queueTopicNames } from '../queues/client/names.ts';
import { SETTINGS, WORKER } from '../queues/client/options.ts';
import type { Job } from '../queues/client/types.ts';
import { AppError } from './errors.ts';
import type * as O from './options.ts';
import { declaredName, prefixedOptions } from './prefix.ts';
import { storable } from './schema.ts';

interface StepOptions {
  topic: O.TopicDeclaration;
  queue: O.QueueDeclaration;
  schedule: O.ScheduleDeclaration;
  table: O.TableDeclaration;
  outbox: O.OutboxDeclaration;
  view: O.ViewDeclaration & { readonly query: (inputs: never, operators: never) => unknown };
  sink: O.SinkDeclaration;
  worker: O.WorkerDeclaration & { readonly handler: (job: Job<never>, context: never) => unknown };
}

type Kind = keyof StepOptions;
export type Step<K extends Kind = Kind> = {
  [Each in K]: { readonly kind: Each; readonly name: string; readonly options: StepOptions[Each] };
}[K];

export interface Declaration {
  /** The names in the options and in the steps include the prefix. */
  readonly options: O.AppOptions;
  readonly steps: readonly Step[];
  /** In a test, a unique name for the source and the outbox table, so that tests can share a database. */
  readonly testId?: string;
}

export const stepsOf = <K extends Kind>({ steps }: Declaration, ...kinds: K[]): Step<K>[] =>
  steps.filter(({ kind }) => kinds.includes(kind as K)) as Step<K>[];

/** True if a topic holds the current row of each key, and not a history. */
export const isKeyed = (step: Step<'topic' | 'table' | 'view'>): boolean =>
  step.kind !== 'topic' || step.options.compact === true;

export const isExternal = (step: Step): boolean => step.kind === 'topic' && step.options.external === true;

/** The names by which the option `only` selects all parts of a kind. */
export const SELECTORS = { worker: 'workers', source: 'source', view: 'views', sink: 'sinks' };

const isTexts = (value: unknown): value is string[] =>
  Array.isArray(value) && value.every((each) => typeof each === 'string' && each !== '');
const names = rule('a list of names', isTexts);
const anObject = rule('an object', (value) => typeof value === 'object' && value !== null);
const schema = rule(
  'a Standard Schema, such as one of zod or Valibot, or typed<T>()',
  (value) => typeof Object(value)['~standard']?.validate === 'function',
);
/** The source, the scheduler or `streams()` checks these options, so only their names are checked here. */
const forwarded = <Name extends string>(...keys: Name[]): Rules<Record<Name, unknown>> =>
  Object.fromEntries(keys.map((key) => [key, checkedLater])) as Rules<Record<Name, unknown>>;

export const RESOURCE: Rules<O.ResourceOptions> = {
  partitions: integer(1, 2 ** 31 - 1),
  replicationFactor: integer(1, 32_767),
  endUsers: rule(
    '"own", "all" or a list of key patterns',
    (value) => value === 'own' || value === 'all' || (isTexts(value) && value.length > 0),
  ),
};
const STORED: Rules<O.StoredOptions> = {
  ...RESOURCE,
  configs: (value, path) =>
    'cleanup.policy' in Object(value)
      ? 'cleanup.policy cannot be set: tables and views are compacted, and so is a topic with compact: true'
      : anObject(value, path),
};
export const CAPTURE: Rules<O.CaptureOptions> = {
  table: rule('the name of one table', (value) => typeof value === 'string' && /^[^*]+$/.test(value)),
  ...forwarded('key', 'exclude', 'columns', 'primaryKey', 'only'),
  ...forwarded('unchangedToast', 'onMigration', 'onTruncate', 'snapshotVersion'),
};
export const STREAMS: Rules<Omit<O.ViewDeclaration, keyof O.StoredOptions | 'revision'>> = {
  onError: oneOf('stop', 'skip'),
  ...forwarded('consistent', 'codeVersion', 'acceptChanges', 'standbyReplicas', 'storage'),
};
const STORES: Rules<O.SinkStores> = {
  postgres: anObject,
  opensearch: anObject,
  elasticsearch: anObject,
  s3: anObject,
  gcs: anObject,
  hdfs: anObject,
};
const RULES: { [K in Kind]: Rules<StepOptions[K]> } = {
  topic: { ...STORED, value: schema, compact: ofType('boolean'), external: ofType('boolean') },
  queue: {
    ...RESOURCE,
    ...SETTINGS,
    value: schema,
    result: schema,
    progress: schema,
    track: ofType('boolean'),
    operator: ofType('boolean'),
  },
  schedule: forwarded(
    'queue',
    'value',
    'cron',
    'everyMs',
    'timeZone',
    'skipIfUnfinished',
    'key',
    'priority',
    'track',
  ),
  table: { ...STORED, ...CAPTURE, value: schema },
  outbox: { topics: names, queues: names, table: ofType('string') },
  view: { ...STORED, ...STREAMS, revision: ofType('string'), query: ofType('function') },
  sink: { ...STORES, ...forwarded('from', 'deadLetterTopic') },
  worker: {
    handler: ofType('function'),
    concurrency: WORKER.concurrency,
    timeoutMs: WORKER.timeoutMs,
    tracePerRun: WORKER.tracePerRun,
    onFailed: ofType('function'),
  },
};
const identifier = rule(
  'up to 40 lowercase letters, digits and underscores, starting with a letter',
  (value) => typeof value === 'string' && /^[a-z][a-z0-9_]{0,39}$/.test(value),
);
const DATABASE: Rules<O.DatabaseOptions> = {
  sourceName: identifier,
  ...forwarded('url', 'password', 'passwordFile', 'guard'),
  ...forwarded('onSlotLost', 'standbyMirror', 'walRetentionMs', 'startTimeoutMs'),
};
const APP: Rules<O.AppOptions> = {
  name: identifier,
  prefix: (value, path) => (value === '' ? undefined : identifier(value, path)),
  edition: editionRule,
  database: (value, path) => (typeof value === 'string' ? undefined : object(DATABASE)(value, path)),
  // Otherwise `apply`, `run`, `dev` and a test could each reach another cluster.
  client(value, path) {
    const key = ['bootstrap', 'oneAddress', 'clusterId', 'sasl', 'tls'].find((each) => each in Object(value));
    return key
      ? `${path}.${key} cannot be declared; set ODRADEK_BOOTSTRAP, ODRADEK_USER and ODRADEK_PASSWORD, or pass it to connect or run`
      : anObject(value, path);
  },
};

/** Returns the options that are set, among those that `rules` lists. */
export const picked = <T extends object, R extends object>(
  options: T,
  rules: R,
): Pick<T, keyof R & keyof T> =>
  Object.fromEntries(
    Object.entries(options).filter(([key, value]) => key in rules && value !== undefined),
  ) as T;

export const storesOf = (options: O.SinkDeclaration): (keyof O.SinkStores)[] =>
  Object.keys(picked(options, STORES)) as (keyof O.SinkStores)[];

export function newDeclaration(options: O.AppOptions): Declaration {
  const checked = (given: O.AppOptions, context = ''): O.AppOptions => {
    const problem = object(APP, { required: ['name', 'edition'] })(given, '');
    if (problem) throw new AppError('INVALID_CONFIG', `defineApp: ${context}${problem}`);
    return { ...given };
  };
  return { options: checked(prefixedOptions(checked(options)), 'with the prefix, '), steps: [] };
}

/** @throws AppError if the step is invalid, or does not fit the earlier ones */
export function withStep(declaration: Declaration, step: Step): Declaration {
  const unknown = (name: string) =>
    step.kind === 'worker' && name in SETTINGS
      ? `${name} applies to all workers; pass it to queue()`
      : undefined;
  const problem =
    object(RULES[step.kind], { required: ['value', 'query', 'handler'], unknown })(step.options, '') ??
    nameProblem(declaration, step) ??
    referenceProblem(declaration, step);
  if (problem) throw new AppError('INVALID_CONFIG', `${step.kind} ${shown(step.name)}: ${problem}`);
  return { ...declaration, steps: [...declaration.steps, step] };
}

function namesUsedBy({ kind, name }: Step): string[] {
  if (kind === 'queue') return Object.values(queueTopicNames(name));
  return kind === 'worker' || kind === 'schedule' || kind === 'outbox' ? [`${kind} ${name}`] : [name];
}

function nameProblem(declaration: Declaration, step: Step): string | undefined {
  // Each file of a declaration may add targets to the one outbox.
  if (step.kind === 'outbox') return undefined;
  if (typeof step.name !== 'string' || !/^[a-zA-Z0-9][\w.-]{0,99}$/.test(step.name))
    return 'the name must have up to 100 letters, digits, dots, underscores and hyphens, and start with a letter or digit';
  if (
    ['worker', 'view', 'sink'].includes(step.kind) &&
    Object.values(SELECTORS).includes(declaredName(declaration, step.name))
  )
    return 'the name is reserved for the option only';
  if (step.kind === 'queue') checkQueueName(step.name);
  const used = namesUsedBy(step);
  const rival = declaration.steps.find((each) => namesUsedBy(each).some((name) => used.includes(name)));
  return rival && `the name conflicts with the ${rival.kind} ${shown(rival.name)}`;
}

function referenceProblem(declaration: Declaration, { kind, name, options }: Step): string | undefined {
  const missing = (wanted: readonly string[], ...kinds: Kind[]): string | undefined => {
    const known = stepsOf(declaration, ...kinds).map((step) => step.name);
    return wanted
      .filter((each) => !known.includes(each))
      .map(
        (each) =>
          `no ${kinds.join(' or ')} ${shown(each)} is declared before it${didYouMean(String(each), known)}`,
      )
      .at(0);
  };
  const unwritable = (wanted: readonly string[]): string | undefined => {
    const external = declaration.steps.find((step) => isExternal(step) && wanted.includes(step.name));
    return external ? `the external topic ${external.name} can only be read` : missing(wanted, 'topic');
  };
  switch (kind) {
    case 'topic': {
      const [owned] = options.external ? Object.keys(picked(options, STORED)) : [];
      return owned && `${owned} of an external topic is set by its owner`;
    }
    case 'worker':
      return missing([name], 'queue');
    case 'schedule': {
      if ((options.cron === undefined) === (options.everyMs === undefined))
        return 'set either cron or everyMs';
      const queue = stepsOf(declaration, 'queue').find((step) => step.name === options.queue);
      if (queue) storable(queue.options.value, options.value, `the value of the schedule ${name}`);
      return missing([options.queue], 'queue');
    }
    case 'table':
      // The source has no schema, so a column that the schema omits would still reach the pages.
      return options.endUsers && !options.columns
        ? 'list the columns to capture, because end users would otherwise read every present and future column'
        : undefined;
    case 'outbox': {
      const { topics = [], queues = [], table } = options;
      if (topics.length + queues.length === 0) return 'set topics or queues';
      if (table && stepsOf(declaration, 'outbox').some((step) => (step.options.table ?? table) !== table))
        return 'an application has only one outbox table';
      return unwritable(topics) ?? missing(queues, 'queue');
    }
    case 'sink': {
      const { from, deadLetterTopic } = options;
      if (storesOf(options).length !== 1) return `set exactly one of ${Object.keys(STORES).join(', ')}`;
      return (
        missing([from], 'topic', 'table', 'view') ?? unwritable(deadLetterTopic ? [deadLetterTopic] : [])
      );
    }
    default:
      return undefined;
  }
}
