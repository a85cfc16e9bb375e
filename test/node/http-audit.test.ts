import { expect, onTestFinished, test } from 'vitest';
import { startCluster } from '../../src/testing/index.ts';
import { owner, security } from '../core/server/support/owner.ts';
import { recordingLogger } from '../core/transport/support/recording-logger.ts';

test('denied HTTP requests and changes of the registry are in the audit trail', async () => {
  const { logger, lines } = recordingLogger();
  const cluster = await startCluster({ config: { security }, logger });
  onTestFinished(() => cluster.stop());
  for (const user of ['admin', 'alice']) await cluster.client(owner).admin().setPassword(user, 'secret');
  const send = (user: string | undefined, method: string, path: string, body?: object) =>
    fetch(`${cluster.node(1).url.replace('ws:', 'http:')}${path}`, {
      method,
      headers: user === undefined ? {} : { authorization: `Basic ${btoa(`${user}:secret`)}` },
      body: body === undefined ? null : JSON.stringify(body),
    });
  await send(undefined, 'GET', '/metrics');
  await send('alice', 'PUT', '/registry/config', { compatibility: 'NONE' });
  await send('admin', 'PUT', '/registry/config', { compatibility: 'NONE' });
  // Neither a read nor a rejected change alters anything.
  await send('admin', 'GET', '/registry/config');
  await send('admin', 'DELETE', '/registry/subjects/unknown');
  const onSchemas = { address: '127.0.0.1', operation: 'write', resourceType: 'topic', resource: '_schemas' };
  const detail = { method: 'PUT', path: '/config', response: '{"compatibility":"NONE"}' };
  expect(
    lines.map(({ fields }) => fields).filter((fields) => 'api' in fields && fields.api === 'HTTP'),
  ).toMatchObject([
    {
      audit: 'denied',
      principal: 'User:ANONYMOUS',
      address: '127.0.0.1',
      operation: 'describe',
      resourceType: 'cluster',
    },
    { audit: 'denied', principal: 'User:alice', ...onSchemas },
    { audit: 'changed', principal: 'User:admin', ...onSchemas, detail, outcome: 'done' },
  ]);
});
