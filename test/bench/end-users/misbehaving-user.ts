import type { RequestOptions } from 'node:http';
import { errorDefinition } from '../../../src/core/protocol/errors/errors.ts';
import { partitionOfKey } from '../../../src/core/protocol/keys/murmur2.ts';
import { Produce, type ProduceResponse } from '../../../src/core/protocol/messages/produce.ts';
import {
  type Encoded,
  encode,
  failureIn,
  RawClient,
  type RawClientOptions,
} from '../../core/server/support/raw-client.ts';
import {
  addressOf,
  type Deployment,
  type HttpExchange,
  type HttpResult,
  httpRequest,
  PARTITIONS,
  tokenOf,
} from './deployment.ts';

export const ACCEPTED = 'accepted';
const ADDRESSES_PER_USER = 250;

type PartitionResponse = ProduceResponse['responses'][number]['partitionResponses'][number];

/** How often a misbehaviour got each outcome. */
export type Outcomes = Map<string, number>;

const limitIn = (message: string | null | undefined): string =>
  /limits\.[\w.]*\w/.exec(message ?? '')?.[0].replace(/^/, ' ') ?? '';

interface ConnectOptions extends RawClientOptions {
  readonly isKafka?: boolean;
  /** The index of the node. By default, each round goes to the next one. */
  readonly node?: number | undefined;
}

/** A user with a valid account, and the means to send anything to the nodes of the deployment. */
export class MisbehavingUser {
  readonly name: string;
  readonly deployment: Deployment;
  round = 0;
  readonly #index: number;
  readonly #outcomes: Outcomes;
  readonly #connections: RawClient[] = [];

  constructor(deployment: Deployment, index: number, outcomes: Outcomes) {
    this.name = `stranger-${index}`;
    this.deployment = deployment;
    this.#index = index;
    this.#outcomes = outcomes;
  }

  /** Returns one of the user's addresses. */
  address(index = 0): string {
    return addressOf('misbehaving', this.#index * ADDRESSES_PER_USER + (index % ADDRESSES_PER_USER));
  }

  token(lifetimeSeconds?: number): string {
    return tokenOf(this.deployment.secret, this.name, lifetimeSeconds);
  }

  /** Returns a key of this user that belongs in the partition. */
  keyIn(partition: number): Buffer {
    for (let row = 0; ; row++) {
      const key = Buffer.from(`${this.name}/${row}`);
      if (partitionOfKey(key, PARTITIONS) === partition) return key;
    }
  }

  count(outcome: string): void {
    this.#outcomes.set(outcome, (this.#outcomes.get(outcome) ?? 0) + 1);
  }

  readonly countResponse = (response: unknown, label = ''): void => {
    const failure = failureIn(response);
    const { index, currentLeader } = (failure ?? {}) as Partial<PartitionResponse>;
    if (index !== undefined && currentLeader && currentLeader.leaderId > 0)
      this.deployment.leaders[index] = currentLeader.leaderId - 1;
    this.count(
      label + (failure ? errorDefinition(failure.errorCode).name + limitIn(failure.errorMessage) : ACCEPTED),
    );
  };

  readonly countHttp = ({ status, body }: HttpResult): void => {
    // A REST Proxy stream reports its errors in a response with the status 200.
    const code = /"error_code":([45]\d\d)/.exec(body)?.[1] ?? status;
    this.count(status === 0 ? 'connection closed' : code === 200 ? ACCEPTED : `HTTP ${code}${limitIn(body)}`);
  };

  readonly countError = ({ message }: Error): void => {
    this.count(/ECONNRESET|EPIPE|hang up/.test(message) ? 'connection closed' : message);
  };

  /** Opens a connection that lasts until the end of the round. */
  async connect({ isKafka, node, ...options }: ConnectOptions = {}): Promise<RawClient> {
    const { port, kafkaPort } = this.#node(node);
    const url = isKafka ? `kafka://127.0.0.1:${kafkaPort}` : `ws://127.0.0.1:${port}`;
    const connection = await RawClient.open(url, { localAddress: this.address(), ...options });
    this.#connections.push(connection);
    return connection;
  }

  /** Opens an authenticated connection. If the node rejects the token, the outcome is counted and the connection closed. */
  async signIn(options?: ConnectOptions, token = this.token()): Promise<RawClient> {
    const connection = await this.connect(options);
    const failure = await connection.authenticate(token);
    if (failure) {
      this.countResponse(failure);
      connection.close();
    }
    return connection;
  }

  /** Sends requests over a new connection, and counts the responses. */
  async send(requests: Encoded, options?: ConnectOptions): Promise<void> {
    const connection = await this.signIn({ ...options, isKafka: requests.kafkaVersion !== undefined });
    await connection.exchange(requests, this.countResponse);
    if (connection.isClosed) this.count('connection closed');
  }

  /** Encodes one produce request for each batch. */
  produce(index: number, batches: readonly Uint8Array[], isKafka = false): Encoded {
    const { topicId } = this.deployment;
    const requests = batches.map((batch) => ({
      transactionalId: null,
      acks: -1,
      timeoutMs: 30_000,
      topicData: [{ topicId, partitionData: [{ index, records: [batch] }] }],
    }));
    return encode(Produce, requests, { kafkaVersion: isKafka ? Produce.kafka?.served[1] : undefined });
  }

  http(method: string, path: string, headers = {}, options: RequestOptions = {}): HttpExchange {
    return httpRequest({
      port: this.#node().port,
      localAddress: this.address(),
      method,
      path,
      headers: { authorization: `Bearer ${this.token()}`, 'content-type': 'application/json', ...headers },
      ...options,
    });
  }

  endRound(): void {
    for (const connection of this.#connections.splice(0)) connection.close();
    this.round++;
  }

  #node(index = this.#index + this.round): Deployment['nodes'][number] {
    const { nodes } = this.deployment;
    return nodes[index % nodes.length] as Deployment['nodes'][number];
  }
}
