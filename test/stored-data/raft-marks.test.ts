/** The fixtures are the first `raft/committed` file and the first voter set with epochs. Never regenerate them. */
import { expect, test } from 'vitest';
import { SimWorld } from '../../chaos/sim/world.ts';
import { LogMarks } from '../../src/core/cluster/raft/log-marks.ts';
import { decodeVoterSet, encodeVoterSet } from '../../src/core/cluster/raft/voter-set.ts';

const COMMITTED = 'cc98aac000000003000000012a05f200';
const VOTER_SET =
  '{"voters":[{"id":1,"directoryId":"d1"}],"vacant":[],"epochs":[{"epoch":3,"index":17,"nonce":4000000000}]}';

async function read(files: Record<string, string>): Promise<LogMarks> {
  const world = new SimWorld({ seed: 1 });
  const { platform } = world.node('n1');
  const marks = new LogMarks('raft', platform);
  const run = async () => {
    await platform.disk.mkdir('raft');
    for (const [name, hex] of Object.entries(files)) {
      const file = await platform.disk.open(`raft/${name}`, { create: true });
      await file.write(0, [Buffer.from(hex, 'hex')]);
    }
    await marks.read();
  };
  await world.settle(run());
  return marks;
}

test('the stored commit index is read, unless it is incomplete or corrupt', async () => {
  expect((await read({ committed: COMMITTED })).committed).toEqual({ epoch: 3, index: 5_000_000_000 });
  for (const invalid of ['', COMMITTED.slice(0, 20), `${COMMITTED.slice(0, -2)}ff`])
    expect((await read({ committed: invalid })).committed).toBeUndefined();
});

test('the markers of a lost and of a diverged log are recognized', async () => {
  expect((await read({ 'catching-up': '' })).isLost).toBe(true);
  await expect(read({ diverged: '' })).rejects.toMatchObject({ code: 'RAFT_DIVERGED' });
});

test('a voter set keeps its epoch history', () => {
  const voterSet = decodeVoterSet(Buffer.from(VOTER_SET));
  expect(voterSet.epochs).toEqual([{ epoch: 3, index: 17, nonce: 4_000_000_000 }]);
  expect(Buffer.from(encodeVoterSet(voterSet)).toString()).toBe(VOTER_SET);
});
