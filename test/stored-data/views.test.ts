/** The stores, internal records, output header and commit metadata of views keep their form. */

import { expect, test } from 'vitest';
import { setUp } from '../streams/runtime/support.ts';

test('what an application with views stores keeps its form', async () => {
  const t = await setUp({ in: 1, out: 1 });
  await t.send(['a', 'b']);
  const instance = t.launch(
    (app) =>
      app
        .table('in')
        .keyBy('one', () => ({ id: 7 }))
        .to('out'),
    { views: true, codeVersion: '1' },
  );
  await instance.runs(2);
  await t.wait(3_000);
  await instance.stop();
  const textsOf = async (topic: string) =>
    (await t.read(topic)).map(({ key, value }) => `${key} ${value?.replace(/^\[\d{2,}(\.\d+)?,/, '[T,')}`);
  const stored = async (name: string) =>
    [...new Set(await textsOf(`app-${name}`))].filter((text) => !text.startsWith('null')).sort();
  expect(await stored('one-sent-changelog')).toMatchInlineSnapshot(`
    [
      "a [T,["﷐{\\"id\\":7}",["a\\u00000"],"nMlGbHUPwisuo9MWml/o"]]",
      "b [T,["﷐{\\"id\\":7}",["b\\u00000"],"wWs4a912DE4d4NlBV1nV"]]",
      "﷑definition [0,"table with new keys by reference"]",
    ]
  `);
  expect(await stored('one-view-repartition')).toMatchInlineSnapshot(`
    [
      "﷐{"id":7} [["a\\u00000",1],null]",
      "﷐{"id":7} [["b\\u00000",1],null]",
    ]
  `);
  expect(await stored('one-view-changelog')).toMatchInlineSnapshot(`
    [
      "﷐shape [0,{"fields":[["id","number"]]}]",
      "﷐{"id":7} [T,["a\\u00000",1]]",
      "﷑claim["﷐{\\"id\\":7}","b\\u00000"] [T,1]",
    ]
  `);
  expect(await stored('one-to-out-changelog')).toMatchInlineSnapshot(`
    [
      "﷐{"id":7} [T,["a4ayc/80/OGda4BO/1o/0","eyJpZCI6N30="]]",
      "﷑status [0,[0,"none"]]",
      "﷑status [0,[0,"own"]]",
    ]
  `);
  const [{ headers }] = await t.read();
  const mark = headers.find(({ key }) => key === 'odradek.view')?.value ?? new Uint8Array();
  expect(new TextDecoder().decode(mark)).toMatch(/^app out \w+\.0 \uFDD0\{"id":7\}$/);
  const commits = await t.run(t.admin.fetchOffsets('app'));
  const words = commits.map(({ metadata }) =>
    metadata
      ?.replace(/:\d+ /g, ':N ')
      .replace(/ #.*/, '')
      .replace(/code\S{20}/, 'codeID'),
  );
  expect(words.sort()).toMatchInlineSnapshot(`
    [
      "streams/1  15vttj0:j5grt8:N 1hoikit:rlt0ie:N >15vttj0=15vttj0,1hoikit=ur7zps,zulx11=1aqz46b,ph78o0=kxx3vw +refreshed +codeID",
      "streams/1  zulx11:1jbh5in:N ph78o0:ri9m3f:N >zulx11=1aqz46b,ph78o0=kxx3vw +refreshed +codeID",
    ]
  `);
});
