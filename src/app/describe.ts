/** Derives the plain model of a declaration. */

import { SETTINGS } from '../queues/client/options.ts';
import { outboxModelOf, sinkConfigOf, sourceConfigOf } from './connector-configs.ts';
import {
  type Declaration,
  isExternal,
  isKeyed,
  picked,
  RESOURCE,
  type Step,
  stepsOf,
} from './declaration.ts';
import type { AppModel, ResourceModel, ScheduleModel, SinkModel, TopicModel, ViewModel } from './model.ts';
import { parsed, throughJson } from './schema.ts';

/** The limit that a source gives the topics that it creates itself. */
const ROW_BYTES_MAX = 32 * 2 ** 20;
const MIN_ISR = 'min.insync.replicas';

export async function modelOf(declaration: Declaration): Promise<AppModel> {
  const outbox = outboxModelOf(declaration);
  const source = sourceConfigOf(declaration)?.name;
  const workers = stepsOf(declaration, 'worker').map(({ name }) => name);
  const views = await Promise.all(stepsOf(declaration, 'view').map((step) => viewOf(declaration, step)));
  const viewed = new Set(views.flatMap(({ inputs }) => inputs));
  return {
    name: declaration.options.name,
    edition: declaration.options.edition,
    topics: stepsOf(declaration, 'topic')
      .filter((step) => !isExternal(step))
      .map((step) => topicOf(step, viewed.has(step.name))),
    externalTopics: declaration.steps.filter(isExternal).map(({ name }) => name),
    compactedExternals: stepsOf(declaration, 'topic')
      .filter((step) => isExternal(step) && isKeyed(step))
      .map(({ name }) => name),
    queues: stepsOf(declaration, 'queue').map(({ name, options }) => ({
      name,
      ...picked(options, RESOURCE),
      settings: picked(options, SETTINGS),
      track: options.track ?? false,
      ...(options.operator && { operator: true }),
      hasWorker: workers.includes(name),
    })),
    schedules: stepsOf(declaration, 'schedule').map((step) => scheduleOf(declaration, step)),
    tables: stepsOf(declaration, 'table').map((step) => ({
      ...topicOf(step),
      table: step.options.table ?? step.name,
      ...(step.options.columns && { columns: step.options.columns }),
    })),
    views,
    sinks: stepsOf(declaration, 'sink').map((step) => sinkOf(declaration, step)),
    ...(outbox && { outbox }),
    ...(source && { source }),
  };
}

export function topicOf(step: Step<'topic' | 'table' | 'view'>, isViewed = false): TopicModel {
  const configs = {
    ...(isKeyed(step) && { 'cleanup.policy': 'compact', 'key.index.enable': true }),
    ...(step.kind === 'table' && { 'max.message.bytes': ROW_BYTES_MAX }),
    // A changed view is computed again from all records.
    ...(isViewed && !isKeyed(step) && { 'retention.ms': -1 }),
    ...step.options.configs,
  };
  return {
    name: step.name,
    ...picked(step.options, RESOURCE),
    configs: Object.fromEntries(Object.entries(configs).map(([key, value]) => [key, String(value)])),
  };
}

function scheduleOf(declaration: Declaration, { name, options }: Step<'schedule'>): ScheduleModel {
  const { queue, value, ...timing } = options;
  const [{ options: declared }] = stepsOf(declaration, 'queue').filter((step) => step.name === queue);
  return {
    name,
    queue,
    value: throughJson(parsed(declared.value, value, `the value of the schedule ${name}`)),
    options: { ...(declared.track && { track: true }), ...timing },
  };
}

async function viewOf(declaration: Declaration, step: Step<'view'>): Promise<ViewModel> {
  const { applicationIdOf, outlineOf } = await import('./view-topology.ts');
  return {
    ...topicOf(step),
    applicationId: applicationIdOf(declaration, step),
    inputs: outlineOf(declaration, step).inputs,
  };
}

function sinkOf(declaration: Declaration, step: Step<'sink'>): SinkModel {
  const { kind, group, deadLetterTopic } = sinkConfigOf(declaration, step);
  return {
    name: step.name,
    kind,
    from: step.options.from,
    group,
    ...(deadLetterTopic && { deadLetterTopic }),
  };
}

/** Lowers the replication that a declaration asks for in production to what a development or test cluster can give. */
export function fittedTo(model: AppModel, nodes: number): AppModel {
  const lowered = <R extends ResourceModel>(resource: R): R =>
    (resource.replicationFactor ?? 0) > nodes ? { ...resource, replicationFactor: nodes } : resource;
  const loweredTopic = <T extends TopicModel>(topic: T): T =>
    Number(topic.configs[MIN_ISR]) > nodes
      ? lowered({ ...topic, configs: { ...topic.configs, [MIN_ISR]: `${nodes}` } })
      : lowered(topic);
  const { topics, queues, tables, views } = model;
  return {
    ...model,
    topics: topics.map(loweredTopic),
    queues: queues.map(lowered),
    tables: tables.map(loweredTopic),
    views: views.map(loweredTopic),
  };
}
