/** What a reader costs per message, when a process holds thousands of them. */

import { setFlagsFromString } from 'node:v8';
import { afterEach, expect, test, vi } from 'vitest';
import * as compression from '../../../src/core/protocol/codecs/compression.ts';
import * as sessions from '../../../src/core/transport/rpc/rpc-session.ts';
import { numbers, simulatedLive } from './simulated-live.ts';

afterEach(() => void vi.restoreAllMocks());

test('a subscription does not wait for a codec that it has', async () => {
  const { page, write, wait, follow } = await simulatedLive(1);
  await write('a', ...numbers(3));
  const loadCodec = vi.spyOn(compression, 'loadCodec');
  const values = follow(page().live.subscribe('t', { from: 'earliest' }));
  await wait(1_000);
  expect(values).toEqual(numbers(3));
  expect(loadCodec).not.toHaveBeenCalled();
});

test('the options of many connections share one hidden class', async () => {
  const { page, run } = await simulatedLive(1);
  const { RpcSession } = sessions;
  const seen: object[] = [];
  vi.spyOn(sessions, 'RpcSession').mockImplementation(
    class extends RpcSession {
      constructor(...args: ConstructorParameters<typeof RpcSession>) {
        super(...args);
        if (args[0].clientId === 'reader') seen.push(args[0]);
        Object.setPrototypeOf(this, RpcSession.prototype);
      }
    } as never,
  );
  // V8 clones a spread differently once a function has run a few times.
  await run(Promise.all(numbers(40).map(() => page({ clientId: 'reader' }).live.subscribe('t').ready)));
  setFlagsFromString('--allow-natives-syntax');
  const haveSameMap = new Function('a', 'b', 'return %HaveSameMap(a, b)');
  expect(seen).toHaveLength(40);
  expect(haveSameMap(...seen.slice(-2))).toBe(true);
});
