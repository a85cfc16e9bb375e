/** Routes the Push messages of one connection to its subscriptions, and returns their credit. */

import type { Api } from '../../protocol/api.ts';
import { errorFor, KafkaError } from '../../protocol/errors/errors.ts';
import {
  GrantCredit,
  type PushedPartition,
  type PushMessage,
  Unsubscribe,
} from '../../protocol/messages/subscribe.ts';
import type { RpcClient } from '../../transport/rpc/rpc-client.ts';

export interface PushListener {
  onPartition(entry: PushedPartition): void;
  /** Called when the node closes the subscription or the connection is lost. */
  onEnd(error: Error): void;
}

/** One subscription on one connection. Its methods do nothing after it has ended. */
export interface PushStream {
  readonly id: number;
  grant(creditBytes: number): void;
  close(): void;
}

export class PushStreams {
  readonly #listeners = new Map<number, PushListener>();
  #lastId = 0;

  /** Registers a listener. The caller then sends Subscribe, because a Push may precede the response. */
  add(client: RpcClient, listener: PushListener): PushStream {
    const subscriptionId = ++this.#lastId;
    const isOpen = () => this.#listeners.get(subscriptionId) === listener;
    const send = <Request>(api: Api<Request, unknown>, request: Request) => {
      // A grant that is not sent would stall the subscription.
      if (isOpen())
        client
          .send(api, request)
          .catch(({ message }) => isOpen() && listener.onEnd(new KafkaError('NETWORK_EXCEPTION', message)));
    };
    this.#listeners.set(subscriptionId, listener);
    return {
      id: subscriptionId,
      grant: (creditBytes) => send(GrantCredit, { subscriptionId, creditBytes }),
      close: () => {
        send(Unsubscribe, { subscriptionId });
        if (isOpen()) this.#listeners.delete(subscriptionId);
      },
    };
  }

  onPush({ subscriptionId, errorCode, errorMessage, partitions }: PushMessage): void {
    for (const entry of partitions) this.#listeners.get(subscriptionId)?.onPartition(entry);
    if (errorCode === 0) return;
    const listener = this.#listeners.get(subscriptionId);
    this.#listeners.delete(subscriptionId);
    listener?.onEnd(errorFor(errorCode, errorMessage));
  }

  /** Ends all subscriptions. Ids restart, because readers with equal ids share the node's encoded messages. */
  onDisconnected(error: Error): void {
    const listeners = [...this.#listeners.values()];
    this.#listeners.clear();
    this.#lastId = 0;
    for (const listener of listeners) listener.onEnd(error);
  }
}
