import type { Metric } from '../../platform/ports.ts';

/** These metrics are reported by the active controller alone, since it coordinates all transactions. */
export const TRANSACTION_METRICS = {
  transactions: {
    name: 'odradek_transactions',
    type: 'gauge',
    labels: ['state'],
    help: 'Transactional ids by the state of their transaction; on the active controller',
    worry: 'PrepareCommit or PrepareAbort stay above 0: a partition cannot write its marker',
  },
  idsByPrincipal: {
    name: 'odradek_principal_transactional_ids',
    type: 'gauge',
    labels: ['principal'],
    help: 'Transactional ids that each principal has created; on the active controller',
  },
  evicted: {
    name: 'odradek_transactional_ids_evicted_total',
    type: 'counter',
    help: 'Idle transactional ids that were removed before their expiration to make room for new ones',
    worry:
      'it grows while producers fail with INVALID_PRODUCER_ID_MAPPING: raise `limits.transactionalIdsMax` and its limit per principal',
  },
  ended: {
    name: 'odradek_transactions_ended_total',
    type: 'counter',
    labels: ['outcome'],
    help: 'Transactions that were committed or aborted by their producer, or aborted by force',
    worry: 'forced grows: producers die, or leave transactions open for longer than transaction.timeout.ms',
  },
} satisfies Record<string, Metric>;
