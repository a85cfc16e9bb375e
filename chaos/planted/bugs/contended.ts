import type { PlantedBug } from '../planted-bug.ts';

/** Bugs for the linearizability checks to catch: the controller responds from stale or uncommitted state. */
export const CONTENDED_BUGS: readonly PlantedBug[] = [
  {
    name: 'offsets fetched without asking the quorum',
    row: 'committed offsets are linearizable',
    file: 'src/core/cluster/coordinator/group-log.ts',
    replace: 'return await this.#log.read();',
    by: 'return this.image();',
    scenario: 'contended',
    seedsMax: 300,
    test: {
      file: 'test/core/cluster/coordinator/coordinator.test.ts',
      title: 'fetches only committed offsets',
    },
  },
  {
    name: 'topic answered before it is committed',
    row: 'topics are linearizable',
    file: 'src/core/cluster/controller/controller.ts',
    replace: 'if (index <= term.applied.index) return Promise.resolve(reply(index));',
    by: 'if (index >= 0) return Promise.resolve(reply(index));',
    scenario: 'contended',
    seedsMax: 300,
    test: { file: 'test/core/cluster/controller/shell.test.ts', title: 'a response waits for its commit' },
  },
  {
    name: 'refusal before what it rests on is committed',
    row: 'topics are linearizable',
    file: 'src/core/cluster/controller/controller.ts',
    replace: 'return this.#replyWithoutEntry(term, decision);',
    by: 'return Promise.resolve(reply(draft.base.index));',
    scenario: 'contended',
    seedsMax: 50,
    test: {
      file: 'test/core/cluster/controller/shell.test.ts',
      title: 'a deposed controller does not reject requests based on its stale image',
    },
  },
  {
    name: "successor's entries applied before the controller is deposed",
    row: 'acknowledged metadata is committed; found by the simulator, seed 700850',
    file: 'src/core/cluster/raft/state.ts',
    replace:
      "if (leadershipChanged && this.#reportedLeading !== undefined) effects.push({ kind: 'notLeading' });",
    by: "if (leadershipChanged && this.#reportedLeading !== undefined) this.emit({ kind: 'notLeading' });",
    scenario: 'frozen',
    seedsMax: 300,
    test: {
      file: 'test/core/cluster/raft/replication.test.ts',
      title: 'notifies a deposed leader before applying the entries of its successor',
      trips: 'and believes to lead',
    },
  },
];
