/**
 * Keeps a twin out of the quorum: a second process that runs on a copy of a node's data directory, and so has the
 * same node id and directory id. Only its incarnation id differs. The first process is the one that responds at the
 * address at which the other nodes already reach the node. If none responds there, the node has restarted or moved.
 */

import type { Platform, Timer, Timers } from '../../platform/ports.ts';
import { addressText } from '../../platform/text/address.ts';
import type { ResponseOf } from '../../protocol/api.ts';
import { ERROR_CODE } from '../../protocol/errors/errors.ts';
import type { QuorumHello } from '../../protocol/messages/quorum-hello.ts';
import type { ReplicaKey } from './types.ts';

type Hello = ResponseOf<typeof QuorumHello>;

/** A failed probe makes the next one use the peer's next address: the configured, registered or voter-set one. */
const PROBES_MAX = 3;

export interface TwinDetectorOptions {
  readonly timers: Timers;
  /** The longest time that a request waits for the probe. The host that a node has left may drop all packets. */
  readonly holdMsMax: number;
  /** Sends a `QuorumHello` to the known address of a node. */
  probe(id: number): Promise<Hello>;
}

/** What this node knows of the process that it last admitted for a node id. */
interface Admitted {
  readonly incarnationId: string;
  /** True if it responded at the node's address, false if no process did. */
  readonly isReached: boolean;
}

/** The receiving side: decides whether a request comes from a twin. */
export class TwinDetector {
  readonly #options: TwinDetectorOptions;
  readonly #admitted = new Map<number, Admitted>();
  /** The checks in progress, by the sender's incarnation id. */
  readonly #checks = new Map<string, Promise<boolean>>();

  constructor(options: TwinDetectorOptions) {
    this.#options = options;
  }

  /** Records which process has responded at a node's address, so that its requests need no probe. */
  onReached(id: number, { errorCode, nodeId, incarnationId }: Hello): void {
    if (errorCode === ERROR_CODE.NONE && nodeId === id && incarnationId)
      this.#admitted.set(id, { incarnationId, isReached: true });
  }

  /** Resolves to true if another process is running the sender's replica. */
  async isTwin(sender: ReplicaKey, incarnationId: string): Promise<boolean> {
    const admitted = this.#admitted.get(sender.id);
    if (admitted?.incarnationId !== incarnationId) return await this.#check(sender, incarnationId);
    // The first process may have been unreachable only briefly, so keep looking for it.
    if (!admitted.isReached) void this.#check(sender, incarnationId);
    return false;
  }

  #check(sender: ReplicaKey, incarnationId: string): Promise<boolean> {
    const running = this.#checks.get(incarnationId);
    if (running) return running;
    const { timers, holdMsMax } = this.#options;
    const check = new Promise<boolean>((resolve) => {
      const admit = () => {
        this.#admitted.set(sender.id, { incarnationId, isReached: false });
        resolve(false);
      };
      const timer = timers.set(holdMsMax, admit);
      void this.#findProcess(sender).then((found) => {
        timers.clear(timer);
        this.#checks.delete(incarnationId);
        if (found === undefined) return admit();
        this.#admitted.set(sender.id, { incarnationId: found, isReached: true });
        resolve(found !== incarnationId);
      });
    });
    this.#checks.set(incarnationId, check);
    return check;
  }

  /** Returns the incarnation id of the process that runs a replica. It is empty before protocol version 25. */
  async #findProcess({ id, directoryId }: ReplicaKey): Promise<string | undefined> {
    for (let probes = 0; probes < PROBES_MAX; probes++) {
      const hello = await this.#options.probe(id).catch(() => undefined);
      if (hello?.errorCode === ERROR_CODE.NONE && hello.nodeId === id)
        return hello.directoryId === directoryId ? (hello.incarnationId ?? '') : undefined;
    }
    return undefined;
  }
}

export interface TwinWaitOptions {
  readonly self: ReplicaKey;
  readonly platform: Pick<Platform, 'timers' | 'logger'>;
  /** The interval at which a twin checks whether the first process still runs. */
  readonly intervalMs: number;
  /** Returns the voters, or none if this node is an observer. */
  voterIds(): readonly number[];
  /** True if this process is the leader or hears from it, which outweighs what another voter reports. */
  hasLeader(): boolean;
  /** Sends a `QuorumHello` with this process's incarnation id. */
  greet(id: number): Promise<Hello>;
}

/** The sending side: makes this process wait while a voter reports that it is a twin. */
export class TwinWait {
  /** What this process waits for, if it is a twin. It then takes no part in the quorum. */
  reason: string | undefined;
  readonly #options: TwinWaitOptions;
  #isChecking = false;
  #isStopped = false;
  #timer: Timer | undefined;

  constructor(options: TwinWaitOptions) {
    this.#options = options;
  }

  /** Asks the other voters. A twin keeps waiting until one of them responds, and none reports another process. */
  async check(): Promise<void> {
    if (this.#isChecking || this.#timer || this.#isStopped) return;
    const { self, platform, intervalMs } = this.#options;
    this.#isChecking = true;
    const others = this.#options.voterIds().filter((id) => id !== self.id);
    const errorCodes = await Promise.all(others.map((id) => this.#ask(id)));
    this.#isChecking = false;
    if (this.reason === undefined || this.#isStopped) return;
    if (
      errorCodes.includes(ERROR_CODE.NONE) &&
      !errorCodes.includes(ERROR_CODE.DUPLICATE_BROKER_REGISTRATION)
    ) {
      this.reason = undefined;
      platform.logger.info({}, 'The other process of this node no longer responds: taking its place');
      return;
    }
    this.#timer = platform.timers.set(intervalMs, () => {
      this.#timer = undefined;
      void this.check();
    });
  }

  stop(): void {
    this.#isStopped = true;
    if (this.#timer) this.#options.platform.timers.clear(this.#timer);
  }

  /** Returns the error code of a voter's response, if it responds. */
  async #ask(id: number): Promise<number | undefined> {
    const { self, platform } = this.#options;
    const hello = await this.#options.greet(id).catch(() => undefined);
    const isReported = hello?.errorCode === ERROR_CODE.DUPLICATE_BROKER_REGISTRATION;
    if (isReported && this.reason === undefined && !this.#options.hasLeader()) {
      const first = hello.voters.find((voter) => voter.id === self.id);
      const address = first?.host ? addressText(first.host, first.port) : 'another address';
      this.reason = `the other process of node ${self.id}, at ${address}, to stop (one data directory is a copy of the other)`;
      platform.logger.error(
        { address, reportedBy: id },
        'Another process is running this node from a copy of its data directory: waiting until it stops',
      );
    }
    return hello?.errorCode;
  }
}
