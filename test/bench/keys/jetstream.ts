import { createRequire } from 'node:module';
import { join } from 'node:path';
import { Nats, natsClientProject } from '../../counterparts/nats.ts';

const BUCKET = 'values';
/** The writes between two acknowledgements while the bucket is filled. */
const WINDOW = 2000;

interface Connection {
  publish(subject: string, value: Uint8Array): void;
  close(): Promise<void>;
}

interface Bucket {
  readonly direct: boolean;
  put(key: string, value: Uint8Array): Promise<number>;
  get(key: string): Promise<{ readonly value: Uint8Array } | null>;
  status(): Promise<{ readonly values: number }>;
}

/** Starts one NATS server with a filled key-value bucket on disk, which is read by direct get, NATS's fastest way. */
export async function startJetStreamStore(
  keys: number,
  keyAt: (index: number) => string,
  valueBytes: number,
) {
  const require = createRequire(join(natsClientProject(), 'package.json'));
  const { connect } = require('@nats-io/transport-node');
  const { Kvm } = require('@nats-io/kv');
  const nats = await Nats.start();
  // By default, the client captures a stack trace for every request.
  const connection: Connection = await connect({ servers: nats.urls, noAsyncTraces: true });
  const bucket: Bucket = await new Kvm(connection).create(BUCKET, { storage: 'file', allow_direct: true });
  const value = Buffer.alloc(valueBytes, 'x');
  for (let index = 0; index < keys; index++) {
    if (index % WINDOW === 0 || index === keys - 1) await bucket.put(keyAt(index), value);
    else connection.publish(`$KV.${BUCKET}.${keyAt(index)}`, value);
  }
  const { values } = await bucket.status();
  if (values !== keys || !bucket.direct) throw new Error(`the bucket has ${values} keys, or no direct get`);
  return {
    pids: nats.pids,
    dir: nats.dir,
    async get(key: string): Promise<void> {
      const entry = await bucket.get(key);
      if (entry?.value.length !== valueBytes) throw new Error(`the lookup of ${key} returned a wrong entry`);
    },
    async [Symbol.asyncDispose](): Promise<void> {
      await connection.close();
      await nats.stop();
    },
  };
}
