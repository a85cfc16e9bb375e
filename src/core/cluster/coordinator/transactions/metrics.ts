import { counter, gauge } from '../../../platform/metrics/declare.ts';

/** These metrics are reported by the active controller alone, since it coordinates all transactions. */
export const TRANSACTION_METRICS = {
  transactions: gauge('odradek_transactions', {
    labels: ['state'],
    help: 'Transactional ids by transaction state. Reported by the active controller',
    worry: 'PrepareCommit or PrepareAbort stay above 0: a partition cannot write its marker',
  }),
  idsByPrincipal: gauge('odradek_principal_transactional_ids', {
    labels: ['principal'],
    help: 'Transactional ids created by each principal. Reported by the active controller',
  }),
  evicted: counter('odradek_transactional_ids_evicted_total', {
    help: 'Idle transactional ids that were removed before their expiration to make room for new ones',
    worry:
      'it increases while producers fail with INVALID_PRODUCER_ID_MAPPING: raise `limits.transactionalIdsMax` and `limits.transactionalIdsPerPrincipalMax`',
  }),
  ended: counter('odradek_transactions_ended_total', {
    labels: ['outcome'],
    help: 'Finished transactions by outcome: committed, aborted (by the producer) or forced (aborted by the coordinator)',
    worry:
      'the outcome forced increases: producers crash, or leave transactions open for longer than transaction.timeout.ms',
  }),
} as const;
