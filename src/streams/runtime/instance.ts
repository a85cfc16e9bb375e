/** One running instance of an application: its group membership, and one session after another. */

import { retryDelayMs } from '../../core/client/cluster/backoff.ts';
import { ClientError, closedError } from '../../core/client/errors.ts';
import { isRejectedCredential } from '../../core/client/rejected-credentials.ts';
import { abortable, atMostUntil, ChangeSignal } from '../../core/client/waiting.ts';
import { asError } from '../../core/platform/as-error.ts';
import { KafkaError } from '../../core/protocol/errors/errors.ts';
import {
  ADDED_PARTITIONS_TAG,
  STREAMS_STATUS,
  type StreamsGroupHeartbeatResponse,
} from '../../core/protocol/messages/streams-group-heartbeat.ts';
import type { QueryEndpoint } from '../queries/transport.ts';
import { GROWN_TABLE_ADVICE } from './added-partitions.ts';
import type { Context } from './context.ts';
import {
  isRecoverable,
  OverlapError,
  RestartError,
  reasonOf,
  resetAdvice,
  StreamsError,
} from './failures.ts';
import { Member } from './member.ts';
import { Session } from './session.ts';
import { checkStartup, omitNewWaitingTopics, wireTopologyOf } from './startup.ts';
import type { Replica } from './storage.ts';

const LEAVE_MS = 3_000;
/** The coordinator gets this long to create the internal topics. */
const CREATION_MS = 30_000;
/** Fewer consecutive heartbeat failures than this are normal during a failover. */
const QUIET_FAILURES = 5;

export class Instance {
  member: Member | undefined;
  session: Session | undefined;
  readonly #context: Context;
  readonly #stop: AbortController;
  #fatal: Error | undefined;
  #topicsMissingSinceMs: number | undefined;
  /** Set from a reset of the cluster until the member learns that its group no longer knows it. */
  #resetCause: string | undefined;
  /** The cluster in which the checks at start have passed. A planned switch carries them over. */
  #checkedClusterId: string | null = null;

  constructor(context: Context, stop: AbortController) {
    this.#context = context;
    this.#stop = stop;
  }

  /** Fits the topology to the existing state. Task ids depend on it, so it precedes the opening of stores. */
  async fitTopology(): Promise<void> {
    const { signal } = this.#stop;
    await this.#recovering(() => abortable(omitNewWaitingTopics(this.#context, signal), signal));
  }

