/** The checks that depend on the content of a write to a queue: what an `adder` sends, and which queues a flow names. */

import type { TopicImage } from '../../core/cluster/metadata/image.ts';
import { readUtf8 } from '../../core/protocol/bytes/utf8.ts';
import type { Decompressor } from '../../core/protocol/codecs/decompression.ts';
import { KafkaError } from '../../core/protocol/errors/errors.ts';
import { RecordBatchError, verifyBatch } from '../../core/protocol/records/record-batch.ts';
import { DEFAULT_DECODE_LIMITS, RecordDecoder } from '../../core/protocol/records/record-decoder.ts';
import { parseQueueTopic } from '../../core/protocol/topics/queue-names.ts';
import { principalText } from '../../core/security/principal.ts';
import type { BrokerContext } from '../../core/server/apis/context.ts';
import type { RequestContext } from '../../core/server/apis/request-context.ts';
import { isAdding, mayReopen } from '../jobs/command-checks.ts';
import type { JobStore } from '../jobs/store/job-store.ts';
import { excessOfCommand, excessOfRecord, type WrittenRecord } from '../metadata/additions.ts';
import { COMMAND_KEY_PREFIX, commandIn } from '../protocol/job-tracking.ts';
import { JOB_COMMAND, type JobCommand } from '../protocol/messages/update-jobs.ts';

/** These commands decide what a stored job runs, or make it run again, in a queue that they do not name. */
const rewritesJob = ({ type }: JobCommand): boolean =>
  type >= JOB_COMMAND.update && type <= JOB_COMMAND.rerun;

/** Returns the ids in an addition that its caller has chosen. */
const chosenIds = ({ id, token, jobs }: JobCommand): string[] =>
  [id, ...jobs.map((job) => job.id ?? token)].filter((each) => each !== token);

/** Checks the writes of one request to one topic. Each method returns the denial, if there is one, and audits it. */
export class JobAccess {
  /** True if the role `adder` has admitted the request. */
  readonly onlyAdds: boolean;
  readonly #context: BrokerContext;
  readonly #from: RequestContext;
  readonly #api: string;
  readonly #topic: string;

  constructor(context: BrokerContext, from: RequestContext, api: string, topic: string, onlyAdds: boolean) {
    this.onlyAdds = onlyAdds;
    this.#context = context;
    this.#from = from;
    this.#api = api;
    this.#topic = topic;
  }

  /** Returns undefined if the caller's records for this topic need no check. */
  static forRecords(
    context: BrokerContext,
    from: RequestContext,
    api: string,
    { name, config }: TopicImage,
  ): JobAccess | undefined {
    const onlyAdds = context.access.onlyAdds(from, name);
    return onlyAdds || (config.jobs && context.access.stampOf(from))
      ? new JobAccess(context, from, api, name, onlyAdds)
      : undefined;
  }

