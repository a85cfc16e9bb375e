/** Checks that `apply` has prepared the cluster for a declaration. */

import { KafkaError, type Odradek, string } from '../../client/node.ts';
import type { Abortable } from '../../core/client/waiting.ts';
import { MARKS_TOPIC, type Mark, parseMark } from '../apply/mark.ts';
import { outboxModelOf, sourceConfigOf } from '../connector-configs.ts';
import { type Declaration, isExternal, stepsOf } from '../declaration.ts';
import { AppError } from '../errors.ts';

export async function readMark(
  client: Odradek,
  name: string,
  options?: Abortable,
): Promise<Mark | undefined> {
  const record = await client.get(MARKS_TOPIC, name, { ...options, value: string });
  return record && parseMark(record.value);
}

/** With ACLs, a target also requires its grant, or one message for it would stop the source. */
export function mayDeliverTo({ parts, grants }: Mark, kind: 'topic' | 'queue', name: string): boolean {
  const isGranted = grants.some(
    (grant) => grant.role === 'outbox' && (kind === 'topic' ? grant.write : grant.queue)?.includes(name),
  );
  return (isGranted || grants.length === 0) && parts.some((part) => part.kind === kind && part.name === name);
}

/** Accepts retired parts and other settings, because an old version must be able to restart during a deployment. */
export async function checkApplied(
  declaration: Declaration,
  client: Odradek,
  signal: AbortSignal | undefined,
): Promise<void> {
  const { name } = declaration.options;
  const notApplied = (problem: string, options?: ErrorOptions) =>
    new AppError('NOT_APPLIED', `${problem}; run "odradek apply FILE" first`, options);
  // Unlike a lookup, a description does not make a development node create the topic.
  const mark = await client
    .admin()
    .describeTopics([MARKS_TOPIC], { signal })
    .then(() => readMark(client, name, { signal }))
    .catch((cause: unknown) => {
      const code = cause instanceof KafkaError && cause.code;
      if (code === 'UNKNOWN_TOPIC_OR_PARTITION') return undefined;
      if (code !== 'TOPIC_AUTHORIZATION_FAILED') throw cause;
      throw notApplied(`the client's principal lacks the grants of the application ${name}`, {
        cause,
      });
    });
  if (!mark) throw notApplied(`the cluster does not have the application ${name}`);
  const source = sourceConfigOf(declaration)?.name;
  // Declared parts precede retired ones.
  const marked = mark.parts.find(({ kind }) => kind === 'source')?.name;
  if (source && marked && source !== marked)
    throw notApplied(
      `${name} was applied with the source ${marked}, but database.sourceName selects ${source}`,
    );
  // An interrupted apply may have claimed a topic without creating it.
  const created = mark.parts.filter(({ kind, topic, topicId }) => kind === 'external' || !topic || topicId);
  const applied = new Set(created.map((part) => `${part.kind} ${part.name}`));
  const missing = stepsOf(declaration, 'topic', 'queue', 'table', 'view', 'sink')
    .map((step) => `${isExternal(step) ? 'external' : step.kind} ${step.name}`)
    .filter((id) => !applied.has(id));
  const outbox = outboxModelOf(declaration);
  if (outbox && !applied.has('outbox outbox')) missing.push('outbox');
  for (const kind of ['topic', 'queue'] as const)
    for (const target of outbox?.[`${kind}s`] ?? [])
      if (!mayDeliverTo(mark, kind, target)) missing.push(`outbox target ${target}`);
  if (missing.length > 0) throw notApplied(`the cluster lacks these parts of ${name}: ${missing.join(', ')}`);
  // A newer version may have removed these.
  for (const step of stepsOf(declaration, 'schedule', 'worker'))
    if (!applied.has(`${step.kind} ${step.name}`))
      client
        .internalCluster()
        .warnOnce(`the ${step.kind} ${step.name} is not applied; run "odradek apply FILE"`);
}
