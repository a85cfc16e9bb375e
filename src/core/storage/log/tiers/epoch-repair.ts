/**
 * Restores the leader epochs of uploaded records if a log opens without them. Recovery rebuilds a corrupt
 * `leader-epoch-checkpoint` from the local segments, which do not cover the records that are only in the remote tier.
 */

import { readBatchHeader } from '../../../protocol/records/record-batch.ts';
import { type EpochStart, LeaderEpochs } from '../leader-epochs.ts';
import type { LogContext } from '../log-context.ts';
import type { LogState } from '../log-state.ts';
import type { LogTiers } from './log-tiers.ts';
import type { RemoteTier } from './remote-tier.ts';

export class EpochRepair {
  readonly #name: string;
  readonly #state: LogState;
  readonly #tiers: LogTiers;
  readonly #context: LogContext;
  readonly #isClosed: () => boolean;
  /** A repair is `due` until the epochs are found complete, so a failed attempt is repeated. */
  #phase: 'due' | 'reading' | 'done' = 'due';

  constructor(name: string, state: LogState, tiers: LogTiers, context: LogContext, isClosed: () => boolean) {
    this.#name = name;
    this.#state = state;
    this.#tiers = tiers;
    this.#context = context;
    this.#isClosed = isClosed;
  }

  /** Starts a repair if one is needed. It runs in the background, so that a slow store does not delay the caller. */
  startIfDue(): void {
    if (this.#phase !== 'due') return;
    const { remote } = this.#tiers;
    const [first] = this.#state.epochs.entries;
    // A follower without any epoch must keep reporting none, so that the leader also sends the producer states.
    if (!remote || !first || !this.#tiers.continuesRemote) return;
    const endOffset = Math.min(first.startOffset, remote.endOffset);
    this.#phase = remote.startOffset < endOffset ? 'reading' : 'done';
    if (this.#phase === 'reading') void this.#repair(remote, first, endOffset);
  }

  async #repair(remote: RemoteTier, first: EpochStart, endOffset: number): Promise<void> {
    const state = this.#state;
    const { logger, changedLogs } = this.#context;
    const { generation } = state;
    const name = this.#name;
    try {
      const older = await readEpochs(remote, endOffset);
      if (this.#isClosed() || state.generation !== generation || state.epochs.entries[0] !== first) return;
      if (older.latest > first.epoch)
        throw new Error(`the uploaded epoch ${older.latest} is newer than the local epoch ${first.epoch}`);
      const newer = state.epochs.entries.filter(({ epoch }) => epoch > older.latest);
      state.epochs = new LeaderEpochs([...older.entries, ...newer]);
      changedLogs.add(name);
      logger.info({ name, endOffset }, 'Restored the leader epochs of uploaded records');
    } catch (error) {
      logger.debug({ name, error }, 'Could not restore the leader epochs of uploaded records; retrying');
    } finally {
      this.#phase = 'due';
    }
  }
}

/** Finds the epochs of the uploaded records below `endOffset`. Epochs never decrease, so each end is found by bisection. */
async function readEpochs(remote: RemoteTier, endOffset: number): Promise<LeaderEpochs> {
  const epochAt = async (offset: number): Promise<number> => {
    const [batch] = (await remote.read(offset, 1, remote.endOffset)).records;
    if (!batch) throw new Error(`tiered storage has no batch at offset ${offset}`);
    return readBatchHeader(batch).partitionLeaderEpoch;
  };
  const epochs = new LeaderEpochs();
  for (let offset = remote.startOffset; offset < endOffset;) {
    const epoch = await epochAt(offset);
    epochs.assign(epoch, offset);
    offset += 1;
    for (let high = endOffset; offset < high;) {
      const middle = offset + Math.floor((high - offset) / 2);
      if ((await epochAt(middle)) > epoch) high = middle;
      else offset = middle + 1;
    }
  }
  return epochs;
}
