/** Emits a logical message through the caller's transaction. Drivers are recognized by shape, so none is imported. */

import { ClientError } from '../../client/errors.ts';

/** A `pg` client, or the transaction object of postgres.js, Drizzle, Kysely or Prisma. */
export type OutboxTransaction =
  | Readonly<Record<'query', (text: string, values: string[]) => unknown>>
  | Readonly<Record<'unsafe' | 'array', unknown>>
  | Readonly<Record<'execute' | 'rollback', unknown>>
  | Readonly<Record<'executeQuery', unknown>>
  | Readonly<Record<'$executeRawUnsafe', unknown>>;

/**
 * Returns a function that emits a message, given as base64 so that the database's encoding cannot alter it.
 * `prefix` must match `PREFIX_PATTERN`.
 */
export function emitterOf(transaction: OutboxTransaction, prefix: string): (base64: string) => unknown {
  const member = (name: string): unknown => Reflect.get(Object(transaction), name);
  const has = (name: string): boolean => typeof member(name) === 'function';
  const call = (name: string, ...args: unknown[]): unknown =>
    Reflect.apply(member(name) as () => unknown, transaction, args);
  // The cast is for Prisma, which cannot read a pg_lsn.
  const statement = (content: string): string =>
    `SELECT pg_logical_emit_message(true, '${prefix}', decode(${content}, 'base64'))::text`;
  const sql = statement('$1');

  if (has('$executeRawUnsafe')) {
    if (has('$connect')) throw outsideTransaction('the tx of prisma.$transaction(async (tx) => ...)');
    return (base64) => call('$executeRawUnsafe', sql, base64);
  }
  if (has('executeQuery')) {
    if (!member('isTransaction'))
      throw outsideTransaction('the tx of db.transaction().execute(async (tx) => ...)');
    const query = { kind: 'RawNode', sqlFragments: [sql], parameters: [] };
    return (base64) =>
      call('executeQuery', { sql, parameters: [base64], query, queryId: { queryId: 'outbox' } });
  }
  if (has('unsafe')) {
    if (!has('savepoint') && !has('release'))
      throw outsideTransaction('the tx of sql.begin(async (tx) => ...)');
    return (base64) => call('unsafe', sql, [base64]);
  }
  if (has('execute')) {
    if (!has('rollback')) throw outsideTransaction('the tx of db.transaction(async (tx) => ...)');
    // Drizzle binds parameters only through its own classes. Base64 has no character that could end the literal.
    return (base64) => call('execute', statement(`'${base64}'`));
  }
  if (!has('query'))
    throw new ClientError(
      'INVALID_CONFIG',
      'outbox: pass a pg client, or a transaction of postgres.js, Drizzle, Kysely or Prisma',
    );
  if (member('totalCount') !== undefined)
    throw outsideTransaction('the client from pool.connect() that ran BEGIN');
  return (base64) => call('query', sql, [base64]);
}

const outsideTransaction = (remedy: string): ClientError =>
  new ClientError(
    'INVALID_CONFIG',
    `outbox: a pool would send the message outside your transaction; pass ${remedy}`,
  );
