/** A cluster that is set up as the live-data guide says, and clients that speak to it without the library's care. */
import { once } from 'node:events';
import { SignJWT } from 'jose';
import { onTestFinished } from 'vitest';
import { type ClientOptions, WebSocket } from 'ws';
import type { Api } from '../../../../src/core/protocol/api.ts';
import {
  decodeResponseBody,
  decodeResponseHeader,
  encodeRequest,
} from '../../../../src/core/protocol/encoding/codec.ts';
import { errorFor } from '../../../../src/core/protocol/errors/errors.ts';
import { SaslAuthenticate } from '../../../../src/core/protocol/messages/sasl-authenticate.ts';
import { SaslHandshake } from '../../../../src/core/protocol/messages/sasl-handshake.ts';
import { bearerMessage } from '../../../../src/core/security/token-client.ts';
import { RpcFailure } from '../../../../src/core/transport/rpc/rpc-error.ts';
import { type ClusterOptions, startCluster } from '../../../../src/testing/index.ts';
import { recordingLogger } from '../../transport/support/recording-logger.ts';
import type { KafkaPeer } from './kafka-peer.ts';
import { security } from './owner.ts';

const secret = 'a secret of at least thirty-two characters';

export const tokenOf = (sub: string): Promise<string> =>
  new SignJWT({ aud: 'odradek', sub })
    .setProtectedHeader({ alg: 'HS256' })
    .setExpirationTime('1h')
    .sign(Buffer.from(secret));

export const NOTES = { permission: 'allow', principal: 'User:*', resource: 'topic', name: 'notes' } as const;

/** Starts a cluster in which every user may read and write its own keys of the topic `notes`. */
export async function startForEndUsers(config: NonNullable<ClusterOptions['config']> = {}, nodes: 1 | 3 = 1) {
  const { logger, lines } = recordingLogger();
  const oauthBearer = { secret, expectedAudience: ['odradek'] };
  const cluster = await startCluster({
    nodes,
    logger,
    config: { ...config, security: { ...security, oauthBearer, ...config.security } },
  });
  onTestFinished(() => cluster.stop());
  const admin = cluster.client({ sasl: { token: () => tokenOf('admin') } }).admin();
  await admin.createTopic({ name: 'notes', partitions: 3 });
  await admin.createAcls(
    (['read', 'write'] as const).map((operation) => ({ ...NOTES, operation, keys: '{sub}/*' })),
  );
  const logged = (message: string) =>
    lines.filter((line) => line.message === message).map(({ fields }) => fields);
  return { cluster, admin, lines, logged, url: cluster.node(1).url };
}

export async function kafkaLogin(peer: KafkaPeer, token: string): Promise<number> {
  const { errorCode } = await peer.call(SaslHandshake, 1, { mechanism: 'OAUTHBEARER' });
  const authBytes = bearerMessage(`Bearer ${token}`);
  return errorCode || (await peer.call(SaslAuthenticate, 2, { authBytes })).errorCode;
}

/** A WebSocket that makes one call at a time, and never reconnects. */
export class RawClient {
  readonly socket: WebSocket;
  /** Resolves with the reason in the close frame. */
  readonly closed: Promise<string>;
  clientId = 'raw';
  #correlationId = 0;

  private constructor(socket: WebSocket) {
    this.socket = socket;
    this.closed = new Promise((resolve) => socket.on('close', (_, reason) => resolve(String(reason))));
    socket.on('error', () => {});
    onTestFinished(() => socket.terminate());
  }

  static async open(url: string, options?: ClientOptions): Promise<RawClient> {
    const client = new RawClient(new WebSocket(url, options));
    await once(client.socket, 'open');
    return client;
  }

  static async as(user: string, url: string, options?: ClientOptions): Promise<RawClient> {
    const client = await RawClient.open(url, options);
    try {
      await client.login(await tokenOf(user));
      return client;
    } catch (error) {
      // On a slow machine, a node that proxies the connection can time out while it connects to the other.
      if (/closed: node \d+: .*timeout/.test(String(error))) return RawClient.as(user, url, options);
      throw error;
    }
  }

  async login(token: string): Promise<void> {
    await this.call(SaslHandshake, { mechanism: 'OAUTHBEARER' });
    await this.call(SaslAuthenticate, { authBytes: bearerMessage(`Bearer ${token}`) });
  }

  call<Request, Response>(api: Api<Request, Response>, request: Request): Promise<Response> {
    const parts = encodeRequest(api, api.maxVersion, ++this.#correlationId, this.clientId, request);
    return this.exchange(api, Buffer.concat(parts));
  }

  async exchange<Request, Response>(api: Api<Request, Response>, message: Uint8Array): Promise<Response> {
    this.socket.send(message);
    const first = await Promise.race([once(this.socket, 'message'), this.closed]);
    if (typeof first === 'string') throw new Error(`closed: ${first}`);
    const frame = decodeResponseHeader([first[0]]);
    if (frame.correlationId >= 0) return decodeResponseBody(api as Api<unknown, Response>, frame);
    const { errorCode, errorMessage } = decodeResponseBody(RpcFailure, frame);
    throw errorFor(errorCode, errorMessage);
  }
}
