/** Binds the client's objects and the outbox to the names and schemas of a declaration. */

import { bytes, ClientError, Odradek, type Producer, string } from '../client/node.ts';
import { type OutboxTransaction, outbox, type TransactionOutbox } from '../connectors/outbox/index.ts';
import type { Declared } from '../core/client/declared.ts';
import { clientOptionsOf } from '../core/client/environment.ts';
import { shown } from '../core/client/option-rules.ts';
import type { TextOrBytes } from '../core/client/serde.ts';
import { asError } from '../core/platform/as-error.ts';
import { environment } from '../core/platform/process/environment.ts';
import { environmentToken } from '../core/platform/process/token.ts';
import type { DeclaredQueues, Guard } from '../queues/client/guard.ts';
import { rowSchemaOf } from './captured-rows.ts';
import { outboxModelOf } from './connector-configs.ts';
import { type Declaration, isKeyed, picked, type Step, stepsOf } from './declaration.ts';
import { AppError } from './errors.ts';
import type { ConnectOptions } from './options.ts';
import { clusterName, declaredName } from './prefix.ts';
import { serdeOf, storable, UNCHECKED } from './schema.ts';
import type { Handles, Reader, TopicHandle } from './types.ts';

export function clientOf({ options, testId }: Declaration, overrides?: ConnectOptions): Odradek<2027> {
  const { name: clientId, client, edition } = options;
  const defined = (given = {}) =>
    Object.fromEntries(Object.entries(given).filter(([, value]) => value !== undefined));
  const env = testId ? {} : environment();
  const hasCredentials = overrides?.sasl || env.ODRADEK_USER;
  const token =
    !hasCredentials && environmentToken(env, (problem) => new AppError('INVALID_CONFIG', problem));
  return new Odradek({
    clientId,
    ...clientOptionsOf(env),
    ...(token && { sasl: { token } }),
    ...defined(client),
    ...defined(overrides),
    edition,
  });
}

/** `run` passes no guards, because it has checked that its application is applied. */
export function handlesOf<D extends Declared>(
  declaration: Declaration,
  client: Odradek<2027>,
  guardOf?: (topic: string) => Guard,
): Handles<D> {
  const guards = new Map(stepsOf(declaration, 'topic', 'queue').map(({ name }) => [name, guardOf?.(name)]));
  // The producer keeps the order and the limits of the records that wait for their serializer.
  const producer = client.producer({ value: { ...bytes, prepare: (topic) => guards.get(topic)?.() } });
  const declared = declaredQueuesOf(declaration, client, guards);
  const byName = <S extends Step>(steps: S[], handleOf: (step: S) => unknown) =>
    Object.fromEntries(steps.map((step) => [declaredName(declaration, step.name), handleOf(step)])) as never;
  return {
    client,
    topics: byName(stepsOf(declaration, 'topic'), (step) => ({
      ...readerOf(declaration, client, step),
      // A test stands in for the owner of an external topic.
      send:
        step.options.external && !declaration.testId
          ? () =>
              Promise.reject(
                new AppError('INVALID_CONFIG', `the external topic ${step.name} can only be read`),
              )
          : senderOf(producer, step, guards.get(step.name)),
    })),
    // Results have no serde, because pages could then not read them. The worker checks them.
    queues: byName(stepsOf(declaration, 'queue'), ({ name, options }) =>
      client.queue(name, {
        ...picked(options, { track: true, partitions: true, replicationFactor: true }),
        guard: guards.get(name),
        declared,
        ...(options.value !== UNCHECKED && { value: serdeOf(options.value, `a job of ${name}`) }),
      }),
    ),
    tables: byName(stepsOf(declaration, 'table'), (step) => readerOf(declaration, client, step)),
    views: byName(stepsOf(declaration, 'view'), (step) => readerOf(declaration, client, step)),
    outboxOf: (transaction) => outboxOf(declaration, transaction),
  };
}

function readerOf(
  declaration: Declaration,
  client: Odradek<2027>,
  { kind, name, options }: Step<'topic' | 'table' | 'view'>,
): Reader<unknown> {
  const schema = kind === 'view' ? UNCHECKED : options.value;
  const value = serdeOf(kind === 'table' ? rowSchemaOf(schema, name) : schema, `a record of ${name}`);
  return {
    get: (key, given) => client.get<string, unknown>(name, key, { ...given, key: string, value }),
    table: (given) => client.table(name, { ...given, value }),
    subscribe: (given) => client.subscribe(name, { ...given, value }),
    consumer(given) {
      const consumer = client.consumer({
        ...given,
        group: clusterName(declaration, given?.group),
        key: string,
        value,
      });
      consumer.subscribe(name);
      return consumer;
    },
  };
}

