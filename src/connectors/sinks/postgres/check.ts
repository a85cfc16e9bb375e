/** Checks the database and the table of a sink before it runs. It changes nothing in them. */

import { silentLogger } from '../../../core/client/cluster/rpc.ts';
import { atMost } from '../../../core/platform/time/retry.ts';
import { nodeTimers } from '../../../core/platform/time/timers.ts';
import { ClientFactory, loadPg } from '../../postgres/client-factory.ts';
import { Database } from '../../postgres/database.ts';
import { reasonOf, stateOf } from '../../postgres/sql-states.ts';
import type { SinkConfig } from '../config.ts';
import { checkedSettings } from '../settings.ts';
import { postgres } from './index.ts';
import { LongNames } from './long-names.ts';
import { Tables } from './tables.ts';

/** A deployment may have no route to the database. */
const TIMEOUT_MS = 3_000;
const NO_DATABASE = '3D000';

export interface TableFinding {
  readonly reason: string;
  /** False if the check has failed, which says nothing about the place where the sink runs. */
  readonly isProblem: boolean;
}

/** Returns undefined if the sink can use the topic's table, or that table does not exist yet. */
export function tableFinding(config: SinkConfig, topic: string): Promise<TableFinding | undefined> {
  return checkTable(config, topic).then(
    () => undefined,
    (error: unknown) => ({
      reason: reasonOf(error),
      isProblem: Object(error).code === 'STORE_REFUSES' || stateOf(error) === NO_DATABASE,
    }),
  );
}

async function checkTable({ kind: _, ...config }: SinkConfig, topic: string): Promise<void> {
  const settings = checkedSettings(postgres.keys, config);
  const { default: pg } = await loadPg();
  const database = new Database(new ClientFactory(pg.Client, settings), silentLogger);
  const tables = new Tables(database, settings, new LongNames(database, settings.group, silentLogger));
  let isChecked = false;
  const check = tables.check(topic).then(() => {
    isChecked = true;
  });
  await atMost(nodeTimers, TIMEOUT_MS, check).finally(() => database.close());
  if (!isChecked) throw new Error(`no response within ${TIMEOUT_MS} ms`);
}
