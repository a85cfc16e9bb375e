import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import * as fc from 'fast-check';
import { expect, onTestFinished, test } from 'vitest';
import { Odradek } from '../../../src/client/node.ts';
import {
  decodeKafkaRequestHeader,
  encodeKafkaResponse,
} from '../../../src/core/protocol/encoding/kafka-codec.ts';
import { ApiVersions } from '../../../src/core/protocol/messages/api-versions.ts';
import { ListGroups } from '../../../src/core/protocol/messages/list-groups.ts';
import { KafkaClient } from '../../../src/core/transport/kafka/kafka-client.ts';

const EMPTY = { throttleTimeMs: 0, errorCode: 0, groups: [] };
const VERSIONS = {
  errorCode: 0,
  throttleTimeMs: 0,
  catalogueVersion: 0,
  apiKeys: [{ apiKey: ListGroups.key, minVersion: 0, maxVersion: 2 }],
};

/** Returns a function that sends ListGroups to a broker, which responds with the given bytes or else correctly. */
async function connect(versionMin: number) {
  let wrong: Uint8Array | undefined;
  const server = createServer((socket) =>
    socket
      .on('error', () => {})
      .on('data', (frame: Buffer) => {
        const { apiKey, apiVersion, correlationId } = decodeKafkaRequestHeader(frame.subarray(4));
        if (apiKey === ApiVersions.key)
          socket.write(Buffer.concat(encodeKafkaResponse(ApiVersions, 0, correlationId, VERSIONS)));
        else if (wrong) socket.end(wrong);
        else socket.write(Buffer.concat(encodeKafkaResponse(ListGroups, apiVersion, correlationId, EMPTY)));
      }),
  );
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const { port } = server.address() as AddressInfo;
  const owner = new Odradek({ bootstrap: `ws://127.0.0.1:${port}` });
  const { realTime, logger } = owner.internalCluster().runtime;
  const client = new KafkaClient({
    ...realTime,
    logger,
    host: '127.0.0.1',
    port,
    clientId: 'test',
    tls: undefined,
    login: undefined,
    versionsMin: { ListGroups: versionMin },
  });
  onTestFinished(() => {
    client.close();
    server.close();
    return owner.close();
  });
  return (response?: Uint8Array) => {
    wrong = response;
    return client.send(ListGroups, { statesFilter: [], typesFilter: [] }, { timeoutMs: 30_000 });
  };
}

test('rejects a broker that is too old', async () => {
  await expect((await connect(3))()).rejects.toMatchObject({ code: 'UNSUPPORTED_VERSION' });
});

test('an invalid response fails retriably, and the next request reconnects', async () => {
  const send = await connect(0);
  const garbage = await fc.sample(fc.uint8Array({ maxLength: 40, size: 'max' }), { numRuns: 10 });
  const misdirected = Buffer.concat(encodeKafkaResponse(ListGroups, 2, 999, EMPTY));
  for (const bytes of [
    misdirected,
    ...garbage,
    ...garbage.map((body) => Uint8Array.of(0, 0, 0, body.length, ...body)),
  ]) {
    await expect(send(bytes)).rejects.toMatchObject({ code: 'NETWORK_EXCEPTION' });
    expect(await send()).toEqual(EMPTY);
  }
});
