/** Bugs of the consumer that the generated programs of `chaos/programs/` must catch. */
import type { PlantedBug } from '../planted-bug.ts';

const PASSES = 'commit passes unprocessed record';
const REPEATS = 'output repeated';

/** `title` selects a family of programs, and `trips` the rule of the oracle. */
const caughtBy = (title: string, trips: string) =>
  ({
    scenario: 'scripted',
    seedsMax: 1,
    test: { file: 'test/chaos/programs.test.ts', title, trips },
  }) as const;

export const PROGRAM_BUGS: readonly PlantedBug[] = [
  {
    name: 'consumer ledger ignores unfinished records',
    row: 'a commit passes a record whose handler is running',
    file: 'src/core/client/consumer/ledger.ts',
    replace: 'if (record.position.offset < first.offset) first = record.position;',
    by: '',
    ...caughtBy('handlers of run', PASSES),
  },
  {
    name: 'consumer ledger allows any explicit commit',
    row: "a handler commits past another handler's record",
    file: 'src/core/client/consumer/commits.ts',
    replace: 'return { ...at, ...allowed };',
    by: 'return at;',
    scenario: 'scripted',
    seedsMax: 1,
    // Generated programs reach this too rarely for a search of bounded time.
    test: {
      file: 'test/core/client/consumer/progress.test.ts',
      title: 'a handler can commit its own record, but not pass an unfinished one',
    },
  },
  {
    name: 'consumer commits before the dead letter is stored',
    row: 'a record is neither processed nor a dead letter',
    file: 'src/core/client/consumer/run/attempts.ts',
    replace: 'else await topic.send(task, error, call.signal);',
    by: 'else topic.send(task, error, call.signal).catch(() => {});',
    ...caughtBy('handlers of run', PASSES),
  },
  {
    name: 'consumer finishes the whole batch with one record',
    row: '20 records processed, 300 committed',
    file: 'src/core/client/consumer/run/attempts.ts',
    replace: 'this.#onHandled(call, count, undefined);',
    by: 'this.#onHandled(call, tasks.length, undefined);',
    ...caughtBy('handlers of run', PASSES),
  },
  {
    name: 'consumer lets the seek of one handler undo that of another',
    row: 'found by generated programs',
    file: 'src/core/client/consumer/run/partition-tasks.ts',
    replace: "const stays = isOwn && next.offset < offset && phase !== 'latest';",
    by: 'const stays = false;',
    ...caughtBy('handlers of run', PASSES),
  },
  {
    name: 'consumer forgets the records that a drain cancels',
    row: 'a rebalance or a failure commits records that never started',
    file: 'src/core/client/consumer/run/partition-tasks.ts',
    replace: "if (task.sequence > sequence) this.#stopWaiting(task, 'left');",
    by: "if (task.sequence > sequence && this.unfinished.delete(task)) this.#stopWaiting(task, 'left');",
    ...caughtBy('handlers of run', PASSES),
  },
  {
    name: 'consumer skips the record of a loop body without a warning',
    row: 'a for await body throws, and a supervisor restarts the loop',
    file: 'src/core/client/consumer/record-loop.ts',
    replace: 'if (this.#hasExited && this.isProcessing && this.#positions.hasUnprocessed)',
    by: 'if (false)',
    ...caughtBy('for await and poll', PASSES),
  },
  {
    name: 'consumer commits the record of a loop body when it closes',
    row: 'close counts the current record as processed',
    file: 'src/core/client/consumer/subscription-state.ts',
    replace: 'if (!this.#parts.loop.isProcessing) this.#parts.positions.markProcessed();',
    by: 'this.#parts.positions.markProcessed();',
    ...caughtBy('for await and poll', PASSES),
  },
  {
    name: 'consumer commits output beyond the finished prefix',
    row: 'output commits without the offset of its input',
    file: 'src/core/client/consumer/run/output-committer.ts',
    replace: 'if (state.ledger.isOrdered) break;',
    by: "if (task.state === 'handled') tasks.push(task);",
    ...caughtBy('transactions of run', REPEATS),
  },
  {
    name: 'consumer does not rewind after an abort',
    row: '10 of 20 inputs are skipped',
    file: 'src/core/client/consumer/transaction-input.ts',
    replace: 'else this.#positions.seek(state, start.offset, start.leaderEpoch);',
    by: '',
    ...caughtBy('transactions with sendOffsets', PASSES),
  },
  {
    name: 'consumer omits a released partition from sendOffsets',
    row: '6 of 400 outputs commit twice',
    file: 'src/core/client/consumer/transaction-input.ts',
    replace: 'if (!hasUncommitted && !(wasSoughtPast && sent === UNKNOWN)) return;',
    by: 'if (state) return;',
    ...caughtBy('transactions with sendOffsets', REPEATS),
  },
  {
    name: 'consumer output goes through the handle of an ended transaction',
    row: '19 committed outputs for 10 inputs',
    file: 'src/core/client/producer/transactional-producer.ts',
    replace: 'this.#isOpen = false;',
    by: '',
    ...caughtBy('transactions with sendOffsets', REPEATS),
  },
];