function senderOf(
  producer: Producer<TextOrBytes, Uint8Array>,
  { name: topic, options }: Step<'topic'>,
  guard: Guard | undefined,
): TopicHandle<unknown>['send'] {
  const serde = serdeOf(options.value, `a record of ${topic}`);
  const encoded = (value: unknown): Uint8Array | null => {
    try {
      return value === null ? null : serde.serialize(value, topic);
    } catch (cause) {
      throw new ClientError('SERIALIZATION_FAILED', asError(cause).message, { cause });
    }
  };
  return async (record, { transaction, ...limits } = {}) => {
    const sent = (transaction ?? producer).send({ ...record, topic, value: encoded(record.value) }, limits);
    // A transaction has a producer of its own, and is aborted by the rejection.
    if (transaction) return (await Promise.all([sent, guard?.()]))[0];
    return sent.catch((error: Error) =>
      Promise.reject(error.cause instanceof AppError ? error.cause : error),
    );
  };
}

export function outboxOf(
  declaration: Declaration,
  transaction: OutboxTransaction,
): Omit<TransactionOutbox, 'bullmq'> {
  const { edition, client } = declaration.options;
  const model = outboxModelOf(declaration);
  if (!model)
    throw new AppError(
      'INVALID_CONFIG',
      'outboxOf: declare an outbox first, with outbox({ topics, queues })',
    );
  const messages = outbox(transaction, {
    edition,
    table: model.table,
    ...(client?.tracing && { tracing: client.tracing }),
  });
  const target = <K extends 'topic' | 'queue'>(kind: K, declared: string): Step<K> => {
    const name = clusterName(declaration, declared);
    const step = stepsOf(declaration, kind).find((each) => each.name === name);
    if (step && model[`${kind}s`].includes(name)) return step;
    throw new AppError(
      'INVALID_CONFIG',
      `outbox: the ${kind} ${shown(declared)} is not in outbox({ ${kind}s })`,
    );
  };
  const job = (queue: string, value: unknown) =>
    storable(target('queue', queue).options.value, value, `a job of ${queue}`);
  return {
    async send(record) {
      const { topic, key = null, value } = record;
      const step = target('topic', topic);
      // The source would notice only after the commit.
      if (key === null && isKeyed(step))
        throw new AppError('INVALID_VALUE', `the compacted topic ${topic} requires a key`);
      await messages.send({
        ...record,
        topic: step.name,
        value: value === null ? null : storable(step.options.value, value, `a record of ${topic}`),
      });
    },
    async add(queue, value, options) {
      const hasId = (options?.jobId ?? options?.deduplication ?? options?.id) !== undefined;
      const { name, options: declared } = target('queue', queue);
      await messages[declared.track && !hasId ? 'addWithReceipt' : 'add'](name, job(queue, value), options);
    },
    addWithReceipt: async (queue, value, options) =>
      messages.addWithReceipt(target('queue', queue).name, job(queue, value), options),
  };
}

/** Checks the children of a flow, which name their queues as text, against a declaration. */
function declaredQueuesOf(
  declaration: Declaration,
  client: Odradek<2027>,
  guards: ReadonlyMap<string, Guard | undefined>,
): DeclaredQueues {
  const schemas = new Map(stepsOf(declaration, 'queue').map(({ name, options }) => [name, options.value]));
  return {
    nameOf(queue) {
      const name = clusterName(declaration, queue);
      if (schemas.has(name)) return name;
      const known = Array.from(schemas.keys(), (each) => declaredName(declaration, each));
      const problem = `A child of a flow names the queue ${shown(queue)}, which is not declared. Use one of ${known.join(', ')}, or pass client.queue(name) for a queue outside the application`;
      // Without its prefix, the name may be a queue of another environment.
      if (declaration.options.prefix) throw new AppError('INVALID_CONFIG', problem);
      client.internalCluster().warnOnce(problem);
      return queue;
    },
    checkOwner: (name) => guards.get(name)?.(),
    valueIn: (name, value) => storable(schemas.get(name) ?? UNCHECKED, value, `a job of ${name}`),
  };
}
