/** Tests schema registry serializers in a cross-origin page whose content security policy forbids `eval`. */

import type { Browser } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import type * as BrowserClient from '../../src/client/browser.ts';
import type * as Schemas from '../../src/schemas/serdes/index.ts';
import { startCluster, type TestCluster } from '../../src/testing/index.ts';
import { chromium, collectPageErrors, launch } from './support/chromium.ts';
import { type PageServer, servePages } from './support/page-server.ts';

/** The globals available to functions that run in the page. */
declare global {
  var odradek: typeof BrowserClient;
  var schemas: typeof Schemas;
}

describe.skipIf(!chromium)('serializers in a browser (needs chromium)', () => {
  let server: PageServer;
  let cluster: TestCluster;
  let browser: Browser;
  beforeAll(async () => {
    server = await servePages();
    const config = { allowedOrigins: [server.origin] };
    cluster = await startCluster({ nodes: 1, topics: ['avro', 'json', 'protobuf'], config });
    browser = await launch();
  }, 60_000);
  afterAll(async () => {
    await browser?.close();
    await cluster?.stop();
    await server?.close();
  });

  test('write and read under a strict content security policy', async () => {
    const page = await browser.newPage();
    const complaints = collectPageErrors(page);
    await page.goto(`${server.origin}/strict`);
    await expect
      .poll(() => page.evaluate(() => typeof globalThis.schemas), { timeout: 10_000 })
      .toBe('object');
    const read = await page.evaluate(async (bootstrap) => {
      const { avro, jsonSchema, protobuf } = globalThis.schemas;
      const registry = `${bootstrap.replace('ws:', 'http:')}/registry`;
      const fields = [{ name: 'city', type: 'string' }];
      const serdes = {
        avro: avro({ registry, schema: { type: 'record', name: 'Place', fields } }),
        json: jsonSchema({ registry, schema: { type: 'object', properties: { city: { type: 'string' } } } }),
        protobuf: protobuf({ registry, schema: 'syntax = "proto3"; message Place { string city = 1; }' }),
      };
      const client = new globalThis.odradek.Odradek({ bootstrap });
      const cities: unknown[] = [];
      for (const [topic, value] of Object.entries(serdes)) {
        await client.producer({ value }).send({ topic, value: { city: `${topic} in Turin` } });
        const consumer = client.consumer({ value, from: 'earliest' });
        await consumer.assign([{ topic, partition: 0 }]);
        const [record] = await consumer.poll(10_000);
        cities.push(record?.value);
      }
      await client.close();
      return cities;
    }, cluster.bootstrap);
    expect(read).toMatchObject(['avro', 'json', 'protobuf'].map((each) => ({ city: `${each} in Turin` })));
    expect(complaints).toEqual([]);
  }, 60_000);
});
