import type { Platform } from '../../platform/ports.ts';
import { sleep } from '../../platform/time/retry.ts';
import { type ErrorName, KafkaError } from '../../protocol/errors/errors.ts';
import type { RaftCore } from './core.ts';
import type { Input, VoterChange, VoterRejection } from './types.ts';

export interface VoterAdminOptions {
  readonly core: RaftCore;
  readonly platform: Pick<Platform, 'clock' | 'timers' | 'logger'>;
  input(input: Input): void;
}

const POLL_MS = 20;
/** The time that a new leader is given to learn which observers exist and which voters are alive. */
const REPLICAS_KNOWN_MS = 5000;

/**
 * The transient reasons for rejecting a voter change. The change is retried until they clear or it times out.
 */
const TRANSIENT = new Set<VoterRejection>([
  'epochOpen',
  'changePending',
  'notObserving',
  'notCaughtUp',
  'majoritySilent',
]);
/**
 * The reasons for rejecting a voter change that may be wrong on a new leader, which has not heard from all
 * replicas yet. The change is retried for at most `REPLICAS_KNOWN_MS`.
 */
const NEW_LEADER_REJECTIONS = new Set<VoterRejection>(['notObserving', 'majoritySilent']);

/**
 * Executes an operator's request to add, remove or update a voter. It waits until the change is allowed,
 * appends it, and waits until it is committed.
 */
export class VoterAdmin {
  readonly #options: VoterAdminOptions;

  constructor(options: VoterAdminOptions) {
    this.#options = options;
  }

  /**
   * Resolves once the change is committed.
   * @throws KafkaError if the change fails. After REQUEST_TIMED_OUT, it may still take effect.
   */
  async change(change: VoterChange, timeoutMs: number): Promise<void> {
    const { core, platform, input } = this.#options;
    const { clock, logger } = platform;
    const startMs = clock.monotonicMs();
    // The change is validated here and again when the Raft core appends it, where a rejection would crash the
    // node. Both checks use this timestamp, so that a voter that counts as alive in the first cannot have
    // timed out in the second.
    let checkedMs = startMs;
    for (;;) {
      const rejection = core.checkVoterChange(change, checkedMs);
      if (rejection === undefined) break;
      const waitMs = NEW_LEADER_REJECTIONS.has(rejection)
        ? Math.min(timeoutMs, REPLICAS_KNOWN_MS)
        : timeoutMs;
      if (!TRANSIENT.has(rejection) || checkedMs - startMs >= waitMs) {
        logger.info(
          { change: change.kind, voter: change.voter, refusal: rejection },
          'Rejected a voter change',
        );
        throw rejectionError(rejection, change);
      }
      await sleep(platform.timers, POLL_MS);
      checkedMs = clock.monotonicMs();
    }
    input({ kind: 'changeVoters', change, checkedMs });
    const { epoch, log } = core.state;
    await this.#committed(log.voterSetIndex, epoch, startMs + timeoutMs);
  }

  async #committed(index: number, epoch: number, deadlineMs: number): Promise<void> {
    const { core, platform } = this.#options;
    for (;;) {
      const { state } = core;
      // The change succeeded if the entry at `index` is committed and still has the epoch in which it was
      // appended. If the entry has been compacted into a snapshot, compare the current epoch instead: while
      // that is unchanged, no other leader can have overwritten the entry.
      const kept = state.log.epochAt(index) ?? state.epoch;
      if (state.commitIndex >= index && kept === epoch) return;
      if (state.role !== 'leader' || state.epoch !== epoch || platform.clock.monotonicMs() >= deadlineMs) {
        throw new KafkaError(
          'REQUEST_TIMED_OUT',
          'the change was appended, but its commit was not confirmed in time; run "odradek quorum describe" to see whether it took effect',
        );
      }
      await sleep(platform.timers, POLL_MS);
    }
  }
}

function rejectionError(rejection: VoterRejection, { voter }: VoterChange): KafkaError {
  const { id, directoryId } = voter;
  const responses: Record<VoterRejection, readonly [ErrorName, string]> = {
    notLeader: ['NOT_CONTROLLER', 'this node is not the leader of the metadata quorum'],
    levelTooLow: [
      'UNSUPPORTED_VERSION',
      'not all nodes support voter changes yet; upgrade the nodes listed by "odradek cluster describe"',
    ],
    handingOver: ['NOT_CONTROLLER', 'this node is transferring leadership of the metadata quorum'],
    epochOpen: [
      'REQUEST_TIMED_OUT',
      'the leader has not committed an entry in its epoch yet; check that a majority of the voters is up',
    ],
    changePending: [
      'REQUEST_TIMED_OUT',
      'another voter change is not committed yet, and only one is allowed at a time; check that a majority of the voters is up',
    ],
    duplicateVoter: [
      'DUPLICATE_VOTER',
      `node ${id} is already a voter; if its disk was replaced, first remove the voter with the old directory id`,
    ],
    unknownVoter: [
      'VOTER_NOT_FOUND',
      `node ${id} is not a voter; run "odradek quorum describe" to list the voters`,
    ],
    otherDirectory: [
      'VOTER_NOT_FOUND',
      `voter ${id} does not have the directory id ${directoryId}; run "odradek quorum describe" to find its directory id`,
    ],
    notObserving: [
      'VOTER_NOT_FOUND',
      `node ${id} is not an observer of this quorum with the directory id ${directoryId}; start it first, configured with the voters of this cluster`,
    ],
    notCaughtUp: [
      'REQUEST_TIMED_OUT',
      `node ${id} has not caught up with the metadata log or is not responding; retry when its lag is near 0`,
    ],
    lastVoter: ['INVALID_REQUEST', `node ${id} is the only voter; add another one first`],
    majoritySilent: [
      'INVALID_REQUEST',
      'the new voter set would have no responsive majority and could not commit anything; restart the stopped voters, or remove one that is down',
    ],
    tooManyVoters: ['INVALID_REQUEST', 'the maximum number of voters is reached; remove one first'],
  };
  const [code, message] = responses[rejection];
  return new KafkaError(code, message);
}
