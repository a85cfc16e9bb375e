import { expect, onTestFinished, test, vi } from 'vitest';
import { nodeRandom } from '../../src/core/platform/crypto/random.ts';
import { holdFreePort } from '../../src/testing/node-sockets.ts';

test('the lowest port of a node is past 10080, the last port that fetch and browsers block', async () => {
  const random = vi.spyOn(nodeRandom, 'float').mockReturnValueOnce(0);
  onTestFinished(() => random.mockRestore());
  const { port, server } = await holdFreePort('127.0.0.1');
  server.close();
  expect(port).toBeGreaterThan(10_080);
});
