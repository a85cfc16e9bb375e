/**
 * The history checker applies the rules of Jepsen's Kafka workload to client operations and the nodes' final
 * logs. It is a pure function, shared by the simulator and the tests on real processes, and imports nothing
 * from `src/`.
 *
 * Start with `history.ts` (the operations) and `versions.ts` (the record order of each partition). Each
 * family of rules has its own file.
 */

import { earlyDeletions } from './deletion-rules.ts';
import { commitsGoingBack, ownersStartingElsewhere, readsWithoutOwning, twoOwners } from './group-rules.ts';
import type { Anomaly, History } from './history.ts';
import { offsetsNotLinearizable, topicsNotLinearizable } from './linearizability-rules.ts';
import { nodeLosses, startsBeyondTheEnd } from './node-rules.ts';
import { readerAnomalies } from './reader-rules.ts';
import { conflictingOffsets, nonMonotonicSends, sendAnomalies } from './record-rules.ts';
import { commitsOfFenced, movedByRestarts } from './static-rules.ts';
import { topicsFromNowhere } from './topic-rules.ts';
import { cyclesOfTransactions, tornTransactions } from './transaction-rules.ts';
import { versionsOf } from './versions.ts';

/** Returns all anomalies in a history. A correct system produces none. */
export function checkHistory(history: History): Anomaly[] {
  const versions = versionsOf(history);
  return [
    ...earlyDeletions(history),
    ...conflictingOffsets(history, versions),
    ...sendAnomalies(history, versions),
    ...readerAnomalies(history, versions),
    ...nonMonotonicSends(history),
    ...tornTransactions(history, versions),
    ...cyclesOfTransactions(history, versions),
    ...commitsGoingBack(history),
    ...ownersStartingElsewhere(history, versions),
    ...twoOwners(history),
    ...readsWithoutOwning(history),
    ...movedByRestarts(history),
    ...commitsOfFenced(history),
    ...nodeLosses(history, versions),
    ...startsBeyondTheEnd(history),
    ...topicsNotLinearizable(history),
    ...topicsFromNowhere(history),
    ...offsetsNotLinearizable(history),
  ];
}
