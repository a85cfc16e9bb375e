/**
 * Writes a message to the WAL or to a table, and tells the caller if no source or no transaction covers it.
 *
 * The database decides for each message, because a transaction object does not show which database it belongs to.
 * No statement needs a setting, a lock or a savepoint, so all work behind a pooler.
 */

import { ClientError } from '../../core/client/errors.ts';
import { EDITION } from '../../core/platform/editions.ts';
import type { Driver } from './drivers.ts';
import { WAL_STATES } from './readers.ts';
import {
  ABORT,
  ASSIGN_XID,
  READ_XID,
  type Report,
  rejectionIn,
  reportIn,
  tableStatement,
  type WalWrite,
  walStatement,
} from './statements.ts';
import { NO_REPORT, Throttle, unreadProblem, warn } from './warnings.ts';

/** Reading `pg_locks` briefly blocks the server's lock manager, so only a sample of the messages does it. */
const claimChecks = new Throttle(1_000);

interface EmitterOptions extends WalWrite {
  /** Must match `TABLE_PATTERN`. */
  readonly table: string | undefined;
  /** If undefined, a message outside a transaction is sent with a warning. */
  readonly requireTransaction: boolean | undefined;
}

/** Returns a message as base64. A table requires JSON in ASCII. */
export type Encoded = (isAscii: boolean) => string;

export class Emitter {
  readonly #driver: Driver;
  readonly #options: EmitterOptions;

  constructor(driver: Driver, options: EmitterOptions) {
    this.#driver = driver;
    this.#options = options;
    if (options.requireTransaction && driver.isPool)
      throw this.#outside('a pool would send the message outside your transaction');
  }

  /** Issues its first statement synchronously, so that it precedes the caller's next one. */
  async emit(message: Encoded): Promise<void> {
    const driver = this.#driver;
    const { table, prefix, requireTransaction } = this.#options;
    const base64 = message(table !== undefined);
    if (requireTransaction !== false && driver.isFinished?.())
      throw this.#outside('the transaction has already ended');
    const needsCheck = requireTransaction !== false && driver.isInTransaction?.() !== true;
    const isGuarded = needsCheck && requireTransaction === true;
    try {
      const assigned = isGuarded && driver.run(ASSIGN_XID, '');
      // A COMMIT that the caller queues next must not overtake the message.
      if (isGuarded && !driver.isOrdered) await assigned;
      const written =
        table === undefined
          ? this.#writeToWal(message, base64, isGuarded, needsCheck && !isGuarded)
          : this.#insert(table, base64, isGuarded);
      await Promise.all([driver.isOrdered && assigned, written]);
    } catch (cause) {
      const reason = rejectionIn(cause);
      if (reason === undefined || reason === 'read') throw cause;
      if (reason === 'autocommit')
        throw this.#outside('no transaction is open, so a rollback could not undo the message', { cause });
      throw new ClientError('INVALID_CONFIG', `outbox: ${unreadProblem(reason, prefix)}`, { cause });
    }
  }

  async #writeToWal(
    message: Encoded,
    base64: string,
    isGuarded: boolean,
    warnsOutside: boolean,
  ): Promise<void> {
    const driver = this.#driver;
    const sql = walStatement(this.#options, isGuarded);
    const next = (result: unknown): Promise<void> => this.#finish(message, result, warnsOutside);
    await (driver.runThen?.(sql, base64, next) ?? next(await driver.run(sql, base64)));
  }

  /** Acts on the report of the WAL's statement, with at most one more statement. */
  async #finish(message: Encoded, result: unknown, warnsOutside: boolean): Promise<void> {
    const driver = this.#driver;
    const { prefix } = this.#options;
    const report = reportIn(result);
    if (!report) return this.#onNoReport(result);
    const { database, xid, hadXid, rank = 0 } = report;
    const [table, ...others] = report.tables ?? [];
    const state = WAL_STATES[rank] ?? 'read';
    // Undefined until a further statement shows whether it has the same transaction.
    let isInside = !warnsOutside || hadXid || driver.wasInTransaction?.();
    if (table !== undefined && others.length === 0) {
      const inserted = await this.#insert(table, message(true), false, Number(xid));
      isInside ??= !inserted || inserted.xid === xid;
    } else {
      if (state !== 'read')
        warn(
          database,
          `a message is lost: ${unreadProblem(state, prefix, report.tables ?? [])}. Edition ${EDITION} rejects such a call`,
        );
      isInside ??= !driver.isPool && (await this.#isStillIn(xid));
    }
    if (!isInside)
      warn(
        database,
        `a message was sent outside a transaction, so no rollback can undo it. Pass ${driver.remedy}, or set requireTransaction to true (reject such a call, as edition ${EDITION} does) or false (allow it)`,
      );
  }

  async #onNoReport(result: unknown): Promise<void> {
    const { requireSource } = this.#options;
    if (requireSource) {
      // The message may have been written, so the transaction must not commit after a rejected call.
      await Promise.allSettled([this.#driver.run(ABORT, '')]);
      throw new ClientError('INVALID_CONFIG', `outbox: ${NO_REPORT}`);
    }
    // The statement always returns a row, so an empty result comes from a test double.
    if (requireSource === undefined && Object(result).rows?.length !== 0)
      warn('', `${NO_REPORT}, or set requireSource: false`);
  }

  async #isStillIn(xid: number | null): Promise<boolean> {
    try {
      return reportIn(await this.#driver.run(READ_XID, ''))?.xid === xid;
    } catch {
      // The message has been written, so its call must not fail. A driver rejects a statement after the commit.
      return true;
    }
  }

  async #insert(
    table: string,
    base64: string,
    isGuarded: boolean,
    xid?: number,
  ): Promise<Report | undefined> {
    const driver = this.#driver;
    // A function that has only ever received an INSERT may reject rows, as `none` of pg-promise does.
    const mayReturnRows = !driver.isCustom || isGuarded || xid !== undefined;
    const checksClaim = mayReturnRows && this.#options.requireSource !== false && claimChecks.pass(table) > 0;
    const report = reportIn(await driver.run(tableStatement({ table, isGuarded, checksClaim, xid }), base64));
    if (report?.isClaimed === false)
      warn(
        report.database,
        `no source is connected to the table ${table}, so its messages wait there. Start a source with this outbox.table`,
      );
    return report;
  }

  #outside(problem: string, options?: ErrorOptions): ClientError {
    return new ClientError(
      'INVALID_CONFIG',
      `outbox: ${problem}; pass ${this.#driver.remedy}, or set requireTransaction: false to send without a transaction`,
      options,
    );
  }
}
