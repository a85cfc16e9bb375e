/** Declares to applications which outbox messages the slot delivers, and reports those that no slot delivers. */

import { nodeClock } from '../../../core/platform/time/clock.ts';
import { ValueError } from '../../../values/errors.ts';
import { DEFAULT_PREFIX, PREFIX_PATTERN, parseMessage } from '../../outbox/message.ts';
import { DECLARATION_START, declarationOf, rankOf, walRankOf } from '../../outbox/readers.ts';
import { SOURCE_METRICS } from '../metrics.ts';
import type { Settings } from '../settings.ts';
import type { SourceContext } from '../writer.ts';
import type { Connection } from './connection.ts';
import type { LogicalMessage } from './pgoutput.ts';

const CHECK_INTERVAL_MS = 60_000;
/** Any role can emit any prefix, so this bounds the queries and the log lines of one interval. */
const PREFIXES_MAX = 20;

export const declarationStatement = ({ slot, outbox }: Settings): string =>
  `COMMENT ON PUBLICATION ${slot} IS '${declarationOf(outbox?.prefix)}'`;

/** True if `outbox()` would wrongly assume that a slot without a declaration delivers its default prefix. */
export const needsDeclaration = ({ outbox }: Settings): boolean => outbox?.prefix !== DEFAULT_PREFIX;

/** Leaves a comment that an administrator wrote. `outbox()` then assumes that the slot delivers every prefix. */
export async function declarePrefix(
  { settings, logger }: Pick<SourceContext, 'settings' | 'logger'>,
  database: Connection,
): Promise<void> {
  const declaration = declarationOf(settings.outbox?.prefix);
  const [[comment, isOwned] = []] = await database.rows(
    `SELECT pg_catalog.obj_description(oid, 'pg_publication'), pg_catalog.pg_has_role(pubowner, 'usage')
    FROM pg_catalog.pg_publication WHERE pubname = $1`,
    [settings.slot],
  );
  if (comment === declaration || (comment && !comment.startsWith(DECLARATION_START))) return;
  const sql = declarationStatement(settings);
  if (isOwned === 't') await database.rows(sql);
  else if (comment || needsDeclaration(settings))
    logger.warn(
      { sql },
      "The publication's comment does not tell outbox() which messages this source delivers. Run this as its owner",
    );
}

/** Watches the messages that have another prefix than this source's outbox. */
export class SkippedMessages {
  readonly #context: SourceContext;
  readonly #database: Connection;
  /** By prefix, true if no other slot can deliver its messages. */
  readonly #isUnread = new Map<string, boolean>();
  #expiryMs = 0;

  constructor(context: SourceContext, database: Connection) {
    this.#context = context;
    this.#database = database;
  }

  async onMessage({ prefix, content }: LogicalMessage): Promise<void> {
    const { settings, logger, meter } = this.#context;
    if (nodeClock.monotonicMs() >= this.#expiryMs) {
      this.#expiryMs = nodeClock.monotonicMs() + CHECK_INTERVAL_MS;
      this.#isUnread.clear();
    }
    if (!this.#isUnread.has(prefix)) {
      if (this.#isUnread.size === PREFIXES_MAX || !PREFIX_PATTERN.test(prefix)) return;
      const rank = `SELECT ${walRankOf(prefix, 's.slot_name <> $1')}`;
      const isUnread =
        isOutboxMessage(content) &&
        Number(await this.#database.text(rank, [settings.slot])) !== rankOf('read');
      this.#isUnread.set(prefix, isUnread);
      if (isUnread)
        logger.warn(
          { prefix },
          "No source delivers the outbox messages with this prefix, so they are lost. Set it as a source's outbox.prefix, or correct the calls of outbox()",
        );
    }
    if (this.#isUnread.get(prefix)) meter.counter(SOURCE_METRICS.unreadMessages, settings.name).add();
  }
}

function isOutboxMessage(content: Uint8Array): boolean {
  try {
    parseMessage(content);
    return true;
  } catch (error) {
    if (error instanceof ValueError) return false;
    throw error;
  }
}
