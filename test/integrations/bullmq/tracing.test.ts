import { SpanStatusCode } from '@opentelemetry/api';
import { expect, test } from 'vitest';
import { openTelemetry } from '../../../src/integrations/otel/index.ts';
import { inSpan, paths, spans, useSdk } from '../otel/support.ts';
import { useCluster } from './support.ts';

useSdk();
const bull = useCluster(() => ({ tracing: openTelemetry() }));

test("each attempt has a span in its caller's trace, which shows its failure", async () => {
  await inSpan('request', () => bull.queue('mails').add('send', {}, { attempts: 2 }));
  bull.worker('mails', async ({ attemptsMade }) => {
    if (attemptsMade === 0) throw new Error('no connection');
  });
  const path = 'request > send mails > process mails';
  await expect.poll(() => paths('process mails')).toEqual([path, path]);
  expect(spans('process mails').map(({ status }) => status.code)).toEqual([
    SpanStatusCode.ERROR,
    SpanStatusCode.UNSET,
  ]);
});

test("a flow's child in another queue is in the same trace", async () => {
  const children = [{ name: 'chapter', queueName: 'chapters' }];
  await inSpan('request', () => bull.flows().add({ name: 'book', queueName: 'books', children }));
  bull.worker('chapters', async () => {});
  await expect
    .poll(() => paths('process chapters'))
    .toEqual([expect.stringMatching(/^request > send.* > process chapters$/)]);
});
