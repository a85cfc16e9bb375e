import { expect, test } from 'vitest';
import { HdfsObjectStore } from '../../../../src/connectors/sinks/files/hdfs-object-store.ts';
import { type Handler, serve } from './http-server.ts';

const failing =
  (status: number, exception: string): Handler =>
  (_, response) =>
    response.writeHead(status).end(JSON.stringify({ RemoteException: { exception, message: exception } }));

const active = failing(404, 'FileNotFoundException');

async function objectStoreOn(
  ...nameNodes: Handler[]
): Promise<{ objectStore: HdfsObjectStore; requests: number[] }> {
  const requests = nameNodes.map(() => 0);
  const counted = nameNodes.map((handler, index) =>
    serve((...request) => {
      requests[index] = (requests[index] ?? 0) + 1;
      handler(...request);
    }),
  );
  const urls = await Promise.all(counted);
  return { objectStore: new HdfsObjectStore({ urls, user: undefined, nameNodeTimeoutMs: 1_000 }), requests };
}

test.each<[string, Handler]>([
  ['hangs', () => {}],
  ['hangs within its response', (_, response) => response.writeHead(200).write('{')],
  ['is in standby', failing(403, 'StandbyException')],
  ['closes the connection', (request) => request.socket.destroy()],
  ['is down behind a proxy', (_, response) => response.writeHead(502).end('<html>')],
])('two partitions fail over together when the first name node %s', async (_, first) => {
  const { objectStore, requests } = await objectStoreOn(first, active);
  expect(await Promise.all([objectStore.metadata('a'), objectStore.metadata('b')])).toEqual([
    undefined,
    undefined,
  ]);
  await objectStore.metadata('c');
  expect(requests).toEqual([2, 3]);
});

test('an error of the active name node causes no failover', async () => {
  const { objectStore, requests } = await objectStoreOn(failing(403, 'NSQuotaExceededException'), active);
  await expect(objectStore.metadata('a')).rejects.toThrow('NSQuotaExceededException');
  await expect(objectStore.metadata('a')).rejects.toThrow('NSQuotaExceededException');
  expect(requests).toEqual([2, 0]);
});

test('without an active name node, the error names the state of each', async () => {
  const { objectStore } = await objectStoreOn(failing(403, 'StandbyException'), () => {});
  await expect(objectStore.check()).rejects.toThrow(/in standby; .* nameNodeTimeoutMs \(1000\)/);
});