  mayWrite(topic: string): boolean {
    const { access } = this.#context;
    return (
      access.may(this.#from, 'write', 'topic', topic) || (this.onlyAdds && access.onlyAdds(this.#from, topic))
    );
  }

  ofWrite(topic: string, detail?: string): KafkaError | undefined {
    if (this.mayWrite(topic)) return undefined;
    return this.#denial(topic, this.#context.access.explain(this.#from, 'write', 'topic', topic, detail));
  }

  /** `excess` is a result of `metadata/additions.ts`. */
  ofExcess(excess: string | undefined): KafkaError | undefined {
    if (excess === undefined) return undefined;
    const { queue } = parseQueueTopic(this.#topic);
    return this.#denial(
      this.#topic,
      `${this.#principal} may only add jobs to the queue ${queue}, and may not ${excess}; that requires another role, such as caller`,
    );
  }

  /** Checks a topic to which the nodes would write a job for the caller. */
  ofTarget(topic: string): KafkaError | undefined {
    if (this.mayWrite(topic) || this.#tolerates(topic)) return undefined;
    return this.ofWrite(topic, `, which a job for it in ${this.#topic} requires`);
  }

  /** Completes `ofCommand`. The owner of the queue calls it, so that no job can change before the command runs. */
  ofStoredJobs(command: JobCommand, { tracked, claimable }: JobStore): KafkaError | undefined {
    const { store } = tracked;
    if (!this.onlyAdds) {
      const job = rewritesJob(command) ? store.byToken(command.token) : undefined;
      return job && this.ofTarget(job.topic);
    }
    const isFinished = (id: string) => store.byId(id)?.isFinished || claimable.store.get(id)?.isFinished;
    // An addition whose token is known is a retry.
    if (!chosenIds(command).some(isFinished) || store.byToken(command.token)) return undefined;
    return this.ofExcess('reuse the id of a finished job while its status is kept');
  }

  /** `stored` has the topics in which the command's job may be, if `rewritesJob`. */
  ofCommand(command: JobCommand, stored: readonly string[] = []): KafkaError | undefined {
    const excess = this.onlyAdds && this.ofExcess(excessOfCommand(command));
    if (excess) return excess;
    const { type, topic, jobs } = command;
    const targets = new Set(isAdding(command) ? jobs.map((job) => job.topic) : stored);
    if (type === JOB_COMMAND.addClaimable) targets.add(parseQueueTopic(this.#topic).queue);
    // A worker may lack `write` on the queue whose tickets it reads.
    const isWorker =
      type === JOB_COMMAND.start && this.#context.access.may(this.#from, 'read', 'topic', topic);
    if (topic !== '' && !isWorker && (mayReopen(command) || type === JOB_COMMAND.reschedule))
      targets.add(topic);
    for (const target of targets) {
      const denial = this.ofTarget(target);
      if (denial) return denial;
    }
    return undefined;
  }

  /** A batch that cannot be read is rejected too. */
  ofBatch(topic: TopicImage, batch: Uint8Array, decompressor: Decompressor): KafkaError | undefined {
    let denial: KafkaError | undefined;
    try {
      verifyBatch(batch);
      const decoder = new RecordDecoder(batch, DEFAULT_DECODE_LIMITS, decompressor);
      for (let record = decoder.next(); record && !denial; record = decoder.next())
        denial = this.ofRecord(topic, record);
      return denial;
    } catch (error) {
      if (error instanceof KafkaError) return error;
      if (!(error instanceof RecordBatchError)) throw error;
      return new KafkaError('CORRUPT_MESSAGE', error.message);
    }
  }

  ofRecord(topic: TopicImage, record: WrittenRecord): KafkaError | undefined {
    if (this.onlyAdds) return this.ofExcess(excessOfRecord(topic, record));
    const { name, config } = topic;
    const { key, value } = record;
    if (value === null) return undefined;
    const command = key && readUtf8(key).startsWith(COMMAND_KEY_PREFIX) && commandIn(value);
    if (command) return this.ofCommand(command, rewritesJob(command) ? (config.jobs?.targets ?? []) : []);
    // The next leader would take any other record for its own, such as a job or a message for another queue.
    if (this.#tolerates(name, config.jobs?.targets)) return undefined;
    return this.#denial(name, `${this.#principal} may write only job commands to the status topic ${name}`);
  }

  /** Earlier releases have documented that the permission on the status topic is enough. A deny entry still applies. */
  #tolerates(topic: string, reached: readonly string[] = [topic]): boolean {
    const { isStrict, logger } = this.#context.flows;
    if (isStrict || this.onlyAdds) return false;
    if (reached.some((each) => this.#context.access.isForbidden(this.#from, 'write', each))) return false;
    logger.warn(
      { principal: this.#principal, topic, api: this.#api },
      'A principal uses a status topic to reach a queue without the permission to write it. Grant its role with --queue; nodes with edition 2027 reject this',
    );
    return true;
  }

  #denial(topic: string, message: string): KafkaError {
    this.#context.audit.denied(this.#api, this.#from, [
      { operation: 'write', resourceType: 'topic', resource: topic },
    ]);
    return new KafkaError('TOPIC_AUTHORIZATION_FAILED', message);
  }

  get #principal(): string {
    return principalText(this.#from.caller.principal);
  }
}
