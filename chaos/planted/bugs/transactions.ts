import type { PlantedBug } from '../planted-bug.ts';

const scenario = 'transactions';
const DECIDED = "records.some((record) => record.type === 'Transaction' && record.marker !== null)";
const PENDING = "records.some((record) => record.type === 'PendingOffsets')";
const APPENDED = 'await term.log.append([transactionalId], records);';

/** Returns code that makes the coordinator respond before the commit if the condition `which` holds. */
const unawaited = (which: string) =>
  `const appended = term.log.append([transactionalId], records); if (${which}) appended.catch(() => {}); else await appended;`;

export const TRANSACTION_BUGS: readonly PlantedBug[] = [
  {
    name: 'pending offsets lost on a fail-over',
    row: 'offsets commit with the transaction (KIP-98)',
    file: 'src/core/cluster/coordinator/transactions/coordinator.ts',
    replace: APPENDED,
    by: unawaited(PENDING),
    scenario: 'lostDecisions',
    seedsMax: 20,
  },
  {
    name: 'decision lost on a fail-over',
    row: 'an outcome is committed before the response (KIP-98)',
    file: 'src/core/cluster/coordinator/transactions/coordinator.ts',
    replace: APPENDED,
    by: unawaited(DECIDED),
    scenario: 'lostDecisions',
    seedsMax: 20,
  },
  {
    name: 'decided transactions forgotten by the next coordinator',
    row: 'every commit or abort gets its markers (KIP-98)',
    file: 'src/core/cluster/coordinator/transactions/coordinator.ts',
    replace: 'if (isPrepared(transaction)) term.markers.add(transaction);',
    by: '',
    scenario,
    seedsMax: 50,
  },
  {
    name: 'pending offsets shown as committed',
    row: 'unstable offsets (KIP-447)',
    file: 'src/core/cluster/coordinator/offsets.ts',
    replace: `const isUnstable = isPending(partitionIndex);
      const found = isUnstable ? undefined : group?.offsets.get(id)?.get(partitionIndex);`,
    by: `const isUnstable = false;
      const pending = group?.pendingOffsets.find((offsets) => offsets.get(id)?.has(partitionIndex) ?? false);
      const found = (pending ?? group?.offsets)?.get(id)?.get(partitionIndex);`,
    scenario: 'openLeavers',
    seedsMax: 20,
  },
  {
    name: 'committed offsets told while newer ones are pending',
    row: 'unstable offsets (KIP-447)',
    file: 'src/core/cluster/coordinator/offsets.ts',
    replace: 'const isUnstable = isPending(partitionIndex);',
    by: 'const isUnstable = false;',
    scenario: 'openLeavers',
    seedsMax: 20,
  },
  {
    name: 'offsets applied on abort',
    row: 'offsets commit with the transaction (KIP-98)',
    file: 'src/core/cluster/metadata/sections/groups.ts',
    replace: 'return isCommitted ? commitOffsets(ended,',
    by: 'return pending ? commitOffsets(ended,',
    scenario,
    seedsMax: 50,
  },
  {
    name: 'marker written twice',
    row: 'markers are idempotent (KIP-890)',
    file: 'src/core/storage/log/producers/producer-states.ts',
    replace: 'return !isWritten;',
    by: 'return true;',
    scenario: 'repeatedMarkers',
    seedsMax: 20,
  },
  {
    name: 'last stable offset past an open transaction',
    row: 'last stable offset (KIP-98)',
    file: 'src/core/storage/log/log-state.ts',
    replace: 'return Math.max(Math.min(producers.unstableOffset, highWatermark), logStartOffset);',
    by: 'return Math.max(producers.size < 0 ? 0 : highWatermark, logStartOffset);',
    scenario,
    seedsMax: 50,
    test: {
      file: 'test/core/storage/log/transactions.test.ts',
      title: 'stays at the oldest open transaction until its marker is replicated',
    },
  },
  {
    name: 'epoch not raised by a timeout',
    row: 'zombies are fenced (KIP-98, KIP-890)',
    file: 'src/core/cluster/coordinator/transactions/end-transaction.ts',
    replace: `const marker = { producerId, producerEpoch: producerEpoch + 1 };
  const changes = { ...marker, marker, previous, transactionVersion: RAISES_EPOCH };`,
    by: `const marker = { producerId, producerEpoch };
  const changes = { ...marker, marker, previous, transactionVersion: 0 };`,
    scenario,
    seedsMax: 300,
    test: {
      file: 'test/core/cluster/coordinator/transactions/rules.test.ts',
      title: 'fences the previous producer after aborting its transaction',
    },
  },
  {
    name: 'aborted transactions forgotten in a restart',
    row: 'aborted index (KIP-98)',
    file: 'src/core/storage/log/reading/log-reader.ts',
    replace: 'return { aborted: [...aborted], openOffset: openOffsetOf(producers) };',
    by: 'return { aborted: aborted.slice(aborted.length), openOffset: openOffsetOf(producers) };',
    scenario,
    seedsMax: 50,
  },
  {
    name: 'late write after the marker',
    row: 'hanging transaction (KIP-890)',
    file: 'src/core/storage/log/producers/producer-states.ts',
    replace: 'checkTransaction(header, entry, verification);',
    by: '',
    scenario: 'lateTransactions',
    seedsMax: 20,
    test: {
      file: 'test/core/storage/log/transactions.test.ts',
      title: 'unless its transaction is open on the partition or verified by the coordinator',
    },
  },
  {
    name: 'rejected completion of a transaction retried without a pause',
    row: 'found by the simulator, which hung',
    file: 'src/core/cluster/coordinator/transactions/coordinator.ts',
    replace: 'if (this.#leadership.isCurrent(term)) this.#queueMarkers(term, transactionalId);',
    by: 'this.#queueMarkers(term, transactionalId); this.#writeMarkers(term);',
    scenario: 'scripted',
    seedsMax: 1,
    test: {
      file: 'test/core/cluster/coordinator/transactions/rejected-completion.test.ts',
      title: 'the coordinator pauses before it completes a transaction again',
    },
  },
];
