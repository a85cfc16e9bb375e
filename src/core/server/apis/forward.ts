import { UnknownOutcomeError } from '../../cluster/controller/pending-replies.ts';
import { sleep } from '../../platform/time/retry.ts';
import type { AnyApi, Api } from '../../protocol/api.ts';
import { ERROR_CODE, KafkaError } from '../../protocol/errors/errors.ts';
import { levelMessage } from '../../protocol/feature-levels.ts';
import type { Complete } from '../../protocol/schema.ts';
import type { BrokerContext } from './context.ts';
import { isPeer } from './request-context.ts';
import { type ServedApi, serves } from './serves.ts';

interface SendOptions<Response> {
  /** True if the request is idempotent, so that it can be retried after a lost response. */
  readonly isIdempotent?: boolean;
  /**
   * The timeout of one attempt. It can be short: the quorum soon replaces a hung controller, and a retry then
   * goes to the new controller.
   */
  readonly attemptTimeoutMs?: number;
  /** Returns true if the response shows that its sender is not the active controller. */
  readonly isMoved?: (response: Response) => boolean;
}

/**
 * Sends a request to the active controller. While the controller is unknown or changing, it retries for
 * `timeoutMs` (capped by the config), and then fails with REQUEST_TIMED_OUT.
 *
 * A request whose response was lost may have been executed, and a retry would then fail, for example with
 * TOPIC_ALREADY_EXISTS. So a request is retried only if it was definitely rejected or is idempotent.
 */
export async function sendToController<Request, Response>(
  context: BrokerContext,
  api: Api<Request, Response>,
  request: Request,
  timeoutMs: number,
  {
    isIdempotent = false,
    attemptTimeoutMs = Number.POSITIVE_INFINITY,
    isMoved = isNotController,
  }: SendOptions<Response> = {},
): Promise<Response> {
  const { controller, clock, config } = context;
  const waitMs = Math.min(
    timeoutMs > 0 ? timeoutMs : config.controllerTimeoutMsMax,
    config.controllerTimeoutMsMax,
  );
  const deadlineMs = clock.monotonicMs() + waitMs;
  for (;;) {
    try {
      const leftMs = Math.max(1, deadlineMs - clock.monotonicMs());
      const response = await controller.send(api, request, Math.min(leftMs, attemptTimeoutMs));
      if (!isMoved(response)) return response;
    } catch (error) {
      if ((error as { readonly code?: unknown } | null)?.code === 'unsupported-version') throw notServed(api);
      const mayRetry = isDefinitelyRejected(error) || (isIdempotent && isLost(error));
      if (!mayRetry) throw asTimeout(error);
      context.logger.debug({ api: api.name, error }, 'A request to the controller failed');
    }
    if (clock.monotonicMs() + config.controllerRetryIntervalMs >= deadlineMs) {
      throw new KafkaError('REQUEST_TIMED_OUT', `no active controller responded within ${waitMs} ms`);
    }
    await sleep(context.timers, config.controllerRetryIntervalMs);
  }
}

/**
 * Serves a client API by forwarding it to the controller, within the request's `timeoutMs`. `translate`
 * converts requests of older versions to the form that the controller expects.
 */
export function forwardedToController<Request, Response>(
  api: Api<Request, Response>,
  translate: (request: Complete<Request>) => Request = (request) => request as Request,
): ServedApi {
  return serves(
    api,
    async (context, request, from) => {
      const translated = translate(request);
      if (!isPeer(from)) {
        const { timeoutMs = 0 } = request as { readonly timeoutMs?: number };
        return await sendToController(context, api, translated, timeoutMs);
      }
      return await context.controller.handle(api, translated).catch((error: unknown) => {
        // If the outcome of a change is unknown, the error must not be NOT_CONTROLLER: the forwarding node
        // would treat that as a definite rejection and resend the request.
        throw asTimeout(error);
      });
    },
    { isForwarded: true },
  );
}

/** Serves an API that only brokers use, and only on the controller. */
export function controllerOnly<Request, Response>(api: Api<Request, Response>): ServedApi {
  return serves(api, (context, request) => context.controller.handle(api, request as Request));
}

/**
 * Builds the error for an API that the controller does not support, because it runs an older release or its
 * protocol version is pinned. In both cases the cluster's feature level is too low.
 */
function notServed({ name, since }: AnyApi): KafkaError {
  const message = levelMessage(since, `the active controller does not support ${name} yet; it requires`);
  return new KafkaError('UNSUPPORTED_VERSION', message);
}

function isNotController(response: unknown): boolean {
  const { errorCode } = (response ?? {}) as { readonly errorCode?: number };
  return errorCode === ERROR_CODE.NOT_CONTROLLER;
}

/** True if the request was definitely not executed: it was explicitly rejected or never sent. */
function isDefinitelyRejected(error: unknown): boolean {
  if (error instanceof UnknownOutcomeError) return false;
  if (error instanceof KafkaError)
    return error.code === 'NOT_CONTROLLER' || error.code === 'BROKER_NOT_AVAILABLE';
  return (error as { readonly maybeExecuted?: boolean } | null)?.maybeExecuted === false;
}

/** True when the request was sent and its outcome is unknown. */
function isLost(error: unknown): boolean {
  return (
    error instanceof UnknownOutcomeError ||
    (error as { readonly maybeExecuted?: boolean } | null)?.maybeExecuted === true
  );
}

function asTimeout(error: unknown): unknown {
  if (!isLost(error)) return error;
  return new KafkaError(
    'REQUEST_TIMED_OUT',
    'the controller did not respond; the request may have been executed',
    {
      cause: error,
    },
  );
}
