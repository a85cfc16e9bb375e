/** An application of @nestjs/bullmq, in which only the default backend is ours. Its decorators are applied by hand. */
import 'reflect-metadata';
import {
  BullModule,
  getFlowProducerToken,
  getQueueToken,
  OnQueueEvent,
  OnWorkerEvent,
  Processor,
  QueueEventsHost,
  QueueEventsListener,
  WorkerHost,
} from '@nestjs/bullmq';
import { Module } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { type FlowProducer, type Job, type Queue, setDefaultBackendFactory } from 'bullmq';
import { expect, onTestFinished, test } from 'vitest';
import { odradekBackend } from '../../../src/integrations/bullmq/index.ts';
import { loggerInto } from '../nest/service.ts';
import { gate, useCluster } from './support.ts';

const bull = useCluster();

function decorate(decorator: MethodDecorator, { prototype }: { prototype: object }, method: string): void {
  decorator(prototype, method, Object.getOwnPropertyDescriptor(prototype, method) as PropertyDescriptor);
}

test('processors, listeners and flow producers work, and a shutdown waits for the running job', async () => {
  const [failures, results, logged]: string[][] = [[], [], []];
  const [started, closing] = [gate(), gate()];

  class Books extends WorkerHost {
    async process(job: Job) {
      if (job.name === 'flaky' && job.attemptsMade === 0) throw new Error('not yet');
      if (job.name === 'slow') {
        started.open();
        await closing.opened;
      }
      return [job.name, ...Object.values(await job.getChildrenValues()).sort()].join(' ');
    }
    onFailed(_job: Job, { message }: Error) {
      failures.push(message);
    }
    onClosing() {
      closing.open();
    }
  }
  Processor('books', { concurrency: 2 })(Books);
  decorate(OnWorkerEvent('failed'), Books, 'onFailed');
  decorate(OnWorkerEvent('closing'), Books, 'onClosing');

  class Chapters extends WorkerHost {
    async process({ data }: Job) {
      return data.title;
    }
  }
  Processor('chapters')(Chapters);

  class BookEvents extends QueueEventsHost {
    onCompleted({ returnvalue }: { returnvalue: string }) {
      results.push(returnvalue);
    }
  }
  QueueEventsListener('books', { lastEventId: '0-0' })(BookEvents);
  decorate(OnQueueEvent('completed'), BookEvents, 'onCompleted');

  class App {}
  const imports = [
    BullModule.forRoot({ connection: {}, defaultJobOptions: { attempts: 2 } }),
    BullModule.registerQueue({ name: 'books', forceDisconnectOnShutdown: true }, { name: 'chapters' }),
    BullModule.registerFlowProducer({ name: 'flows' }),
  ];
  Module({ imports, providers: [Books, Chapters, BookEvents] })(App);

  setDefaultBackendFactory(odradekBackend({ bootstrap: bull.cluster().bootstrap }));
  const app = await NestFactory.createApplicationContext(App, {
    logger: loggerInto(logged),
    abortOnError: false,
  });
  onTestFinished(() => app.close());
  const books = app.get<Queue>(getQueueToken('books'));
  await books.add('flaky', {});
  const children = ['one', 'two'].map((title) => ({
    name: 'chapter',
    queueName: 'chapters',
    data: { title },
  }));
  await app
    .get<FlowProducer>(getFlowProducerToken('flows'))
    .add({ name: 'book', queueName: 'books', children });
  await expect.poll(() => results.toSorted()).toEqual(['book one two', 'flaky']);
  expect(failures).toEqual(['not yet']);

  await books.add('slow', {}, { jobId: 'slow' });
  await started.opened;
  await app.close();
  const observer = bull.queue('books');
  expect(await observer.getJob('slow')).toMatchObject({ returnvalue: 'slow', attemptsMade: 1 });
  await expect.poll(() => observer.getWorkers()).toEqual([]);
  expect(logged).toEqual([]);
});
