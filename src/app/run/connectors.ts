/** Runs the source and the sinks of an application. */

import type { SinkConfig } from '../../connectors/sinks/config.ts';
import type { SourceConfig } from '../../connectors/sources/config.ts';
import { AppError } from '../errors.ts';
import { readMark } from './applied.ts';
import type { PartContext } from './part.ts';

export function requireDatabase(url: string): void {
  if (!url)
    throw new AppError('INVALID_CONFIG', 'no database is set; set DATABASE_URL, or the option database');
}

export async function runSource(context: PartContext, config: SourceConfig): Promise<void> {
  const { declaration, client, meter, report } = context;
  requireDatabase(config.url);
  const { source } = await import('../../connectors/sources/index.ts');
  let last: Parameters<typeof report> = [undefined];
  let hasStarted = false;
  const starting = source(client, config, {
    ...(meter && { meter }),
    onState(state = last[0], problem) {
      last = [state, problem];
      // A source is a standby before its slot exists, and until then it would miss commits.
      if (hasStarted) report(...last);
    },
    // During a deployment, the writer of a message may be older or newer than this source.
    async isOutboxTarget(kind, name) {
      const mark = await readMark(client, declaration.options.name);
      return mark?.parts.some((part) => part.kind === kind && part.name === name) ?? false;
    },
  });
  await supervise(context, starting, () => {
    hasStarted = true;
    report(...last);
  });
}

export async function runSink(context: PartContext, config: SinkConfig): Promise<void> {
  const { client, meter, report } = context;
  if (config.kind === 'postgres') requireDatabase(config.url);
  const { sink } = await import('../../connectors/sinks/index.ts');
  await supervise(context, sink(client, config, { ...(meter && { meter }) }), () => report('running'));
}

/** A shutdown does not wait for a connector that is still retrying its start. */
async function supervise(
  { signal, stopping }: PartContext,
  starting: Promise<{ readonly done: Promise<void>; stop(): Promise<void> }>,
  onStarted: () => void,
): Promise<void> {
  const done = starting.then(async (running) => {
    onStarted();
    await Promise.race([running.done, stopping.then(() => running.stop())]);
  });
  await Promise.race([starting, done, stopping]);
  if (!signal.aborted) await done;
}
