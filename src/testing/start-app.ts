/** Starts a declared application on a test cluster. */

import { randomBytes } from 'node:crypto';
import type { App } from '../app/app.ts';
import { sinksWithOwnStore, sourceConfigOf } from '../app/connector-configs.ts';
import { type Declaration, isExternal, stepsOf } from '../app/declaration.ts';
import { AppError } from '../app/errors.ts';
import type { AppRunOptions, RunningApp, TopicHandle, TopicKind } from '../app/types.ts';
import type { Declared, NameOf, OfKind } from '../core/client/declared.ts';
import type { CallOptions } from '../core/client/waiting.ts';
import type { TestCluster } from './cluster.ts';
import type { ClusterOptions } from './cluster-options.ts';
import { startCluster } from './start-cluster.ts';

/** The options of `startApp`, in addition to those of `startCluster`. */
export interface TestAppOptions<Name = string>
  extends Omit<ClusterOptions, 'edition' | 'dataDir'>,
    Pick<AppRunOptions<Name>, 'only' | 'client'> {
  /** The URL of the test's database, for the source and the sinks. A test never uses the declared one or `DATABASE_URL`. */
  readonly database?: string | undefined;
}

/** An application that runs on its own cluster. */
export interface TestApp<D extends Declared> extends Omit<RunningApp<D>, 'topics'> {
  /** The topics, by name. The test stands in for the owners of external topics, so it can write those too. */
  readonly topics: {
    readonly [R in OfKind<D, TopicKind> as R['name']]: TopicHandle<R['value'], R['written']>;
  };
  /** The cluster, whose nodes the test can kill, and whose time it can advance. */
  readonly cluster: TestCluster<2027>;
  /**
   * Stops the application and the cluster, and drops the test's replication slot, publication and outbox table. `close`
   * and the end of an `await using` scope do the same. Rejects if a part has failed, so that the test fails too.
   */
  stop(options?: CallOptions): Promise<void>;
}

const STOP_TIMEOUT_MS = 5_000;

/**
 * Starts a cluster, applies the declaration and runs it. The source and the outbox table get unique names, so tests can
 * share a database. A sink with a store of its own runs only if `only` names it.
 * Until `stop`, `app.connect` and `app.outboxOf` lead to this test.
 *
 * ```ts
 * await using shop = await startApp(app, { nodes: 3 });
 * ```
 * @throws AppError if a part cannot start; all resources are then released
 */
export async function startApp<D extends Declared>(
  app: App<D>,
  {
    only,
    client: clientOptions,
    database,
    ...clusterOptions
  }: TestAppOptions<NameOf<D, 'queue' | 'view' | 'sink'>> = {},
): Promise<TestApp<D>> {
  const [{ partsOf, runApp }, { fittedTo, modelOf, topicOf }, { applyApp }] = await Promise.all([
    import('../app/run/run.ts'),
    import('../app/describe.ts'),
    import('../app/apply/apply.ts'),
  ]);
  const { options, steps } = app.declaration;
  const testId = `startapp_test_${randomBytes(6).toString('hex')}`;
  const ownStores = sinksWithOwnStore(app.declaration);
  const parts = partsOf({ options, steps, testId }, { only });
  if (
    !database &&
    parts.some(({ kind, name }) => kind === 'source' || (kind === 'sink' && !ownStores.includes(name)))
  )
    throw new AppError(
      'INVALID_CONFIG',
      "startApp: set the option database to the URL of a test database, or set only: ['workers', 'views']",
    );
  if (app.connections.size > 0)
    throw new AppError(
      'INVALID_CONFIG',
      'startApp: app.connect() or app.run() was called before, so that connection leads to another cluster; close it, or import its module after startApp',
    );
  const cluster = await startCluster({ ...clusterOptions, edition: options.edition });
  const client = { ...options.client, ...clientOptions, bootstrap: cluster.bootstrap, oneAddress: false };
  const declaration: Declaration = {
    steps,
    testId,
    // A guard would require a superuser, and would watch the migrations of other tests.
    options: {
      ...options,
      client,
      database: { url: database ?? '', guard: false },
    },
  };
  const source = parts.some(({ kind }) => kind === 'source') ? sourceConfigOf(declaration) : undefined;
  const alive = new AbortController();
  const release = async (): Promise<void> => {
    app.tests.delete(declaration);
    await cluster
      .stop()
      .finally(async () => source && (await import('./app-database.ts')).dropSource(source))
      .finally(() => alive.abort());
  };
  try {
    app.tests.add(declaration);
    const model = fittedTo(await modelOf(declaration), cluster.nodes.length);
    const own = cluster.client(client);
    for (const step of stepsOf(declaration, 'topic').filter(isExternal))
      await own.admin().createTopic({ name: step.name, configs: topicOf(step).configs, ifNotExists: true });
    const [issuer] = Object.keys(clusterOptions.config?.security?.issuers ?? {});
    await applyApp(own, model, { adopt: true, issuer });
    if (source) {
      await (await import('./app-database.ts')).lockTestAndDropOrphans(source, alive.signal);
      await (await import('../app/apply/database.ts')).prepareDatabase(model, source);
    }
    const running = await runApp<D>(declaration, own, { only });
    let stopping: Promise<void> | undefined;
    const stop = ({ timeoutMs = STOP_TIMEOUT_MS, signal }: CallOptions = {}): Promise<void> => {
      stopping ??= running
        .close({ timeoutMs, signal })
        .finally(release)
        .then(() => running.done);
      return stopping;
    };
    return {
      ...running,
      topics: running.topics as never,
      cluster,
      stop,
      close: stop,
      [Symbol.asyncDispose]: stop,
    };
  } catch (error) {
    // An unreachable database also fails the cleanup, but the first error explains more.
    await release().catch(() => {});
    throw error;
  }
}
