/** Runs statements through the caller's database driver. Drivers are recognized by shape, so none is imported. */

import { ClientError } from '../../core/client/errors.ts';

/**
 * A `pg` client, or the transaction object of postgres.js, Drizzle, Kysely, Prisma, TypeORM (its manager or
 * `QueryRunner`), pg-promise, Knex or Sequelize.
 */
export type OutboxTransaction =
  | Readonly<Record<'query', (text: string, values: string[]) => unknown>>
  | Readonly<Record<'unsafe' | 'array', unknown>>
  | Readonly<Record<'execute' | 'rollback', unknown>>
  | Readonly<Record<'executeQuery', unknown>>
  | Readonly<Record<'$executeRawUnsafe', unknown>>
  | Readonly<Record<'raw' | 'commit', unknown>>
  | Readonly<Record<'afterCommit' | 'commit', unknown>>;

type Continuation = (result: unknown) => Promise<void>;

export interface Driver {
  /** Runs a statement. Its only parameter is `$1`, and holds base64. */
  run(sql: string, base64: string): unknown;
  /** Like `run`, but a statement that `next` issues at once precedes those that the caller has queued meanwhile. */
  runThen?: ((sql: string, base64: string, next: Continuation) => Promise<void>) | undefined;
  /** What the caller should pass instead of an object that is outside a transaction. */
  readonly remedy: string;
  /** True if the object can never be in a transaction. */
  readonly isPool?: boolean;
  /** True for the caller's own `query` function. */
  readonly isCustom?: boolean;
  /** True if statements run in the order of the calls, even if the earlier ones are not awaited. */
  readonly isOrdered?: boolean;
  /** True if the next statement is certain to run in a transaction. */
  isInTransaction?(): boolean;
  /** Within `next` of `runThen`, whether that statement ran in a transaction. Undefined if the driver cannot tell. */
  wasInTransaction?(): boolean | undefined;
  /** True if the transaction has ended, and the driver would reject a statement. */
  isFinished?(): boolean;
}

const memberOf = (object: unknown, name: string): unknown => Reflect.get(Object(object), name);

const callOn = (object: unknown, name: string, ...args: unknown[]): unknown =>
  Reflect.apply(memberOf(object, name) as () => unknown, object, args);

/**
 * An instance of TypeORM or Sequelize is not `isPool`, because an extension can route its statements to the
 * transaction of the current async context. Only the server can tell.
 */
export function driverOf(transaction: OutboxTransaction): Driver {
  const member = (name: string): unknown => memberOf(transaction, name);
  const has = (name: string): boolean => typeof member(name) === 'function';
  const call = (name: string, ...args: unknown[]): unknown => callOn(transaction, name, ...args);

  if (has('$executeRawUnsafe'))
    return {
      run: (sql, base64) =>
        call(has('$queryRawUnsafe') ? '$queryRawUnsafe' : '$executeRawUnsafe', sql, base64),
      remedy: 'the tx of prisma.$transaction(async (tx) => ...)',
      isPool: has('$connect'),
    };
  if (has('executeQuery'))
    return {
      run(sql, base64) {
        const query = { kind: 'RawNode', sqlFragments: [sql], parameters: [] };
        return call('executeQuery', { sql, parameters: [base64], query, queryId: { queryId: 'outbox' } });
      },
      remedy: 'the tx of db.transaction().execute(async (tx) => ...)',
      isPool: !member('isTransaction'),
    };
  if (has('unsafe'))
    return {
      run: (sql, base64) => call('unsafe', sql, [base64]),
      remedy: 'the tx of sql.begin(async (tx) => ...)',
      isPool: !has('savepoint') && !has('release'),
    };
  if (has('execute'))
    return {
      // Drizzle binds parameters only through its own classes. Base64 has no character that could end the literal.
      run: (sql, base64) => call('execute', sql.replace('$1', `'${base64}'`)),
      remedy: 'the tx of db.transaction(async (tx) => ...)',
      isPool: !has('rollback'),
    };
  if (has('raw') && has('queryBuilder'))
    return {
      run: (sql, base64) => call('raw', sql.replace('$1', '?'), [base64]),
      remedy: 'the tx of knex.transaction(async (tx) => ...)',
      isFinished: () => has('isCompleted') && call('isCompleted') === true,
    };
  const sequelize = has('afterCommit') ? member('sequelize') : has('getQueryInterface') && transaction;
  if (sequelize)
    return {
      run: (sql, base64) =>
        callOn(sequelize, 'query', sql, {
          bind: [base64],
          ...(sequelize !== transaction && { transaction }),
        }),
      remedy: 'the tx of sequelize.transaction(async (tx) => ...)',
      isFinished: () => member('finished') !== undefined,
    };
  if (!has('query'))
    throw new ClientError(
      'INVALID_CONFIG',
      'outbox: pass a pg client, or a transaction of postgres.js, Drizzle, Kysely, Prisma, TypeORM, pg-promise, Knex or Sequelize',
    );
  const run: Driver['run'] = (sql, base64) => call('query', sql, [base64]);
  if (has('getRepository') || has('startTransaction'))
    return {
      run,
      remedy:
        'the manager of dataSource.transaction(async (manager) => ...), or a QueryRunner after startTransaction()',
      isFinished: () => memberOf(member('queryRunner') ?? transaction, 'isReleased') === true,
    };
  if (has('txIf'))
    return {
      run,
      remedy: 'the tx of db.tx(async (tx) => ...)',
      isFinished: () => memberOf(member('ctx'), 'finish') !== undefined,
    };
  const isPool = member('totalCount') !== undefined;
  const queue = member('_queryQueue') ?? (has('escapeLiteral') && member('queryQueue'));
  // A stub of `query` would never call back.
  const isStubbed = member('_connected') !== true || Object.hasOwn(transaction, 'query');
  const isQueued = Array.isArray(queue) && !member('pipeline') && !isStubbed;
  if (isPool || has('escapeLiteral'))
    return {
      run,
      runThen: isQueued ? (...args) => runAheadOf(queue, transaction, ...args) : undefined,
      wasInTransaction: () =>
        isQueued && has('getTransactionStatus') ? call('getTransactionStatus') === 'T' : undefined,
      remedy: 'the client from pool.connect() that ran BEGIN',
      isPool,
      isOrdered: !isPool,
      // The status is outdated while a statement runs, which may be a ROLLBACK.
      isInTransaction: () =>
        member('readyForQuery') === true &&
        has('getTransactionStatus') &&
        call('getTransactionStatus') === 'T',
    };
  return {
    run,
    remedy: 'a query function that runs every statement on the connection that ran BEGIN',
    isCustom: true,
  };
}

/**
 * A `pg` client sends its next queued statement right after a callback, and before the reaction to a promise. It has
 * no public way to put a statement first, so its queue is set aside while `next` runs.
 */
function runAheadOf(
  queue: unknown[],
  client: unknown,
  sql: string,
  base64: string,
  next: Continuation,
): Promise<void> {
  return new Promise((resolve, reject) => {
    let hasResult = false;
    const onResult = (error: unknown, result?: unknown): void => {
      if (hasResult) return;
      hasResult = true;
      const waiting = queue.splice(0);
      resolve(error ? Promise.reject(error) : next(result));
      for (const query of waiting) queue.push(query);
    };
    // A wrapper of `query` may drop the callback and return a promise.
    const returned = callOn(client, 'query', sql, [base64], onResult);
    if (typeof memberOf(returned, 'then') === 'function')
      Promise.resolve(returned).then((result) => result && onResult(undefined, result), reject);
  });
}
