import { expect, test, vi } from 'vitest';
import { COMPRESSION, setCodecLoader } from '../../../src/core/protocol/codecs/compression.ts';
import { javascriptCodecs } from '../../../src/core/protocol/codecs/javascript.ts';

test('a second copy of the package, which has created no client, loads codecs', async () => {
  setCodecLoader(javascriptCodecs);
  vi.resetModules();
  const second = await import('../../../src/core/protocol/codecs/compression.ts');
  expect(second.setCodecLoader).not.toBe(setCodecLoader);

  await second.loadCompressor(COMPRESSION.gzip);

  const { compress, decompress } = second.codecOf(COMPRESSION.gzip);
  expect([...decompress(compress(Uint8Array.of(1, 2, 3)), 3)]).toEqual([1, 2, 3]);
});
