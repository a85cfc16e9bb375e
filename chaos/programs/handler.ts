/** The application's code for one record, which all styles share. It performs the acts, and reports to the oracle. */

import { type Consumer, type ConsumerRecord, UnrecoverableError } from '../../src/client/index.ts';
import type { Input, Oracle } from './oracle.ts';
import { type AppProcess, ignore, NEVER } from './process.ts';
import type { Act, MemberPlan } from './program.ts';

export type AppConsumer = Consumer<string, string>;
export type AppRecord = ConsumerRecord<string, string>;

export const TOPICS = { input: 'in', output: 'out', dead: 'dead' } as const;

/** The parts of a run that the members share. */
export interface Stage {
  readonly oracle: Oracle;
  readonly isTransactional: boolean;
  /** Once this is true, handlers and listeners behave well, and records take no time. */
  readonly isCalm: boolean;
  /** Starts the faults of an input, and returns the act of this delivery. */
  onDelivery(input: Input, process: AppProcess): Act | undefined;
  /** Stops virtual time until the code that `run` loads on demand is there. */
  onLoading(): void;
}

/** What a style offers to the handler. */
export interface Call {
  readonly signal?: AbortSignal;
  readonly tx?: { send(record: { topic: string; value: string }): Promise<unknown> };
  /** Finishes the whole batch. */
  readonly finishAll?: () => void;
  readonly onSeek?: () => void;
  /** The acts that have no meaning in this style. */
  readonly without?: readonly Act['kind'][];
}

/**
 * - `next`: the record is processed.
 * - `break`: it is processed, and a `for await` loop exits.
 * - `skipped`: it is processed, and the caller must drop the later records of the partition that it holds.
 * - `again`: it is not processed. The caller must drop it and those records, which will be read again.
 */
export type Outcome = 'next' | 'break' | 'skipped' | 'again';

export const dropsRest = (outcome: Outcome): boolean => outcome === 'skipped' || outcome === 'again';

export class HandlerError extends Error {}

const SKIPPED_RECORDS = 2;

export class Handler {
  readonly #stage: Stage;
  readonly #process: AppProcess;
  readonly #plan: MemberPlan;
  readonly #consumer: AppConsumer;
  /** The inputs that this consumer has delivered, and the targets of its seeks in order. */
  readonly #started = new Set<Input>();
  readonly #seeks: { readonly partition: number; readonly offset: number }[] = [];

  constructor(stage: Stage, process: AppProcess, plan: MemberPlan, consumer: AppConsumer) {
    this.#stage = stage;
    this.#process = process;
    this.#plan = plan;
    this.#consumer = consumer;
  }

  inputOf({ value }: AppRecord): Input {
    return this.#stage.oracle.inputs[Number(value)] as Input;
  }

  async handle(record: AppRecord, call: Call = {}): Promise<Outcome> {
    const input = this.inputOf(record);
    const planned = this.#stage.onDelivery(input, this.#process);
    const act = planned && !call.without?.includes(planned.kind) ? planned : undefined;
    const seeksBefore = this.#seeks.length;
    this.#started.add(input);
    this.#process.note(`gets ${input}${act ? `: ${act.kind}` : ''}`);
    try {
      await this.#process.sleep(this.#stage.isCalm ? 0 : this.#plan.workMs + (act?.afterMs ?? 0));
      return await this.#perform(input, act, call, seeksBefore);
    } catch (error) {
      input.hasFailed = true;
      throw error;
    }
  }

  async #perform(input: Input, act: Act | undefined, call: Call, seeksBefore: number): Promise<Outcome> {
    const { sleep } = this.#process;
    const consumer = this.#consumer;
    const at = { topic: TOPICS.input, partition: input.partition };
    const send = async () => call.tx?.send({ topic: TOPICS.output, value: `${input.id}` });
    const complete = async () => {
      await send();
      input.isProcessed = true;
      this.#process.note(`completes ${input.id}`);
    };
    if (act?.kind === 'seekBack' || act?.kind === 'skip') call.onSeek?.();
    switch (act?.kind) {
      case 'throw':
        await send();
        throw new HandlerError('the handler fails');
      case 'throwUnrecoverable':
        throw new UnrecoverableError('the handler gives up');
      case 'outlive':
        // This is the other branch of a `Promise.all` that has failed.
        sleep(act.durationMs).then(send).catch(ignore);
        sleep(act.durationMs).then(call.finishAll).catch(ignore);
        throw new HandlerError('one branch fails');
      case 'hang':
        return NEVER;
      case 'returnOnAbort':
        if (!call.signal) break;
        if (!call.signal.aborted)
          await new Promise((resolve) => call.signal?.addEventListener('abort', resolve));
        return 'again';
      case 'seekBack':
        // A handler that has lost its partition does not know the position, so its seek could be a skip.
        if (!call.signal?.aborted) this.#seek(input, input.offset);
        return 'again';
      case 'skip':
        if (!call.signal?.aborted) this.#skip(input, seeksBefore);
        await complete();
        return 'skipped';
      case 'wait':
        await sleep(act.durationMs);
        break;
      case 'pause':
        consumer.pause([at]);
        sleep(act.durationMs)
          .then(() => consumer.resume([at]))
          .catch(ignore);
        break;
      case 'close': {
        const closing = consumer.close().catch(ignore);
        if (this.#plan.style.kind === 'forAwait') await closing;
        await sleep(act.durationMs);
        break;
      }
    }
    await complete();
    if (act?.kind === 'commit') await consumer.commitSync();
    if (act?.kind === 'commitOwn') await consumer.commitSync([{ ...at, offset: input.offset + 1 }]);
    return act?.kind === 'break' ? 'break' : 'next';
  }

  /** A skip also passes the records to which other handlers have returned while this one was running. */
  #skip(input: Input, seeksBefore: number): void {
    const inputs = this.#stage.oracle.inputs.filter(({ partition }) => partition === input.partition);
    const others = this.#seeks.slice(seeksBefore).filter(({ partition }) => partition === input.partition);
    const start = Math.min(input.offset + 1, ...others.map(({ offset }) => offset));
    // The inputs that are not written yet would put the position out of range.
    const written =
      input.offset + 1 + (this.#consumer.lag({ topic: TOPICS.input, ...input }, input.offset + 1) ?? 0);
    const end = Math.min(input.offset + 1 + SKIPPED_RECORDS, written);
    this.#seek(input, end);
    for (const skipped of inputs.slice(start, end)) skipped.isSkipped = true;
  }

  #seek(input: Input, offset: number): void {
    const { partition } = input;
    this.#process.note(`seeks to offset ${offset} of partition ${partition}`);
    this.#consumer.seek({ topic: TOPICS.input, partition, offset });
    this.#seeks.push({ partition, offset });
    // If handlers can overtake each other, the application asks for records again that may have an output.
    const { style } = this.#plan;
    if (style.kind !== 'run' || style.batch || style.orderBy === 'partition') return;
    for (const other of this.#started)
      if (other !== input && other.partition === partition && other.offset >= offset) other.repeats++;
  }
}
