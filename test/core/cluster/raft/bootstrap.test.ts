import { describe, expect, it } from 'vitest';
import { decideBootstrap, type PeerResponse } from '../../../../src/core/cluster/raft/bootstrap.ts';

const self = { id: 1, directoryId: 'd1' };
const blank = (id: number): [number, PeerResponse] => [id, { directoryId: `d${id}`, cluster: undefined }];
const member = (id: number, clusterId: string): [number, PeerResponse] => [
  id,
  { directoryId: `d${id}`, cluster: { clusterId, voters: [self] } },
];

describe('a node with an empty data directory', () => {
  it('creates the cluster if it has the lowest id and no voter belongs to a cluster', () => {
    expect(decideBootstrap(self, [1, 2, 3], new Map([blank(2), blank(3)]))).toEqual({
      kind: 'create',
      voters: [1, 2, 3].map((id) => ({ id, directoryId: `d${id}` })),
    });
    expect(decideBootstrap(self, [1], new Map())).toMatchObject({ kind: 'create', voters: [self] });
  });

  it('waits for all voters to respond, and for the lowest id to create the cluster', () => {
    expect(decideBootstrap(self, [1, 2, 3], new Map([blank(2)]))).toMatchObject({
      kind: 'wait',
      reason: expect.stringContaining('voter 3'),
    });
    const other = { id: 2, directoryId: 'd2' };
    expect(decideBootstrap(other, [1, 2], new Map([blank(1)]))).toMatchObject({
      kind: 'wait',
      reason: expect.stringContaining('voter 1'),
    });
    // A node that is not a configured voter never creates the cluster.
    const outsider = { id: 0, directoryId: 'd0' };
    expect(decideBootstrap(outsider, [1, 2], new Map([blank(1), blank(2)]))).toMatchObject({ kind: 'wait' });
  });

  it('joins the cluster of any one peer, even if the others do not respond', () => {
    const decision = decideBootstrap(self, [1, 2, 3], new Map([member(3, 'A')]));
    expect(decision).toMatchObject({ kind: 'join', membership: { clusterId: 'A' } });
  });

  it('rejects peers of different clusters', () => {
    const responses = new Map([member(2, 'A'), member(3, 'B')]);
    expect(() => decideBootstrap(self, [1, 2, 3], responses)).toThrow(/different clusters, A and B/);
  });
});
