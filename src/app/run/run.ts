/** Runs the parts of an application in one process: their start, their health and their shutdown. */

import type { Odradek } from '../../client/node.ts';
import { closeWithin } from '../../core/client/close-limit.ts';
import type { Cluster } from '../../core/client/cluster/cluster.ts';
import type { Declared } from '../../core/client/declared.ts';
import { checkedLater, object, rule, shown } from '../../core/client/option-rules.ts';
import { atMostUntil, bounded, type CallOptions, onAbort } from '../../core/client/waiting.ts';
import { asError } from '../../core/platform/as-error.ts';
import { sinkConfigOf, sinksWithOwnStore, sourceConfigOf } from '../connector-configs.ts';
import { type Declaration, SELECTORS, stepsOf } from '../declaration.ts';
import { AppError } from '../errors.ts';
import { handlesOf } from '../handles.ts';
import { declaredName } from '../prefix.ts';
import type { AppRunOptions, PartHealth, RunningApp } from '../types.ts';
import { checkApplied } from './applied.ts';
import { runSink, runSource } from './connectors.ts';
import { runThroughOutages } from './outages.ts';
import type { Part, PartContext } from './part.ts';
import { PartState } from './part-state.ts';
import { runWorker } from './worker.ts';

/**
 * The order of a shutdown, with the share of `timeoutMs` by which each kind must have stopped. A running job may wait
 * for any other part, so workers go first. The others follow the flow of the data.
 */
const SHUTDOWN = { worker: 0.8, source: 0.85, view: 0.9, sink: 0.95 };
const FAILED_START: CallOptions = { timeoutMs: 10_000 };
const OPTIONS = object({
  only: rule('a list of parts', Array.isArray),
  signal: checkedLater,
  timeoutMs: checkedLater,
  client: checkedLater,
  meter: checkedLater,
});

/** Returns the parts that `only` selects. @throws AppError for an invalid option */
export function partsOf(declaration: Declaration, options: AppRunOptions): Part[] {
  const problem = OPTIONS(options, '');
  if (problem) throw new AppError('INVALID_CONFIG', `run: ${problem}`);
  const source = sourceConfigOf(declaration);
  const parts = stepsOf(declaration, 'worker', 'view', 'sink').map(
    (step): Part => ({
      kind: step.kind,
      name: step.name,
      async run(context) {
        if (step.kind === 'worker') return runWorker(context, step);
        if (step.kind === 'sink') return runSink(context, sinkConfigOf(declaration, step));
        return (await import('./view.ts')).runView(context, step);
      },
    }),
  );
  const known = [...Object.values(SELECTORS), ...parts.map(({ name }) => declaredName(declaration, name))];
  const { only = known } = options;
  const unknown = only.find((name) => !known.includes(name));
  if (unknown !== undefined)
    throw new AppError('INVALID_CONFIG', `only: there is no part ${shown(unknown)}; use ${known.join(', ')}`);
  // In a test, such a store may be that of production.
  const optional = declaration.testId ? sinksWithOwnStore(declaration) : [];
  const selected = parts.filter(({ kind, name }) =>
    optional.includes(name)
      ? options.only?.includes(declaredName(declaration, name))
      : only.includes(SELECTORS[kind]) || only.includes(declaredName(declaration, name)),
  );
  if (source && only.includes('source'))
    selected.push({
      kind: 'source',
      name: declaration.options.name,
      run: (context) => runSource(context, source),
    });
  return selected;
}

class RunningPart {
  readonly health: () => PartHealth;
  /** Resolves once the part is running or a standby. */
  readonly started: Promise<void>;
  /** Resolves once the part has stopped, and rejects if it has failed. */
  readonly done: Promise<void>;
  readonly stop = new AbortController();
  readonly overdue = new AbortController();

