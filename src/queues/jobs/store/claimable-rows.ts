/** How the store keeps claimable jobs: their rows and their indexes. A change here requires a new `STORE_VERSION`. */

import { CLAIMABLE_STATES, type ClaimableState } from '../../protocol/job-calls.ts';
import type { Key } from '../../trees/keys.ts';
import { packRow, unpackRow } from '../../trees/row-codec.ts';
import { ClaimableJob, listOf } from '../claims/claimable-job.ts';
import type { RowKind, Rows } from './rows.ts';

type KeyOf = (job: ClaimableJob) => Key | undefined;

/** Sorts tokens by their number, so that the contents of consecutive jobs share pages. */
export const tokenKey = (token: string): Key => [token.length, token];

const LISTS = Object.fromEntries(
  CLAIMABLE_STATES.map((state): [ClaimableState, KeyOf] => [
    state,
    (job) => (job.state === state ? [job.rank, job.order] : undefined),
  ]),
) as Record<ClaimableState, KeyOf>;

const INDEXES = {
  ...LISTS,
  tokens: ({ token }) => tokenKey(token),
  /** The jobs whose lists are not in the order of their age, by which `clean` selects them. */
  ages(job) {
    if (job.state === 'running' || job.isFinished) return undefined;
    const list = listOf(job);
    return [list, (list === 'prioritized' ? undefined : job.startedAt) ?? job.addedAt, job.rank, job.order];
  },
} satisfies Record<string, KeyOf>;

export type ClaimableRows = Rows<ClaimableJob, keyof typeof INDEXES>;

const fieldsOf = (job: ClaimableJob) =>
  [
    job.token,
    job.name,
    job.addedAt,
    CLAIMABLE_STATES.indexOf(job.state),
    job.rank,
    job.order,
    job.priority,
    job.delayMs,
    job.starts,
    job.attempts,
    job.stalls,
    job.missingChildren,
    job.lockMs,
    job.isSerialized,
    job.isOrphan,
    job.startedAt,
    job.lock,
    job.finishedAt,
    job.result,
    job.worker,
    job.dueAt,
    job.error,
    job.progress,
    job.isLifo,
    job.deduplicationId,
    job.tick,
    job.failsFor,
    job.parent,
    job.enteredAt,
  ] as const;

function decode(id: string, bytes: Uint8Array): ClaimableJob {
  const row = unpackRow<ReturnType<typeof fieldsOf>>(bytes);
  const job = new ClaimableJob(id, row[0], row[1], row[2]);
  job.state = CLAIMABLE_STATES[row[3]] as ClaimableState;
  job.rank = row[4];
  job.order = row[5];
  job.priority = row[6];
  job.delayMs = row[7];
  job.starts = row[8];
  job.attempts = row[9];
  job.stalls = row[10];
  job.missingChildren = row[11];
  job.lockMs = row[12];
  job.isSerialized = row[13];
  job.isOrphan = row[14];
  job.startedAt = row[15];
  job.lock = row[16];
  job.finishedAt = row[17];
  job.result = row[18];
  job.worker = row[19];
  job.dueAt = row[20];
  job.error = row[21];
  job.progress = row[22];
  job.isLifo = row[23];
  job.deduplicationId = row[24];
  job.tick = row[25];
  job.failsFor = row[26];
  job.parent = row[27];
  job.enteredAt = row[28];
  job.isStored = true;
  return job;
}

export const CLAIMABLE_ROWS: RowKind<ClaimableJob, keyof typeof INDEXES> = {
  name: 'claimable',
  keyOf: ({ id }) => id,
  encode: (job) => packRow(fieldsOf(job)),
  decode,
  indexes: INDEXES,
};
