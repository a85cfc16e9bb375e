import { asError } from '../../platform/as-error.ts';
import type { Counter, Meter, Platform, Timer } from '../../platform/ports.ts';
import { KafkaError } from '../../protocol/errors/errors.ts';
import type { RaftCore } from './core.ts';
import { CommitConflictError } from './errors.ts';
import type { LogBase } from './log-view.ts';
import { RAFT_METRICS } from './metrics.ts';
import type { RaftStorage } from './storage.ts';
import type { Effect, Entry, Input, ReplicaKey, Request, Response, Role } from './types.ts';

/**
 * The state machine that Raft replicates. Calls are synchronous and in log order. An exception crashes the
 * process.
 */
export interface StateMachine {
  /** Applies committed entries. An empty payload is a no-op. */
  apply(entries: readonly Entry[]): void;
  /** Returns a snapshot of the applied state, in parts that may be encoded lazily. */
  snapshot(): Iterable<Uint8Array>;
  restore(index: number, bytes: Uint8Array): void;
  /** Returns the cluster's feature level according to the entries applied so far. */
  featureLevel(): number;
  /**
   * Checks that this release can decode the given log entries, which it may have to apply later.
   * @throws RaftError CATALOGUE_TOO_OLD if they require a newer release
   */
  check(entries: readonly Entry[]): void;
  /**
   * Called when this node has become leader and its state is up to date: it has applied all entries through
   * `lastIndex`, the no-op entry that starts its epoch.
   */
  onLeader(epoch: number, lastIndex: number): void;
  onNotLeader(): void;
}

export interface RaftDriverOptions {
  readonly core: RaftCore;
  readonly storage: RaftStorage;
  readonly stateMachine: StateMachine;
  readonly platform: Pick<Platform, 'clock' | 'timers' | 'logger' | 'crash'>;
  readonly meter: Meter;
  /** The last entry that the state machine has already applied. */
  readonly applied: { readonly index: number; readonly epoch: number };
  /**
   * A snapshot is due when `snapshotEntries` entries or `snapshotBytes` bytes have been applied since the
   * last one.
   */
  readonly snapshotEntries: number;
  readonly snapshotBytes: number;
  /** Called when the role, leader, epoch, voter set or `canPropose` changes. */
  onChange(): void;
  /** Called after the core has processed one or more inputs. */
  onStep(): void;
  /** Called instead of `crash`, once the driver has stopped, so that the conflict can be recorded first. */
  onConflict(error: CommitConflictError): void;
  /** Sends a request to another replica. Resolves to undefined for an error response. */
  request(to: ReplicaKey, request: Request): Promise<Response | undefined>;
}

/**
 * The minimum interval between checks that this node is still the leader (Raft's ReadIndex). Each check costs
 * a round trip to every voter, so callers that arrive within the interval share the next check.
 */
const CONFIRM_INTERVAL_MS = 10;

/**
 * If newly committed entries exceed this many bytes, the leader sends its queued Raft messages before
 * applying them. Such entries can change thousands of partitions, and applying them would delay the messages
 * by a large part of a second.
 */
const APPLIED_AT_ONCE_BYTES_MAX = 2 ** 15;

/**
 * While a snapshot is being sent to a replica, taking a new snapshot is postponed until the log has grown by
 * this many times the usual snapshot threshold.
 */
const POSTPONED_MAX = 10;

