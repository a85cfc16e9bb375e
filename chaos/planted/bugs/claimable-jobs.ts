import type { PlantedBug } from '../planted-bug.ts';

const FUZZ = {
  file: 'test/queues/jobs/claims/table-fuzz.test.ts',
  title: 'a reloaded table is equal',
};

/** Bugs in claimable jobs. */
export const CLAIMABLE_JOB_BUGS: readonly PlantedBug[] = [
  {
    name: 'claimable job is acknowledged before it is durable',
    row: 'a call responds once its records are replicated',
    file: 'src/queues/jobs/claims/claim-service.ts',
    replace: 'await committed;',
    by: 'committed.catch(() => {});',
    scenario: 'claimableJobs',
    seedsMax: 30,
    test: { file: 'test/queues/jobs/claims/service.test.ts', title: 'until its records are durable' },
  },
  {
    name: 'claimable job is added again by a retry after a failover',
    row: "a session's last results are stored with their effects",
    file: 'src/queues/jobs/claims/claim-table.ts',
    replace: 'if (store.hasChanges) this.#sessions.set(id, entry);',
    by: 'if (false);',
    scenario: 'claimableJobs',
    seedsMax: 30,
    test: FUZZ,
  },
  {
    name: 'claimable job loses its message to another queue in a failover',
    row: 'a message is stored with the change that causes it',
    file: 'src/queues/jobs/claims/outbox.ts',
    replace: 'this.#messages.set(',
    by: 'this.#messages.remember(',
    scenario: 'claimableJobs',
    seedsMax: 30,
    test: FUZZ,
  },
  {
    name: 'claimable job is finished by a worker that has lost its lock',
    row: 'only the holder of the lock ends an attempt',
    file: 'src/queues/jobs/claims/attempts.ts',
    replace: "if (lock !== NO_LOCK && job.lock !== lock) throw new JobConflict('other-lock');",
    by: ';',
    scenario: 'claimableJobs',
    seedsMax: 60,
    test: { file: 'test/queues/jobs/claims/table.test.ts', title: 'only the holder of the current lock' },
  },
  {
    name: 'claimable job of a transaction is added again by the next owner',
    row: 'the owner deletes a committed command in the batch that has its effects',
    file: 'src/queues/jobs/catch-up.ts',
    replace: 'store.deleteKey(key);',
    by: 'if (command?.type !== JOB_COMMAND.addClaimable) store.deleteKey(key);',
    scenario: 'claimableJobs',
    seedsMax: 20,
  },
  {
    name: 'claimable job starts after its first child',
    row: 'a parent waits until all of its children have completed',
    file: 'src/queues/jobs/claims/flows.ts',
    replace: "job.missingChildren > 0 || store.children.count(job, 'pending') > 0;",
    by: "store.children.count(job) > 0 && store.children.count(job, 'completed') === 0;",
    scenario: 'claimableJobs',
    seedsMax: 10,
    trips: 'parent before its children',
  },
  {
    name: 'claimable flow of an adder overtakes an earlier message',
    row: 'a node delivers all messages of a route, in order',
    file: 'src/queues/handlers/adder-calls.ts',
    replace: '{ from, messages }',
    by: '{ from, messages: messages.slice(-1) }',
    scenario: 'addedJobs',
    seedsMax: 10,
  },
];
