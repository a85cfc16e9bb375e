/** Deploys versions of an application to a cluster with ACLs, where they have only the grants that `apply` makes. */
import { onTestFinished } from 'vitest';
import { type ApplyOptions, applyApp } from '../../src/app/apply/apply.ts';
import { prepareDatabase } from '../../src/app/apply/database.ts';
import type { AnyApp, App, Declared, Reader, RunningApp } from '../../src/app/index.ts';
import { silentLogger } from '../../src/core/client/cluster/rpc.ts';
import type { Logger } from '../../src/core/platform/ports.ts';
import { startCluster } from '../../src/testing/index.ts';

export async function securedCluster() {
  const security = { acls: true, superUsers: ['User:ANONYMOUS'] };
  const cluster = await startCluster({ edition: 2027, config: { security } });
  onTestFinished(() => cluster.stop());
  const root = cluster.client();
  const sasl = { username: 'shop', password: 'a password for the test' };
  await root.admin().setPassword(sasl.username, sasl.password);
  const warnings: string[] = [];
  const log = (fields: object, message: string) => void warnings.push(`${message} ${JSON.stringify(fields)}`);
  const logger: Logger = { ...silentLogger, warn: log, error: log, child: () => logger };
  const client = { bootstrap: cluster.bootstrap, sasl, logger };
  const apply = async (app: AnyApp, options?: ApplyOptions) => {
    const model = await app.describe();
    const plan = await applyApp(root, model, { revisions: await app.viewRevisions?.(), ...options });
    await prepareDatabase(model, app.sourceConfig());
    return plan;
  };
  const run = async <D extends Declared>(app: App<D>, options?: Parameters<App<D>['run']>[0]) => {
    const running = await app.run({ client, ...options });
    onTestFinished(() => running.close({ timeoutMs: 5_000 }));
    return running;
  };
  const deploy: typeof run = (app, options) => apply(app).then(() => run(app, options));
  return { cluster, root, client, warnings, apply, run, deploy };
}

export const statesOf = (running: Pick<RunningApp, 'health'>): string[] =>
  running.health().parts.map(({ name, state }) => `${name} ${state}`);

export const rowOf = (reader: Pick<Reader<unknown>, 'get'>, key: string) => async (): Promise<unknown> =>
  (await reader.get(key))?.value;
