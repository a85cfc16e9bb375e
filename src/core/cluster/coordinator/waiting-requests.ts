import { rejectionFor } from '../../protocol/errors/rejection.ts';
import {
  JoinGroup,
  type JoinGroupRequest,
  type JoinGroupResponse,
} from '../../protocol/messages/join-group.ts';
import {
  SyncGroup,
  type SyncGroupRequest,
  type SyncGroupResponse,
} from '../../protocol/messages/sync-group.ts';
import type { DelayedResponse } from './classic/responses.ts';

type Request = DelayedResponse['to'];
type Response = DelayedResponse['response'];

/** Pending JoinGroup and SyncGroup requests, which wait for the other members of their group. */
export class WaitingRequests {
  readonly #waiting = new Map<Request, (response: Response) => void>();

  add(request: JoinGroupRequest): Promise<JoinGroupResponse>;
  add(request: SyncGroupRequest): Promise<SyncGroupResponse>;
  add(request: Request): Promise<Response> {
    return new Promise((resolve) => this.#waiting.set(request, resolve));
  }

  respond({ to, response }: DelayedResponse): void {
    const resolve = this.#waiting.get(to);
    this.#waiting.delete(to);
    resolve?.(response);
  }

  reject(to: Request, error: unknown): void {
    if ('protocols' in to) this.respond({ to, response: rejectionFor(JoinGroup, to, error) });
    else this.respond({ to, response: rejectionFor(SyncGroup, to, error) });
  }

  rejectAll(error: unknown): void {
    for (const request of this.#waiting.keys()) this.reject(request, error);
  }

  /** Removes a request whose client has disconnected. Returns false if it was already completed. */
  forget(request: Request): boolean {
    return this.#waiting.delete(request);
  }
}
