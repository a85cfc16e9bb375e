/** Runs the slow property tests with all their cases. `make test` runs a fifth of them (`runs.ts`). */
import { describe, vi } from 'vitest';

vi.stubEnv('ALL_RUNS', '1');

describe('client/group', async () => void (await import('./core/client/group.test.ts')));
describe('controller/random', async () => void (await import('./core/cluster/controller/random.test.ts')));
describe('chaos/programs', async () => void (await import('./chaos/programs.test.ts')));
describe('coordinator/core.model', async () =>
  void (await import('./core/cluster/coordinator/core.model.test.ts')));
describe('coordinator/transactions/world', async () =>
  void (await import('./core/cluster/coordinator/transactions/world.test.ts')));
describe('log/direct-writes', async () => void (await import('./core/storage/log/direct-writes.test.ts')));
describe('log/histories', async () => void (await import('./core/storage/log/histories.test.ts')));
describe('log/truncation-during-reads', async () =>
  void (await import('./core/storage/log/truncation-during-reads.test.ts')));
describe('raft/core-fuzz', async () => void (await import('./core/cluster/raft/core-fuzz.test.ts')));
describe('raft/voters-fuzz', async () => void (await import('./core/cluster/raft/voters-fuzz.test.ts')));
describe('replication/replication-sim', async () =>
  void (await import('./core/storage/replication/replication-sim.test.ts')));
