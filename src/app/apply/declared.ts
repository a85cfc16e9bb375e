/** Derives the parts of an application, and the least roles that they need, from its model. Pure. */

import { queueTopicNames } from '../../queues/client/names.ts';
import type { AppModel, ResourceModel } from '../model.ts';
import { MARKS_TOPIC, type MarkedGrant, type MarkedPart, type PartKind } from './mark.ts';
import type { Declared, DeclaredPart } from './types.ts';

type Role = Omit<MarkedGrant, 'principal'>;

export function declaredOf(model: AppModel, principal: string, issuer: string | undefined): Declared {
  const parts = partsOf(model);
  const own = parts.length > 0 ? [...rolesOf(model)].map((role) => ({ principal, ...role })) : [];
  const exposed = issuer === undefined ? [] : parts.flatMap((part) => endUserGrantOf(part, issuer) ?? []);
  return { name: model.name, principal, issuer, parts, grants: [...own, ...exposed] };
}

function partsOf(model: AppModel): DeclaredPart[] {
  const { topics, queues, tables, views, schedules, sinks, outbox, source, externalTopics = [] } = model;
  const ids = new Map(
    Object.entries({ topic: topics, table: tables, view: views }).flatMap(([kind, all]) =>
      all.map(({ name }) => [name, `${kind}:${name}`] as const),
    ),
  );
  const inputOf = (name: string) => ids.get(name) ?? `external:${name}`;
  const part = (kind: PartKind, name: string, rest: Partial<MarkedPart>): MarkedPart => ({
    kind,
    name,
    inputs: [],
    ...rest,
  });
  const resource = (kind: PartKind, { name, endUsers }: ResourceModel, rest: Partial<MarkedPart>) =>
    part(kind, name, { topic: name, endUsers: typeof endUsers === 'object' ? 'own' : endUsers, ...rest });
  const writersOf = (name: string) => [
    ...(outbox?.topics.includes(name) || outbox?.queues.includes(name) ? ['outbox:outbox'] : []),
    ...schedules.filter(({ queue }) => queue === name).map((schedule) => `schedule:${schedule.name}`),
  ];

  const parts: DeclaredPart[] = externalTopics.map((name) => ({
    part: part('external', name, { topic: name }),
    isCompacted: model.compactedExternals?.includes(name) ?? false,
  }));
  if (source !== undefined)
    parts.push({
      part: part('source', source, {
        source,
        auxiliary: [`${source}.dead-letters`, `${source}.source-state`],
      }),
    });
  if (outbox) parts.push({ part: part('outbox', 'outbox', { source, table: outbox.table }) });
  for (const topic of tables)
    parts.push({
      topic,
      part: resource('table', topic, { source, table: topic.table, columns: topic.columns }),
    });
  for (const topic of topics)
    parts.push({ topic, part: resource('topic', topic, { inputs: writersOf(topic.name) }) });
  for (const queue of queues) {
    const { normal: name, ...others } = queueTopicNames(queue.name);
    const auxiliary = [...Object.values(others), `${others.dead}.removed`];
    parts.push({
      queue,
      part: resource('queue', queue, { inputs: writersOf(name), group: name, auxiliary }),
    });
    if (queue.hasWorker) parts.push({ part: part('worker', name, { inputs: [`queue:${name}`] }) });
  }
  for (const schedule of schedules) {
    const timing = JSON.stringify(Object.entries(schedule.options).sort());
    parts.push({ schedule, part: part('schedule', schedule.name, { queue: schedule.queue, timing }) });
  }
  for (const topic of views)
    parts.push({
      topic,
      part: resource('view', topic, { inputs: topic.inputs.map(inputOf), group: topic.applicationId }),
    });
  for (const { name, from, group, deadLetterTopic } of sinks)
    parts.push({ part: part('sink', name, { inputs: [inputOf(from)], group, deadLetterTopic }) });
  return parts;
}

/** A source gets one grant per target, so that the others stay as they are when one is added or removed. */
function* rolesOf(model: AppModel): Generator<Role> {
  const { source = '', outbox, externalTopics = [] } = model;
  const on = (resource: 'topic' | 'group', name: string) => ({ resource, name, pattern: 'literal' as const });
  // This is the one role that is limited to keys, which hides the marks of other applications.
  yield {
    role: 'end-users',
    name: MARKS_TOPIC,
    keys: [model.name],
    also: [{ operation: 'read', resource: 'group', name: `${model.name}.`, pattern: 'prefixed' }],
  };
  for (const { name } of model.topics) yield { role: 'producer', name };
  for (const { name } of [...model.topics, ...model.tables, ...model.views])
    yield { role: 'consumer', name, also: [{ operation: 'describeConfigs', ...on('topic', name) }] };
  for (const name of externalTopics) yield { role: 'consumer', name };
  // With the option `queue`, a caller may let its status topic deliver the jobs of a flow to other queues.
  for (const { name, hasWorker } of model.queues)
    yield hasWorker ? { role: 'worker', name } : { role: 'caller', name, queue: [name] };
  for (const { name, operator } of model.queues) if (operator) yield { role: 'operator', name };
  for (const { name } of model.tables) yield { role: 'source', name: source, write: [name] };
  for (const name of outbox?.topics ?? []) yield { role: 'outbox', name: source, write: [name] };
  for (const name of outbox?.queues ?? []) yield { role: 'outbox', name: source, queue: [name] };
  // An instance resets a view whose structure has changed, which deletes its group.
  for (const { name, applicationId: id, inputs } of model.views)
    yield {
      role: 'streams',
      name: id,
      read: [...inputs, name],
      write: [name],
      also: [{ operation: 'delete', ...on('group', id) }],
    };
  for (const { group, from, deadLetterTopic } of model.sinks)
    yield {
      role: 'sink',
      name: group,
      read: [from],
      ...(deadLetterTopic && { 'dead-letters': [deadLetterTopic] }),
    };
}

function endUserGrantOf({ part, topic, queue }: DeclaredPart, issuer: string): MarkedGrant | undefined {
  const { endUsers } = topic ?? queue ?? {};
  if (endUsers === undefined || endUsers.length === 0) return undefined;
  const { name } = part;
  const common = { principal: `User@${issuer}:*`, exposes: name };
  if (endUsers === 'all') return { ...common, role: 'consumer', name };
  return {
    ...common,
    role: queue ? 'job-progress' : 'end-users',
    name,
    ...(endUsers !== 'own' && { keys: endUsers }),
  };
}
