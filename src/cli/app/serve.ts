/** `odradek run`: runs an application until a signal stops it or one of its parts fails. */

import { once } from 'node:events';
import type { AnyApp, AppHealth, RunOptions } from '../../app/types.ts';
import type { CallOptions } from '../../client/waiting.ts';
import { ownMeter, serveEndpoint } from '../../connectors/runtime/endpoint.ts';
import { asError } from '../../platform/as-error.ts';
import { createLogger } from '../../platform/logging/logger.ts';
import { printable } from '../../platform/text/printable.ts';
import { connectionProblem } from '../connection.ts';
import { type EndpointOptions, withHealthCheck } from '../connector.ts';
import { credentialsOf } from '../credentials.ts';
import { interruption } from '../interrupt.ts';
import { BOOTSTRAP_ENV, type CommonOptions, DEFAULT_BOOTSTRAP } from '../options.ts';
import { MultilineError, UsageError } from '../run.ts';
import { exitSoon, loadApp } from './load.ts';

/** After a failure, no supervisor limits the shutdown. */
const AFTER_FAILURE: CallOptions = { timeoutMs: 30_000 };
const STARTING: AppHealth = { ok: false, connection: 'connecting', parts: [] };

interface ServeOptions extends CommonOptions, EndpointOptions {
  readonly file: string;
  readonly only: readonly string[] | undefined;
}

/** Runs the command. */
export async function serve(options: ServeOptions): Promise<void> {
  const { file, only, bootstrap, metricsPort, metricsHost = '127.0.0.1' } = options;
  const signal = interruption();
  // The application's own calls of `connect()` must reach the same cluster.
  process.env[BOOTSTRAP_ENV] = bootstrap;
  try {
    const app = await loadApp(file);
    const logger = createLogger({ level: 'info', fields: { application: app.name } });
    const meter = ownMeter();
    const client = {
      logger,
      ...credentialsOf(process.env),
      ...(bootstrap !== DEFAULT_BOOTSTRAP && { bootstrap }),
    };
    let health = () => STARTING;
    const endpoint = await serveEndpoint(meter, { metricsPort, metricsHost }, () => health());
    logger.info({}, 'The application is starting');
    await withHealthCheck(logger, () =>
      runUntilStopped(app, { only, signal, client, meter }, (running) => {
        health = () => running.health();
        const { parts } = health();
        if (parts.length === 0)
          throw new UsageError(`${app.name} has no ${only?.join(' or ') ?? 'part'} to run`);
        logger.info({ parts }, 'The application is running');
      }),
    ).finally(() => endpoint.close());
    logger.info({}, 'The application has stopped');
  } catch (error) {
    if (!signal.aborted || Object(error).code !== 'ABORTED') throw explained(error, bootstrap);
  } finally {
    exitSoon();
  }
}

/** Resolves after the shutdown that `signal` starts. If a part fails, it stops the others and rejects. */
export async function runUntilStopped(
  app: AnyApp,
  options: RunOptions & { readonly signal: AbortSignal },
  onStarted: (running: Awaited<ReturnType<AnyApp['run']>>) => void,
  limits?: CallOptions,
): Promise<void> {
  const stopping = once(options.signal, 'abort');
  const running = await app.run(options);
  try {
    onStarted(running);
    await Promise.race([running.done, stopping]);
  } catch (error) {
    await running.close(limits ?? AFTER_FAILURE);
    throw error;
  }
  await running.close(limits);
  // A part can also fail during the shutdown.
  await running.done;
}

/** Adds the remedy to an error. It tests codes, because the classes may belong to another copy of the library. */
export function explained(error: unknown, bootstrap: string): Error {
  if (error instanceof UsageError) return error;
  const { message } = asError(error);
  const { code, cause, advice = cause?.advice } = Object(error);
  if ([code, cause?.code].includes('INVALID_CONFIG')) return new UsageError(message, advice);
  if (/^(TIMED_OUT|SASL_AUTHENTICATION_FAILED|UNSUPPORTED_SASL_MECHANISM)$/.test(code))
    return new Error(connectionProblem(error, bootstrap), { cause: error });
  // A plan and a source list their problems on several lines. Other messages can quote a record.
  const hasLines = code === 'BLOCKED' || cause?.name === 'SourceError';
  return new MultilineError([hasLines ? message : printable(message), advice ?? []].flat().join('\n'), {
    cause: error,
  });
}
