import { onTestFinished, test, vi } from 'vitest';
import { WebSocket } from 'ws';
import { assertValuesArrive } from './property.ts';
import { browserBuild, nodeSource } from './runtimes.ts';

test('a record arrives as the value that was sent, in Node.js', () => assertValuesArrive(nodeSource, 40));

test('a record arrives as the value that was sent, with the build for browsers', async () => {
  vi.stubGlobal('WebSocket', WebSocket);
  onTestFinished(() => void vi.unstubAllGlobals());
  await assertValuesArrive(browserBuild, 20);
});
