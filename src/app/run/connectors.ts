/** Runs the source and the sinks of an application. */

import type { SinkConfig } from '../../connectors/sinks/config.ts';
import type { SourceConfig } from '../../connectors/sources/config.ts';
import { AppError } from '../errors.ts';
import { mayDeliverTo, readMark } from './applied.ts';
import type { PartContext } from './part.ts';

function requireDatabase(url: string): void {
  if (!url)
    throw new AppError('INVALID_CONFIG', 'no database is set; set DATABASE_URL, or the option database');
}

export async function runSource(context: PartContext, config: SourceConfig): Promise<void> {
  const { declaration, client, meter, signal, report } = context;
  requireDatabase(config.url);
  const { source } = await import('../../connectors/sources/index.ts');
  let last: 'running' | 'standby' | undefined;
  let hasStarted = false;
  const running = await source(client, config, {
    ...(meter && { meter }),
    signal,
    onState(state, problem) {
      last = state ?? last;
      // A source is a standby before its slot exists, and until then it would miss commits.
      if (hasStarted) report(state, problem);
    },
    // During a deployment, the writer of a message may be older or newer than this source.
    async isOutboxTarget(kind, name) {
      const mark = await readMark(client, declaration.options.name);
      return mark !== undefined && mayDeliverTo(mark, kind, name);
    },
  });
  hasStarted = true;
  report(last);
  await running.done;
}

export async function runSink(
  { client, meter, signal, stopping, report }: PartContext,
  config: SinkConfig,
): Promise<void> {
  if (config.kind === 'postgres') requireDatabase(config.url);
  const { sink } = await import('../../connectors/sinks/index.ts');
  const onRetry = (problem: string) => report(undefined, problem);
  const running = await sink(client, config, { ...(meter && { meter }), signal, onRetry }).catch(
    (error: unknown) => (signal.aborted ? undefined : Promise.reject(error)),
  );
  if (!running) return;
  report('running');
  await Promise.race([running.done, stopping.then(() => running.stop())]);
}