  async run(userEndpoint: QueryEndpoint | null): Promise<void> {
    const { cluster, state, topology } = this.#context;
    const { signal } = this.#stop;
    const member = this.#createMember(userEndpoint);
    this.member = member;
    let wasReset = false;
    const stopListening = cluster.onReset((isSwitch) => {
      wasReset = true;
      this.#topicsMissingSinceMs = undefined;
      if (isSwitch) this.#checkedClusterId &&= cluster.metadata.history.clusterId;
      this.#resetCause = isSwitch
        ? 'the cluster has moved in a planned switch'
        : 'the cluster was restored or replaced';
      this.session?.fail(new RestartError(this.#resetCause));
    });
    try {
      await this.#recovering(() => this.#checkStartup());
      await this.#recovering(async () => {
        // This waits for the inputs, and creates the outputs that the application owns.
        if (this.#isFollowingNewCluster) await this.#checkStartup();
        // A restored or new cluster may have given the ids of the outputs' schemas to others.
        if (wasReset) await abortable(topology.prepare(), signal);
        if (this.#fatal) throw this.#fatal;
        if (wasReset) state.invalidateAll();
        wasReset = false;
        if (member.isLost) member.rejoin();
        this.session = new Session(this.#context, member, this.session?.neededTimeoutMs);
        return this.session.run(signal);
      });
    } finally {
      stopListening();
      if (wasReset) state.invalidateAll();
      await atMostUntil(cluster.runtime, this.#nowMs() + LEAVE_MS, member.leave());
    }
  }

  async #checkStartup(): Promise<void> {
    const { signal } = this.#stop;
    await abortable(checkStartup(this.#context, signal), signal);
    this.#checkedClusterId = this.#context.cluster.metadata.history.clusterId;
  }

  /** An application that fails its first checks is more likely a faulty deployment, which should stop at once. */
  get #recoversByItself(): boolean {
    return this.#context.settings.autoRecover && this.#checkedClusterId !== null;
  }

  get #isFollowingNewCluster(): boolean {
    return (
      this.#recoversByItself && this.#checkedClusterId !== this.#context.cluster.metadata.history.clusterId
    );
  }

  /** Returns whether to wait for the repair of a topic, the credentials or the schema registry. */
  #awaitsRepair(error: unknown): boolean {
    if (error instanceof StreamsError) return error.code === 'MISSING_TOPIC' && this.#isFollowingNewCluster;
    if (isRejectedCredential(error)) return this.#recoversByItself;
    const { isOutage = false, isTemporary } = Object(error);
    if (isTemporary)
      return this.#checkedClusterId !== null || (isOutage && this.#context.settings.autoRecover);
    return (error instanceof ClientError || error instanceof KafkaError) && this.#awaitsRepair(error.cause);
  }

  /** Repeats `work` until it succeeds, fails permanently, or the application stops. */
  async #recovering(work: () => Promise<void>): Promise<void> {
    const { cluster, telemetry } = this.#context;
    const { signal } = this.#stop;
    for (let failures = 1; !signal.aborted; failures++) {
      if (this.#fatal) throw this.#fatal;
      if (cluster.closed) throw closedError('client');
      const { recordsProcessed } = telemetry.counts;
      try {
        return await work();
      } catch (error) {
        const isInterrupted = error instanceof ClientError && error.code === 'ABORTED';
        if (signal.aborted && (isInterrupted || cluster.closed)) return;
        if (!isRecoverable(error) && !this.#awaitsRepair(error)) throw error;
        telemetry.counts.recoveries++;
        telemetry.setState('starting');
        telemetry.warn(
          { reason: reasonOf(error) },
          'Processing was interrupted and will resume from the last commit',
        );
        telemetry.events.emit('recovery', { error: asError(error) });
      }
      if (telemetry.counts.recordsProcessed > recordsProcessed) failures = 1;
      const pauseMs = retryDelayMs(cluster.limits, failures, cluster.runtime.random);
      if (!signal.aborted) await new ChangeSignal(cluster.runtime).next(this.#nowMs() + pauseMs, signal);
    }
  }

  #createMember(userEndpoint: QueryEndpoint | null): Member {
    const { cluster, settings, state, telemetry } = this.#context;
    const sums = (offsetOf: (replica: Replica) => number | undefined) =>
      [...state.tasks.values()]
        .filter(
          ({ replicas }) =>
            replicas.length > 0 && replicas.every((replica) => offsetOf(replica) !== undefined),
        )
        .map(({ subtopologyId, partition, replicas }) => ({
          subtopologyId,
          partition,
          offset: replicas.reduce((sum, replica) => sum + (offsetOf(replica) ?? 0), 0),
        }));
    return new Member(cluster, {
      groupId: settings.applicationId,
      joining: {
        topology: wireTopologyOf(this.#context),
        userEndpoint,
        clientTags: [
          { key: 'odradek.standby.replicas', value: String(settings.standbyReplicas) },
          { key: ADDED_PARTITIONS_TAG, value: 'true' },
        ],
      },
      offsets: () => ({
        taskOffsets: sums(({ checkpoint }) => (checkpoint.topicId === '' ? undefined : checkpoint.offset)),
        taskEndOffsets: sums(({ endOffset }) => endOffset),
      }),
      onStatus: (status) => this.#onStatus(status),
      onChange: () => {
        if (!this.member?.isLost) return this.session?.wake();
        const cause = this.#resetCause ?? 'it was unreachable or its event loop was blocked';
        this.#resetCause = undefined;
        this.session?.fail(new RestartError(`the instance was removed from its group, because ${cause}`));
      },
      awaitsRepair: (error) => this.#awaitsRepair(error),
      onRetry: (error, failures) =>
        telemetry[failures < QUIET_FAILURES ? 'info' : 'warn'](
          { reason: reasonOf(error) },
          'A heartbeat failed and will be retried',
        ),
      onFatal: (cause) => {
        const isTopology = cause instanceof KafkaError && cause.code.startsWith('STREAMS_');
        const message = `the group rejected version ${settings.version} of the topology: ${cause.message}. To roll out a changed topology, add 1 to the option "version"`;
        this.#fail(isTopology ? new OverlapError(message, { cause }) : cause);
      },
    });
  }

  #onStatus(status: NonNullable<StreamsGroupHeartbeatResponse['status']>): void {
    const { settings, telemetry } = this.#context;
    const sinceMs = this.#topicsMissingSinceMs ?? this.#nowMs();
    this.#topicsMissingSinceMs = undefined;
    for (const { statusCode, statusDetail } of status) {
      switch (statusCode) {
        case STREAMS_STATUS.missingSourceTopics:
          this.#fail(new StreamsError('MISSING_TOPIC', `source topics were deleted: ${statusDetail}`));
          break;
        case STREAMS_STATUS.incorrectlyPartitionedTopics: {
          const hasTables = this.#context.topology.subtopologies.some(({ tables }) => tables.length > 0);
          const caveat = hasTables ? `. If the topic of a table has grown, ${GROWN_TABLE_ADVICE}` : '';
          const message = `a partition count has changed, so keys no longer match their state; ${resetAdvice(settings.applicationId)}${caveat}. Do not alter the internal topics (${statusDetail})`;
          this.#fail(new StreamsError('INCORRECT_PARTITIONS', message));
          break;
        }
        case STREAMS_STATUS.missingInternalTopics:
          this.#topicsMissingSinceMs = sinceMs;
          if (this.#nowMs() >= sinceMs + CREATION_MS)
            this.#fail(
              new StreamsError('MISSING_TOPIC', `internal topics could not be created: ${statusDetail}`),
            );
          break;
        case STREAMS_STATUS.shutdownApplication:
          this.#stop.abort();
          break;
        default:
          telemetry.warn({ status: statusDetail }, 'The group coordinator reports a problem');
      }
    }
  }

  #fail(error: Error): void {
    if (!this.#awaitsRepair(error)) this.#fatal ??= error;
    this.session?.fail(error);
  }

  #nowMs(): number {
    return this.#context.cluster.runtime.clock.monotonicMs();
  }
}
