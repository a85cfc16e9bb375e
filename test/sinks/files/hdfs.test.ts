import { expect, test } from 'vitest';
import { HdfsPlace } from '../../../src/sinks/files/hdfs-place.ts';
import { type Handler, serve } from './http-server.ts';

const failing =
  (status: number, exception: string): Handler =>
  (_, response) =>
    response.writeHead(status).end(JSON.stringify({ RemoteException: { exception, message: exception } }));

const active = failing(404, 'FileNotFoundException');

async function placeOn(...nameNodes: Handler[]): Promise<{ place: HdfsPlace; requests: number[] }> {
  const requests = nameNodes.map(() => 0);
  const counted = nameNodes.map((handler, index) =>
    serve((...request) => {
      requests[index] = (requests[index] ?? 0) + 1;
      handler(...request);
    }),
  );
  const urls = await Promise.all(counted);
  return { place: new HdfsPlace({ urls, user: undefined, nameNodeTimeoutMs: 1_000 }), requests };
}

test.each<[string, Handler]>([
  ['hangs', () => {}],
  ['hangs within its response', (_, response) => response.writeHead(200).write('{')],
  ['is in standby', failing(403, 'StandbyException')],
  ['closes the connection', (request) => request.socket.destroy()],
  ['is down behind a proxy', (_, response) => response.writeHead(502).end('<html>')],
])('two partitions fail over together when the first name node %s', async (_, first) => {
  const { place, requests } = await placeOn(first, active);
  expect(await Promise.all([place.metadata('a'), place.metadata('b')])).toEqual([undefined, undefined]);
  await place.metadata('c');
  expect(requests).toEqual([2, 3]);
});

test('an error of the active name node causes no failover', async () => {
  const { place, requests } = await placeOn(failing(403, 'NSQuotaExceededException'), active);
  await expect(place.metadata('a')).rejects.toThrow('NSQuotaExceededException');
  await expect(place.metadata('a')).rejects.toThrow('NSQuotaExceededException');
  expect(requests).toEqual([2, 0]);
});

test('without an active name node, the error names the state of each', async () => {
  const { place } = await placeOn(failing(403, 'StandbyException'), () => {});
  await expect(place.check()).rejects.toThrow(/in standby; .* nameNodeTimeoutMs \(1000\)/);
});