/** Executes the core's effects in order and feeds the results back as inputs. It contains no protocol logic. */
export class RaftDriver {
  readonly #options: RaftDriverOptions;
  #effects: Effect[] = [];
  #isDraining = false;
  #timer: { readonly handle: Timer; readonly atMs: number } | undefined;
  #isFlushScheduled = false;
  readonly #waiting = new Map<number, (response: Response | undefined) => void>();
  readonly #confirming = new Map<number, (isLeader: boolean) => void>();
  /** The next scheduled leadership confirmation, shared by all callers until it starts. */
  #nextConfirmation: Promise<boolean> | undefined;
  #confirmedAtMs = Number.NEGATIVE_INFINITY;
  #nextToken = 1;
  #applied: { readonly index: number; readonly epoch: number };
  #sinceSnapshot = { entries: 0, bytes: 0 };
  #isSavingSnapshot = false;
  /** The entry that `snapshotThrough` has asked a snapshot to cover. */
  #wantedIndex = 0;
  /**
   * True if the newest snapshot file could not be read for sending to a replica. A new snapshot is then taken
   * to replace it.
   */
  #isSnapshotLost = false;
  #announced: View | undefined;
  readonly #elections: Counter;
  readonly #electionsWon: Counter;
  readonly #snapshots: Counter;
  readonly #lostEntries: Counter;
  #candidateEpoch = 0;
  #wonEpoch = 0;
  #isStopped = false;

  constructor(options: RaftDriverOptions) {
    this.#options = options;
    this.#applied = options.applied;
    this.#elections = options.meter.counter(RAFT_METRICS.elections);
    this.#electionsWon = options.meter.counter(RAFT_METRICS.electionsWon);
    this.#snapshots = options.meter.counter(RAFT_METRICS.snapshots);
    this.#lostEntries = options.meter.counter(RAFT_METRICS.lostEntries);
    this.#afterStep();
  }

  /** The last entry that the state machine has applied. */
  get appliedIndex(): number {
    return this.#applied.index;
  }

