import { JoinGroup, type JoinGroupRequest, type JoinGroupResponse } from '../protocol/messages/join-group.ts';
import { SyncGroup, type SyncGroupRequest, type SyncGroupResponse } from '../protocol/messages/sync-group.ts';
import { rejectionFor } from '../protocol/rejection.ts';
import type { Answer } from './classic/answers.ts';

type Request = Answer['to'];
type Response = Answer['response'];

/** Pending JoinGroup and SyncGroup requests, which wait for the other members of their group. */
export class WaitingRequests {
  readonly #waiting = new Map<Request, (response: Response) => void>();

  add(request: JoinGroupRequest): Promise<JoinGroupResponse>;
  add(request: SyncGroupRequest): Promise<SyncGroupResponse>;
  add(request: Request): Promise<Response> {
    return new Promise((resolve) => this.#waiting.set(request, resolve));
  }

  answer({ to, response }: Answer): void {
    const resolve = this.#waiting.get(to);
    this.#waiting.delete(to);
    resolve?.(response);
  }

  refuse(to: Request, error: unknown): void {
    if ('protocols' in to) this.answer({ to, response: rejectionFor(JoinGroup, to, error) });
    else this.answer({ to, response: rejectionFor(SyncGroup, to, error) });
  }

  refuseAll(error: unknown): void {
    for (const request of this.#waiting.keys()) this.refuse(request, error);
  }

  /** Removes a request whose client has disconnected. Returns false if it was already completed. */
  forget(request: Request): boolean {
    return this.#waiting.delete(request);
  }
}
