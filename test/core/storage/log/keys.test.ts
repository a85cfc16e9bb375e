/** Records without a key on a compacted topic. */
import { beforeAll, expect, test } from 'vitest';
import { COMPRESSION, loadCodec, setCodecLoader } from '../../../../src/core/protocol/codecs/compression.ts';
import { nodeCodecs } from '../../../../src/core/protocol/codecs/native.ts';
import { batch, TestNode } from './support.ts';

beforeAll(async () => {
  setCodecLoader(nodeCodecs({ debug() {}, info() {}, warn() {}, error() {}, child: () => expect.fail() }));
  await loadCodec(COMPRESSION.gzip);
});

test.each([COMPRESSION.none, COMPRESSION.gzip])(
  'a compacted log rejects records without a key (compression %i)',
  async (compression) => {
    const log = await new TestNode(1, { isCompacted: true }).openLog();
    log.appendAsLeader(batch(['a', 'b'], { key: 'k', compression }), 1, 0);
    expect(() => log.appendAsLeader(batch(['a', 'b'], { compression }), 1, 0)).toThrow(
      expect.objectContaining({ code: 'INVALID_RECORD', indexes: [0, 1] }),
    );
    expect(log.logEndOffset).toBe(2);
  },
);
