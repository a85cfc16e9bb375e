/** A token that cannot be checked now is not a bad token. */
import { once } from 'node:events';
import { createServer, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { expect, onTestFinished, test } from 'vitest';
import type { Timers } from '../../src/core/platform/ports.ts';
import { ApiVersions } from '../../src/core/protocol/messages/api-versions.ts';
import { TokenUncheckedError } from '../../src/core/security/tokens.ts';
import { issuerKeys } from '../../src/core/transport/http/issuer-keys.ts';
import { startCluster } from '../../src/testing/index.ts';
import { kafkaLogin, RawClient } from '../core/server/support/end-users.ts';
import { AUDIENCE, Issuer } from '../core/server/support/issuer.ts';
import { KafkaPeer } from '../core/server/support/kafka-peer.ts';
import { security } from '../core/server/support/owner.ts';

/** Starts an issuer, and an endpoint that serves its keys unless `fault` responds instead. */
async function faultyIssuer() {
  const issuer = await Issuer.start();
  const state = { fault: undefined as ((response: ServerResponse) => void) | undefined };
  const publish = async (response: ServerResponse) => response.end(await (await fetch(issuer.url)).text());
  const server = createServer((_, response) => void (state.fault ?? publish)(response));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => {
    issuer.close();
    server.close().closeAllConnections();
  });
  return { issuer, state, publish, url: `http://127.0.0.1:${(server.address() as AddressInfo).port}` };
}

function resolverAt(url: string, timers?: Timers) {
  const clock = { nowMs: 0, monotonicMs: () => clock.nowMs };
  const keys = issuerKeys(url, clock, timers);
  return { clock, find: async (kid: string) => keys({ alg: 'ES256', kid }, { payload: '', signature: '' }) };
}

test.each([
  ['responds with 502', (response: ServerResponse) => response.writeHead(502).end()],
  ['resets the connection', (response: ServerResponse) => response.destroy()],
  ['responds with a web page', (response: ServerResponse) => response.end('<html>')],
])('keys are unavailable while the issuer %s', async (_, fault) => {
  const { state, url } = await faultyIssuer();
  const { clock, find } = resolverAt(url);
  state.fault = fault;
  await expect(find('first')).rejects.toThrow(TokenUncheckedError);
  state.fault = undefined;
  clock.nowMs += 10_000;
  await find('first');
  state.fault = fault;
  clock.nowMs += 10_000;
  await expect(find('second')).rejects.toThrow(TokenUncheckedError);
  await find('first');
});

test('a caller does not wait long for a slow issuer, whose late response serves the next', async () => {
  const { state, publish, url } = await faultyIssuer();
  const held = new Promise<ServerResponse>((resolve) => {
    state.fault = resolve;
  });
  const due: (() => void)[] = [];
  const { find } = resolverAt(url, { set: (_, fn) => ({ timer: due.push(fn) }), clear() {}, soon() {} });
  const first = find('first');
  const response = await held;
  due[0]?.();
  await expect(first).rejects.toThrow('no response within 3000 ms');
  await publish(response);
  await find('first');
});

test('an unknown key makes a token bad only once the issuer has been asked for it', async () => {
  const { issuer, url } = await faultyIssuer();
  const { clock, find } = resolverAt(url);
  await find('first');
  await issuer.changeKey('second');
  await expect(find('second')).rejects.toThrow(TokenUncheckedError);
  clock.nowMs += 10_000;
  await expect(find('forged')).rejects.toMatchObject({ code: 'ERR_JWKS_NO_MATCHING_KEY' });
  await find('second');
});

test('every kind of client learns it in a way that it retries', async () => {
  const { issuer, state, url: jwksEndpointUrl } = await faultyIssuer();
  state.fault = (response) => response.writeHead(500).end();
  const oauthBearer = { jwksEndpointUrl, expectedAudience: [AUDIENCE] };
  const cluster = await startCluster({ nodes: 1, config: { security: { ...security, oauthBearer } } });
  onTestFinished(() => cluster.stop());
  const { url, kafkaAddress } = cluster.node(1);
  const token = await issuer.tokenFor('admin');
  const message = expect.stringContaining('the token cannot be checked now');

  const current = await RawClient.open(url);
  for (const _ of ['first', 'second attempt'])
    await expect(current.login(token)).rejects.toMatchObject({
      code: 'REQUEST_TIMED_OUT',
      retriable: true,
      message,
    });
  await expect(current.login('nonsense')).rejects.toMatchObject({ code: 'SASL_AUTHENTICATION_FAILED' });

  const older = await RawClient.open(url);
  await older.call(ApiVersions, {
    clientSoftwareName: 'x',
    clientSoftwareVersion: '1',
    catalogueVersion: 13,
  });
  await expect(older.login(token)).rejects.toThrow('closed: the token cannot be checked now');
  await expect(kafkaLogin(new KafkaPeer(kafkaAddress), token)).rejects.toThrow('closed by the broker');

  for (const path of ['/metrics', '/v1/topics/notes/records']) {
    const response = await fetch(url.replace('ws:', 'http:') + path, {
      headers: { authorization: `Bearer ${token}` },
    });
    expect([path, response.status, response.headers.get('retry-after'), await response.text()]).toEqual([
      path,
      503,
      '1',
      message,
    ]);
  }
});