  /** Feeds one input to the core and starts executing its effects. */
  input(input: Input): void {
    if (this.#isStopped) return;
    try {
      this.#effects.push(...this.#options.core.step(input, this.#options.platform.clock.monotonicMs()));
      this.#drain();
    } catch (error) {
      if (!(error instanceof CommitConflictError)) this.#crash(error);
      this.#isStopped = true;
      this.#options.onConflict(error);
    }
    this.#afterStep();
  }

  /** Passes a replica's request to the core. Resolves to undefined if this node stops before responding. */
  handleRequest(from: ReplicaKey, request: Request): Promise<Response | undefined> {
    if (this.#isStopped) return Promise.resolve(undefined);
    const token = this.#nextToken++;
    return new Promise((resolve) => {
      this.#waiting.set(token, resolve);
      this.input({ kind: 'request', from, request, token });
    });
  }

  /**
   * Resolves to true if a majority confirms that this node was still the leader at the time of the call.
   * @param isUrgent Skips `CONFIRM_INTERVAL_MS`, for a caller that itself limits how often it checks
   */
  confirm(isUrgent = false): Promise<boolean> {
    if (isUrgent) return this.#confirm();
    if (this.#nextConfirmation) return this.#nextConfirmation;
    const { clock, timers } = this.#options.platform;
    const delayMs = this.#confirmedAtMs + CONFIRM_INTERVAL_MS - clock.monotonicMs();
    if (delayMs <= 0) return this.#confirm();
    const { epoch } = this.#options.core.state;
    this.#nextConfirmation = new Promise((resolve) => {
      timers.set(delayMs, () => {
        this.#nextConfirmation = undefined;
        // Report failure if the epoch changed during the delay. Even if this node is the leader now, another
        // node may have been the leader when `confirm` was called.
        resolve(epoch === this.#options.core.state.epoch && this.#confirm());
      });
    });
    return this.#nextConfirmation;
  }

  #confirm(): Promise<boolean> {
    if (this.#isStopped) return Promise.resolve(false);
    this.#confirmedAtMs = this.#options.platform.clock.monotonicMs();
    const token = this.#nextToken++;
    return new Promise((resolve) => {
      this.#confirming.set(token, resolve);
      this.input({ kind: 'confirm', token });
    });
  }

  /** Takes a snapshot as soon as an entry is applied, unless one covers it already. */
  snapshotThrough(index: number): void {
    this.#wantedIndex = index;
    this.#afterStep();
  }

  /** Stops accepting input, completes in-flight writes and sends the replies that were waiting for them. */
  async stop(): Promise<void> {
    this.#isStopped = true;
    if (this.#timer) this.#options.platform.timers.clear(this.#timer.handle);
    await this.#options.storage.close();
    for (const resolve of this.#waiting.values()) resolve(undefined);
    this.#waiting.clear();
    for (const resolve of this.#confirming.values()) resolve(false);
    this.#confirming.clear();
  }

  /**
   * Executes the Raft core's queued effects (such as writes and sends) in order. An effect can cause a nested
   * call, for example if the state machine proposes an entry. That call returns immediately, and the outer
   * loop executes the new effects.
   */
  #drain(): void {
    if (this.#isDraining) return;
    this.#isDraining = true;
    for (let effect = this.#effects.shift(); effect; effect = this.#effects.shift()) {
      const isLeader = this.#options.core.state.role === 'leader';
      if (isLeader && effect.kind === 'apply' && bytesOf(effect.entries) > APPLIED_AT_ONCE_BYTES_MAX) {
        this.#applyLater(effect);
        return;
      }
      this.#execute(effect);
    }
    this.#isDraining = false;
  }

  /**
   * Defers applying a large batch of committed entries, and sends the queued messages first, so that
   * followers learn the commit index and apply the batch in parallel with the leader. Messages queued after a
   * disk write, and all other effects, still run after the batch.
   *
   * Only a leader defers. A follower that deferred could serve stale metadata to a client that has already
   * seen the change on the leader.
   */
  #applyLater(apply: Effect): void {
    const persistAt = this.#effects.findIndex(({ kind }) => kind === 'persist');
    const ready = this.#effects.splice(0, persistAt < 0 ? this.#effects.length : persistAt);
    const isMessage = ({ kind }: Effect) => kind === 'send' || kind === 'reply';
    for (const message of ready.filter(isMessage)) this.#execute(message);
    this.#effects.unshift(...ready.filter((effect) => !isMessage(effect)));
    this.#options.platform.timers.soon(() => {
      if (this.#isStopped) return;
      try {
        this.#execute(apply);
        this.#isDraining = false;
        this.#drain();
      } catch (error) {
        this.#crash(error);
      }
      this.#afterStep();
    });
  }

  #execute(effect: Effect): void {
    const { stateMachine, storage, platform } = this.#options;
    switch (effect.kind) {
      case 'persist': {
        const { epoch, index, generation } = effect;
        storage.persist(effect, () => this.input({ kind: 'persisted', epoch, index, generation }));
        break;
      }
      case 'send':
        if (effect.afterSync) storage.afterSync(() => void this.#send(effect.to, effect.request));
        else void this.#send(effect.to, effect.request);
        break;
      case 'reply':
        if (effect.afterSync) storage.afterSync(() => this.#reply(effect.token, effect.response));
        else this.#reply(effect.token, effect.response);
        break;
      case 'restore':
        this.#applied = effect.snapshot;
        this.#sinceSnapshot = { entries: 0, bytes: 0 };
        stateMachine.restore(effect.snapshot.index, effect.bytes);
        this.#learnLevel();
        break;
      case 'apply':
        this.#apply(effect.entries);
        break;
      case 'leading':
        stateMachine.onLeader(effect.epoch, effect.index);
        break;
      case 'notLeading':
        stateMachine.onNotLeader();
        break;
      case 'confirmed':
        this.#confirming.get(effect.token)?.(effect.isLeader);
        this.#confirming.delete(effect.token);
        break;
      case 'compacted':
        storage.compact(effect.index);
        break;
      case 'lostEntries': {
        const { replicaId, hadConfirmed, lastIndex } = effect;
        this.#lostEntries.add();
        platform.logger.warn(
          { replicaId, hadConfirmed, lastIndex },
          'A replica lost metadata log entries that it had acknowledged; check its disk',
        );
        break;
      }
      case 'note':
        platform.logger.info(effect.fields, effect.message);
        break;
    }
  }

  #apply(entries: readonly Entry[]): void {
    this.#options.stateMachine.apply(entries);
    for (const entry of entries) {
      this.#applied = { index: entry.index, epoch: entry.epoch };
      this.#sinceSnapshot.entries++;
      this.#sinceSnapshot.bytes += entry.payload.length;
    }
    this.#learnLevel();
  }

  #learnLevel(): void {
    const { core, stateMachine, platform } = this.#options;
    const level = stateMachine.featureLevel();
    if (level === core.state.featureLevel) return;
    this.#effects.push(...core.step({ kind: 'featureLevel', level }, platform.clock.monotonicMs()));
  }

  #reply(token: number, response: Response): void {
    this.#waiting.get(token)?.(response);
    this.#waiting.delete(token);
  }

  async #send(to: ReplicaKey, request: Request): Promise<void> {
    let response: Response | undefined;
    let isRunning = true;
    try {
      response = await this.#options.request(to, await this.#withChunk(request));
    } catch (error) {
      isRunning = error instanceof KafkaError;
      this.#options.platform.logger.debug({ to: to.id, type: request.type, error }, 'A Raft request failed');
    }
    if (response) this.input({ kind: 'response', from: to, request, response });
    else this.input({ kind: 'failed', to, request, isRunning });
  }