  constructor(
    { kind, name, run }: Part,
    shared: Omit<PartContext, 'signal' | 'stopping' | 'overdue' | 'report'>,
  ) {
    const { signal } = this.stop;
    let onStarted = (): void => {};
    this.started = new Promise((resolve) => {
      onStarted = resolve;
    });
    const { clock } = shared.client.internalCluster().runtime;
    const tracked = new PartState();
    this.health = () => ({ kind, name, ...tracked.at(clock.monotonicMs()) });
    const set = (state: PartHealth['state'] | undefined, problem?: string): void => {
      tracked.report(state, problem, clock.monotonicMs());
      if (state === 'running' || state === 'standby') onStarted();
    };
    this.done = runThroughOutages(
      { kind, name, run },
      {
        ...shared,
        signal,
        stopping: new Promise<void>((resolve) => onAbort(signal, resolve)),
        overdue: this.overdue.signal,
        report: set,
      },
    ).then(
      () => set('stopped'),
      (cause: unknown) => {
        const { message } = asError(cause);
        set('failed', message);
        shared.logger.error({ [kind]: name, reason: message }, 'A part of the application has failed');
        throw new AppError('PART_FAILED', `the ${kind} ${name} has failed: ${message}`, { cause });
      },
    );
  }
}

/** Takes over `client`, and also closes it if the start fails. */
export async function runApp<D extends Declared>(
  declaration: Declaration,
  client: Odradek<2027>,
  options: AppRunOptions,
): Promise<RunningApp<D>> {
  const { signal, meter } = options;
  const cluster = client.internalCluster();
  const parts: RunningPart[] = [];
  let isClosing = false;
  let onClosed = (): void => {};
  const closed = new Promise<void>((resolve) => {
    onClosed = resolve;
  });
  // Each call has its own limit, so that a second one can end a shutdown that takes too long.
  const close = (limits: CallOptions = {}): Promise<void> => {
    isClosing = true;
    signal?.removeEventListener('abort', onSignal);
    return shutDown(client, cluster, parts, limits).finally(onClosed);
  };
  const logger = cluster.runtime.warnings;
  const onSignal = (): void => void close().catch((err) => logger.error({ err }, 'The shutdown has failed'));
  try {
    const selected = partsOf(declaration, options);
    // The client tracks its status from the first call on.
    client.status();
    const handles = handlesOf<D>(declaration, client);
    const shared = { declaration, client, handles, logger, meter };
    await bounded(cluster, options, async (limit) => {
      await checkApplied(declaration, client, limit.signal);
      limit.signal?.throwIfAborted();
      parts.push(...selected.map((part) => new RunningPart(part, shared)));
      await Promise.all(parts.map((part) => Promise.race([part.started, part.done])));
    });
    const done = Promise.race([closed, Promise.all(parts.map((part) => part.done)).then(() => closed)]);
    done.catch(() => {}); // The failure is logged, and `health` shows it.
    signal?.addEventListener('abort', onSignal);
    return {
      ...handles,
      done,
      health() {
        const connection = client.status().state;
        const healths = parts.map((part) => part.health());
        const areUp = healths.every(({ state }) => state === 'running' || state === 'standby');
        return { ok: areUp && connection === 'ready' && !isClosing, connection, parts: healths };
      },
      close,
      [Symbol.asyncDispose]: () => close(),
    };
  } catch (error) {
    await close(FAILED_START);
    throw error;
  }
}

function shutDown(
  client: Odradek,
  cluster: Cluster,
  parts: readonly RunningPart[],
  limits: CallOptions,
): Promise<void> {
  const { timeoutMs = Number.POSITIVE_INFINITY } = limits;
  const { clock } = cluster.runtime;
  const startMs = clock.monotonicMs();
  const limitOf = (ms: number) => (Number.isFinite(ms) ? { timeoutMs: Math.max(0, Math.floor(ms)) } : {});
  return closeWithin(cluster, { ...limitOf(timeoutMs), signal: limits.signal }, async (signal) => {
    for (const [kind, share] of Object.entries(SHUTDOWN)) {
      const stage = parts.filter(({ health }) => health().kind === kind);
      for (const part of stage) part.stop.abort();
      const stopped = Promise.allSettled(stage.map((part) => part.done));
      await atMostUntil(cluster.runtime, startMs + share * timeoutMs, stopped, signal);
      for (const part of stage) part.overdue.abort();
    }
    await client.close({ ...limitOf(startMs + timeoutMs - clock.monotonicMs()), signal });
  });
}
