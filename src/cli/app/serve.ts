/** `odradek run`: runs an application until a signal stops it or all of its parts have failed. */

import type { AppHealth } from '../../app/types.ts';
import { ownMeter, serveEndpoint } from '../../connectors/runtime/endpoint.ts';
import { asError } from '../../core/platform/as-error.ts';
import { createLogger } from '../../core/platform/logging/logger.ts';
import { printable } from '../../core/platform/text/printable.ts';
import { sleep } from '../../core/platform/time/retry.ts';
import { nodeTimers } from '../../core/platform/time/timers.ts';
import { connectionProblem } from '../connection.ts';
import { type EndpointOptions, withHealthCheck } from '../connector.ts';
import { credentialsOf } from '../credentials.ts';
import { interruption } from '../interrupt.ts';
import { MultilineError, UsageError } from '../run.ts';
import { loadTarget } from './environment.ts';
import { exitSoon, loadApp } from './load.ts';

const HEALTH_POLL_MS = 1_000;
const POLLS_PER_REMINDER = 60;
const STARTING: AppHealth = { ok: false, connection: 'connecting', parts: [] };

interface ServeOptions extends EndpointOptions {
  /** Undefined unless the command line names a cluster. */
  readonly bootstrap: string | undefined;
  readonly file: string;
  readonly only: readonly string[] | undefined;
  readonly shutdownTimeoutMs: number | undefined;
}

/** Runs the command. */
export async function serve(options: ServeOptions): Promise<void> {
  const { file, only, shutdownTimeoutMs, metricsPort, metricsHost = '127.0.0.1' } = options;
  const signal = interruption();
  let bootstrap = '';
  try {
    const target = await loadTarget(() => loadApp(file), options.bootstrap);
    if (target.conflict) throw target.conflict;
    const { app, database } = target;
    ({ bootstrap } = target);
    const logger = createLogger({ level: 'info', fields: { application: app.name } });
    const meter = ownMeter();
    const client = { bootstrap, logger, ...credentialsOf(process.env) };
    let health = () => STARTING;
    const endpoint = await serveEndpoint(meter, { metricsPort, metricsHost }, () => health());
    logger.info({ bootstrap, database }, 'The application is starting');
    await withHealthCheck(logger, async () => {
      const running = await app.run({ only, signal, client, meter });
      health = () => running.health();
      const { parts } = health();
      if (parts.length > 0) logger.info({ parts }, 'The application is running');
      // A record that stops a view or a sink must not stop the workers too.
      for (let polls = 1; !signal.aborted; polls++) {
        const failed = health().parts.filter(({ state }) => state === 'failed');
        if (failed.length === parts.length) break;
        if (failed.length > 0 && polls % POLLS_PER_REMINDER === 0)
          logger.error(
            { parts: failed },
            'These parts stay stopped. Remove the cause, and restart the process',
          );
        await sleep(nodeTimers, HEALTH_POLL_MS, signal);
      }
      await running.close({ timeoutMs: shutdownTimeoutMs });
      if (parts.length === 0)
        throw new UsageError(`${app.name} has no ${only?.join(' or ') ?? 'part'} to run`);
      await running.done;
    }).finally(() => endpoint.close());
    logger.info({}, 'The application has stopped');
  } catch (error) {
    if (!signal.aborted || Object(error).code !== 'ABORTED') throw explained(error, bootstrap);
  } finally {
    exitSoon();
  }
}

/** Adds the remedy to an error. It tests codes, because the classes may belong to another copy of the library. */
export function explained(error: unknown, bootstrap: string): Error {
  if (error instanceof UsageError) return error;
  const { message } = asError(error);
  const { code, cause, advice = cause?.advice } = Object(error);
  if ([code, cause?.code].includes('INVALID_CONFIG'))
    return new UsageError(message, advice ?? 'See docs/guides/applications.md.');
  if (/^(TIMED_OUT|SASL_AUTHENTICATION_FAILED|UNSUPPORTED_SASL_MECHANISM)$/.test(code))
    return new Error(connectionProblem(error, bootstrap), { cause: error });
  // A plan and a source list their problems on several lines. Other messages can quote a record.
  const hasLines = code === 'BLOCKED' || cause?.name === 'SourceError';
  return new MultilineError([hasLines ? message : printable(message), advice ?? []].flat().join('\n'), {
    cause: error,
  });
}