  async #withChunk(request: Request): Promise<Request> {
    if (request.type !== 'snapshot') return request;
    const { snapshot, position, lengthBytes } = request;
    const { core, storage } = this.#options;
    try {
      return { ...request, chunk: await storage.readChunk(snapshot.index, position, lengthBytes) };
    } catch (error) {
      // If the newest snapshot file is unreadable, schedule a new snapshot of the in-memory state. Otherwise
      // every retry would fail on the same file, and the replica that needs it would never catch up.
      this.#isSnapshotLost ||= snapshot.index === core.state.snapshot.index;
      throw error;
    }
  }

  #afterStep(): void {
    if (this.#isDraining || this.#isStopped) return;
    const { core, platform } = this.#options;
    const { state } = core;
    if (state.needsFlush && !this.#isFlushScheduled) {
      this.#isFlushScheduled = true;
      platform.timers.soon(() => {
        this.#isFlushScheduled = false;
        this.input({ kind: 'flush' });
      });
    }
    this.#maybeSnapshot();
    this.#armTimer();
    this.#options.onStep();
    if (this.#announced && isViewCurrent(this.#announced, core)) return;
    this.#announced = viewOf(core);
    this.#countElections(state.role, state.epoch);
    this.#options.onChange();
  }

  /**
   * Counts the elections that this node started and won, each at most once per epoch. Becoming leader also
   * counts as a started election if the candidate role was not observed first.
   */
  #countElections(role: Role, epoch: number): void {
    if ((role === 'candidate' || role === 'leader') && epoch !== this.#candidateEpoch) {
      this.#candidateEpoch = epoch;
      this.#elections.add();
    }
    if (role === 'leader' && epoch !== this.#wonEpoch) {
      this.#wonEpoch = epoch;
      this.#electionsWon.add();
    }
  }

  /**
   * Sets the single timer for the Raft core's next deadline. If the deadline has moved later, the existing
   * timer is kept and is set again after it fires.
   */
  #armTimer(): void {
    const { clock, timers } = this.#options.platform;
    const atMs = this.#options.core.deadlineMs();
    if (this.#timer && this.#timer.atMs <= atMs) return;
    if (this.#timer) timers.clear(this.#timer.handle);
    this.#timer = undefined;
    if (atMs === Number.POSITIVE_INFINITY) return;
    const handle = timers.set(Math.max(0, atMs - clock.monotonicMs()), () => {
      this.#timer = undefined;
      this.input({ kind: 'tick' });
    });
    this.#timer = { handle, atMs };
  }

  /** Takes a snapshot once enough entries were applied, but only if this node's disk holds all of them. */
  #maybeSnapshot(): void {
    const { core, stateMachine, platform } = this.#options;
    // The time to write a snapshot grows with its size. If the last snapshot was larger than `snapshotBytes`,
    // raise both thresholds for the next one by the same ratio, so that large snapshots are taken less often.
    const factor = Math.max(1, core.state.snapshot.sizeBytes / this.#options.snapshotBytes);
    const snapshotEntries = factor * this.#options.snapshotEntries;
    const snapshotBytes = factor * this.#options.snapshotBytes;
    const { entries, bytes } = this.#sinceSnapshot;
    const isDue = this.#isSnapshotLost || entries >= snapshotEntries || bytes >= snapshotBytes;
    const isWanted =
      core.state.snapshot.index < this.#wantedIndex && this.#wantedIndex <= this.#applied.index;
    if (this.#isSavingSnapshot || !(isDue || isWanted)) return;
    const isOverdue =
      this.#isSnapshotLost ||
      entries >= POSTPONED_MAX * snapshotEntries ||
      bytes >= POSTPONED_MAX * snapshotBytes;
    if (!isOverdue && core.isSendingSnapshot(platform.clock.monotonicMs())) return;
    const { index, epoch } = this.#applied;
    if (index > core.state.log.syncedIndex) return;
    // After a crash, the snapshot must not claim a commit that the leader of the stored epoch does not know.
    if (!core.state.isEpochSynced) return;
    this.#isSavingSnapshot = true;
    this.#isSnapshotLost = false;
    this.#sinceSnapshot = { entries: 0, bytes: 0 };
    const voterSet = core.state.log.voterSetAt(index);
    void this.#saveSnapshot({ index, epoch, voterSet }, stateMachine.snapshot());
  }

  async #saveSnapshot(base: LogBase, parts: Iterable<Uint8Array>): Promise<void> {
    const { index, epoch } = base;
    const data: Uint8Array[] = [];
    try {
      for (const part of parts) {
        data.push(part);
        // Yield to the event loop after each part, so that Raft heartbeats are not delayed.
        await new Promise<void>((resolve) => this.#options.platform.timers.soon(resolve));
        if (this.#isStopped) return;
      }
      const snapshot = await this.#options.storage.saveSnapshot(base, data);
      this.#options.platform.logger.info({ index, epoch, sizeBytes: snapshot.sizeBytes }, 'Saved a snapshot');
      this.#snapshots.add();
      this.#isSavingSnapshot = false;
      this.input({ kind: 'snapshotSaved', snapshot });
    } catch (error) {
      this.#crash(error);
    }
  }

  #crash(error: unknown): never {
    this.#isStopped = true;
    return this.#options.platform.crash(asError(error));
  }
}

function bytesOf(entries: readonly Entry[]): number {
  return entries.reduce((bytes, { payload }) => bytes + payload.length, 0);
}

/** The state whose changes trigger `onChange`. */
interface View {
  readonly role: Role;
  readonly leaderId: number | undefined;
  readonly epoch: number;
  readonly canPropose: boolean;
  /** True once an entry of this epoch is committed, which means that its leader is active. */
  readonly isDecided: boolean;
  readonly voterSetIndex: number;
  readonly areVotersCommitted: boolean;
}

function viewOf({ state, canPropose }: RaftCore): View {
  const { role, leaderId, epoch, log, commitIndex } = state;
  const { voterSetIndex } = log;
  return {
    role,
    leaderId,
    epoch,
    canPropose,
    isDecided: log.epochAt(commitIndex) === epoch,
    voterSetIndex,
    areVotersCommitted: voterSetIndex <= commitIndex,
  };
}

/** Returns whether `view` still matches the core. It avoids allocation because it runs after every step. */
function isViewCurrent(view: View, { state, canPropose }: RaftCore): boolean {
  const { log, epoch, commitIndex } = state;
  const { voterSetIndex } = log;
  return (
    view.role === state.role &&
    view.leaderId === state.leaderId &&
    view.epoch === epoch &&
    view.canPropose === canPropose &&
    view.isDecided === (log.epochAt(commitIndex) === epoch) &&
    view.voterSetIndex === voterSetIndex &&
    view.areVotersCommitted === voterSetIndex <= commitIndex
  );
}
