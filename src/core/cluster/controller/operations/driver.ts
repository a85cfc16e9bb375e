/** Does the I/O of the controller's operations: it asks the brokers for their disks before each step, and changes voters. */

import { asError } from '../../../platform/as-error.ts';
import type { Clock } from '../../../platform/ports.ts';
import type { DiskReport } from '../../../protocol/scaling/cluster-state.ts';
import type { MetadataImage } from '../../metadata/image.ts';
import type { Draft } from '../draft.ts';
import type { Operations, StepSources, VoterChange } from './operations.ts';

const STEP_MS_MIN = 250;
/** A step visits every partition, so large clusters take fewer: one in 8 seconds with 40,000 partitions. */
const STEP_MS_PER_PARTITION = 0.2;
/** An operation that stands still only waits for a change. */
const WAITING_STEP_MS_MIN = 1_000;
/** A new voter needs some time to catch up, during which its failures are no obstacle. */
const VOTER_PATIENCE_MS = 10_000;

export interface OperationPorts {
  /** Rejects if the broker does not respond in time. */
  describeDisk(brokerId: number): Promise<DiskReport>;
  changeVoter(change: VoterChange): Promise<void>;
}

/** Belongs to one Raft term. */
export class OperationDriver {
  readonly #ports: OperationPorts;
  readonly #clock: Clock;
  #nextSurveyMs = 0;
  #isBusy = false;
  /** The reports that the next tick uses. */
  #reports: StepSources['reports'] | undefined;
  #voterFailure: { readonly sinceMs: number; readonly problem: string } | undefined;

  constructor(ports: OperationPorts, clock: Clock) {
    this.#ports = ports;
    this.#clock = clock;
  }

  /** @param append proposes a draft, and throws if that fails */
  tick(operations: Operations, image: MetadataImage, append: (draft: Draft) => void): void {
    const nowMs = this.#clock.monotonicMs();
    const reports = this.#reports;
    if (reports) {
      this.#reports = undefined;
      const failure = this.#voterFailure;
      const voterProblem =
        failure && nowMs - failure.sinceMs >= VOTER_PATIENCE_MS ? failure.problem : undefined;
      const wallMs = Math.floor(this.#clock.wallMs());
      const { draft, voter } = operations.step(image, { reports, nowMs, wallMs, voterProblem });
      append(draft);
      if (voter) this.#changeVoter(voter, nowMs);
      else this.#voterFailure = undefined;
    } else if (!this.#isBusy && nowMs >= this.#nextSurveyMs) {
      const isDue = operations.isDue(image);
      const partitions = isDue
        ? [...image.topics.values()].reduce((sum, topic) => sum + topic.partitions.length, 0)
        : 0;
      const stepMsMin = image.operation?.obstacle ? WAITING_STEP_MS_MIN : STEP_MS_MIN;
      this.#nextSurveyMs = nowMs + Math.max(stepMsMin, partitions * STEP_MS_PER_PARTITION);
      if (isDue) this.#survey(image);
    }
  }

  #survey(image: MetadataImage): void {
    this.#isBusy = true;
    const asked = image
      .sortedBrokers()
      .filter(({ fenced }) => !fenced)
      .map(({ id }) =>
        this.#ports.describeDisk(id).then(
          (report) => [[id, report] as const],
          () => [],
        ),
      );
    void Promise.all(asked).then((responses) => {
      this.#reports = new Map(responses.flat());
      this.#isBusy = false;
    });
  }

  #changeVoter(change: VoterChange, nowMs: number): void {
    this.#isBusy = true;
    const ended = (problem: string | undefined) => {
      const sinceMs = this.#voterFailure?.sinceMs ?? nowMs;
      this.#voterFailure = problem === undefined ? undefined : { sinceMs, problem };
      this.#isBusy = false;
    };
    void this.#ports.changeVoter(change).then(
      () => ended(undefined),
      (error: unknown) =>
        ended(
          `cannot ${change.isVoter ? 'add' : 'remove'} the voter ${change.node}: ${asError(error).message}`,
        ),
    );
  }
}
