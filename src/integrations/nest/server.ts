import { type CustomTransportStrategy, type MessageHandler, Server } from '@nestjs/microservices';
import {
  type Admin,
  ClientError,
  type ClientEvents,
  type Job,
  json,
  Odradek,
  type OdradekOptions,
  UnrecoverableError,
  type Worker,
  type WorkerOptions,
} from '../../client/node.ts';
import { ensureTopic } from '../../core/client/ensure-topic.ts';
import { isUnrecoverable } from '../../core/client/errors.ts';
import { withLimits } from '../../core/client/limits.ts';
import { check, knownOptions, ofType } from '../../core/client/option-rules.ts';
import { forClient } from '../../core/client/serde.ts';
import { warnOfDefault, withEdition } from '../../core/platform/editions.ts';
import { consoleLogger } from '../../core/platform/logging/console-logger.ts';
import { checkPeer } from '../../core/platform/process/peers.ts';
import { nodeClock } from '../../core/platform/time/clock.ts';
import { atMost } from '../../core/platform/time/retry.ts';
import { nodeTimers } from '../../core/platform/time/timers.ts';
import { topicOf } from '../../core/protocol/topics/nest-names.ts';
import { headerText } from '../../queues/client/replies.ts';
import { REPLY_ID_HEADER } from '../../queues/protocol/delay-headers.ts';
import { checkGrants, createReplyTopic, type Needs, readerGrants, replierGrants } from './access.ts';
import { DeadEvents } from './dead-events.ts';
import { BACKOFF_MS_MAX, type EventHost, EventReader } from './event-reader.ts';
import { failureOf } from './failures.ts';
import { beforeModuleDestroy, collectThrown } from './hooks.ts';
import { Inbox } from './inbox.ts';
import { type MessageRecord, OdradekContext, queueOf, type Reply, type Request } from './messages.ts';

/** The options of `ServerOdradek`. */
export interface ServerOdradekOptions {
  /** The options of the underlying client, such as `bootstrap` and `sasl`. */
  readonly client: OdradekOptions;
  /** The service's consumer group. Each group receives every event, and its instances share them. */
  readonly group: string;
  /** The number of events, and of requests per pattern, that an instance handles at the same time. Default 16. */
  readonly concurrency?: number;
  /** The number of failed attempts after which an event is dead. Default 5. */
  readonly attempts?: number;
  /** The delay after an event's first failed attempt, in milliseconds. It doubles, up to 30 s. Default 1,000. */
  readonly retryBackoffMs?: number;
  /**
   * Runs events as jobs of the queue `GROUP.inbox`, in order by key, so that they get its retries, dead letters and
   * redrives. An object has options of `queue.work()`, which take precedence. If false, events are retried in
   * memory and then move to the topic `GROUP.dead-events`. Default false, or true with an edition.
   */
  readonly inbox?: boolean | WorkerOptions;
  /**
   * Makes `listen` fail, and close the server, if the cluster is unreachable, rejects the credentials, or denies a
   * permission that the service needs. If false, such errors are logged, and `listen` fails only if it cannot find
   * or create the topics of events. Default false, or true with an edition.
   */
  readonly failFast?: boolean;
  /**
   * How long a shutdown waits for running handlers before `onModuleDestroy`, in milliseconds. A handler may wait for
   * something that only that hook ends, so the wait has a limit. Default 10,000.
   */
  readonly shutdownTimeoutMs?: number;
}

const DEFAULTS = { concurrency: 16, attempts: 5, retryBackoffMs: 1_000, shutdownTimeoutMs: 10_000 };
/** All values of an Observable travel in one reply, so an endless one must be stopped. */
const RESPONSES_MAX = 10_000;

/** Any producer can add a job. One that is not a request becomes a dead letter, so that it is not lost. */
function checkRequest(value: unknown): Request {
  const { data, expiresAt = null } = (value ?? {}) as Partial<Request>;
  const deadlineMs = Number(expiresAt ?? Number.POSITIVE_INFINITY);
  if (Number.isNaN(deadlineMs) || (data === undefined && expiresAt === null))
    throw new UnrecoverableError(
      'a request must be a JSON object with data and an optional expiresAt, in milliseconds since the epoch',
    );
  return { data, expiresAt: deadlineMs };
}

/** The options of the inbox's worker. The queue keeps the stored value of a setting that is omitted. */
function inboxOptions(
  { inbox, attempts, retryBackoffMs: delayMs }: ServerOdradekOptions,
  concurrency: number,
): WorkerOptions {
  if (inbox !== true && typeof inbox !== 'object')
    throw new ClientError('INVALID_CONFIG', 'nest: inbox must be a boolean, or the options of queue.work()');
  return {
    concurrency,
    ...(attempts && { attempts }),
    ...(delayMs && {
      backoff: { type: 'exponential', delayMs, delayMsMax: Math.max(delayMs, BACKOFF_MS_MAX) },
    }),
    ...(inbox !== true && inbox),
  };
}

/** The server side of the transport. Pass it to Nest as `strategy`. */
export class ServerOdradek extends Server implements CustomTransportStrategy {
  /** As the second argument of `@EventPattern` or `@MessagePattern`, binds a handler to this transport alone. */
  static readonly TRANSPORT: symbol = Symbol.for('odradek');
  /** Keeps Nest from binding the handlers of other transports, such as gRPC methods, to this one. */
  override transportId: symbol = ServerOdradek.TRANSPORT;
  readonly #client: Odradek;
  readonly #host: EventHost;
  readonly #options: ServerOdradekOptions;
  readonly #concurrency: number;
  readonly #failsFast: boolean;
  readonly #shutdownTimeoutMs: number;
  readonly #username: string | undefined;
  readonly #reader: EventReader;
  readonly #events: Inbox | DeadEvents;
  /** The pattern of each event topic. */
  readonly #patterns = new Map<string, string>();
  readonly #workers: Pick<Worker, 'pause' | 'resume' | 'ready' | 'close'>[] = [];
  #inboxWorker: Worker | undefined;
  /** The pattern of each running handler. */
  readonly #running = new Map<Promise<unknown>, string>();
  /** The permissions that the handlers need. Undefined until the server listens. */
  #needs: Needs | undefined;
  #stopping: Promise<unknown> | undefined;

  /** @throws ClientError `INVALID_CONFIG` if an option is invalid */
  constructor(given: ServerOdradekOptions) {
    super();
    checkPeer('@nestjs/microservices');
    const options = withEdition(given.client?.edition, 'nest', given);
    const { client, group } = options;
    if (!group)
      throw new ClientError('INVALID_CONFIG', 'nest: group is required; use the name of the service');
    check('nest', knownOptions({ failFast: ofType('boolean') }), options);
    const limits = withLimits('nest', DEFAULTS, options);
    this.#options = options;
    this.#concurrency = limits.concurrency;
    this.#failsFast = options.failFast ?? false;
    this.#shutdownTimeoutMs = limits.shutdownTimeoutMs;
    this.#client = new Odradek(client);
    this.#username = client.sasl && 'username' in client.sasl ? client.sasl.username : undefined;
    this.#host = {
      client: this.#client,
      group,
      logger: {
        warn: (message) => this.logger.warn(message),
        error: (message) => this.logger.error(message),
      },
      handle: (data, record) => this.#handleEvent(data, record),
      failSpan: (error) => client.tracing?.failActiveSpan(error),
      onDead: () => this.#warnOfDefault('inbox', 'nest: a dead event cannot be redriven, and expires'),
    };
    this.#events = options.inbox
      ? new Inbox(this.#host, inboxOptions(options, limits.concurrency))
      : new DeadEvents(this.#host, limits, forClient(json(), this.#client.internalCluster().runtime));
    this.#reader = new EventReader(this.#host, limits.retryBackoffMs);
    beforeModuleDestroy(this, () => this.#beforeDestroy());
  }

  /** Registers a handler. Nest calls it. */
  override addHandler(
    pattern: unknown,
    handler: MessageHandler,
    isEventHandler?: boolean,
    extras?: object,
  ): void {
    if (pattern instanceof RegExp)
      throw new ClientError(
        'INVALID_CONFIG',
        `nest: the regular expression ${pattern} is not supported; list the patterns in an array`,
      );
    super.addHandler(pattern, handler, isEventHandler, extras);
  }

  /** Creates missing topics and starts the handlers. Nest calls it. */
  listen(callback: (error?: unknown) => void): Promise<void> {
    return this.#start().then(
      () => callback(),
      async (error: unknown) => {
        // Open connections would keep a process alive that cannot work.
        if (this.#failsFast) await this.close().catch((cause) => this.logger.error(cause));
        callback(error);
      },
    );
  }

  /** Waits for running handlers, commits, and disconnects. Nest calls it. */
  async close(): Promise<void> {
    // The handlers stop first, because they may still write dead letters.
    await this.#stop().finally(() => this.#client.close());
  }

  /** Listens to an event of the underlying client, such as `leaderMoved`. */
  on(event: string, callback: CallableFunction): () => void {
    return this.#client.on(event as keyof ClientEvents, (details) => callback(details));
  }

  /** Returns the underlying `Odradek` client. */
  unwrap<T = Odradek>(): T {
    return this.#client as T;
  }

  /** @internal Rejects with the reason why the server cannot work. See `checkHealth`. */
  async check(admin: Admin): Promise<void> {
    if (this.#stopping || !this.#needs) throw new Error('the server is not listening');
    if (this.#reader.problem) throw this.#reader.problem;
    await checkGrants(admin, this.#needs);
    // A consumer waits in silence for a topic that was deleted.
    if (this.#needs.topics.length > 0) await admin.describeTopics(this.#needs.topics);
  }

  async #start(): Promise<void> {
    const client = this.#client;
    const events = this.#events;
    const requests: string[] = [];
    for (const [pattern, { isEventHandler }] of this.messageHandlers)
      if (isEventHandler) this.#patterns.set(topicOf(pattern), pattern);
      else requests.push(pattern);
    const topics = [...this.#patterns.keys()];
    const hasEvents = topics.length > 0;
    const inbox = hasEvents && events instanceof Inbox ? events : undefined;
    inbox?.checkSources(topics);
    const queues = requests.map((pattern) => ({ pattern, queue: queueOf(client, pattern) }));
    const grants = [
      ...(hasEvents ? [...readerGrants(this.#host.group, topics), ...events.grants] : []),
      ...queues.flatMap(({ queue }) => replierGrants(queue.name)),
    ];
    const needs = {
      grants,
      group: this.#host.group,
      topics,
      queues: queues.map(({ queue }) => queue.name),
      username: this.#username,
    };
    // This first check names all missing permissions at once. The second one includes the topics that are new.
    if (this.#failsFast) await checkGrants(client.admin(), needs);
    await Promise.all(topics.map((topic) => ensureTopic(client, topic, 'toRead')));
    if (inbox || (this.#failsFast && hasEvents)) await events.createTopics();
    if (this.#stopping) throw new ClientError('CLOSED', 'nest: the server is closed');
    for (const { pattern, queue } of queues)
      this.#addWorker(queue.work((job) => this.#reply(pattern, job), { concurrency: this.#concurrency }));
    this.#inboxWorker = inbox?.work();
    if (this.#inboxWorker) this.#addWorker(this.#inboxWorker);
    if (this.#failsFast) {
      for (const worker of this.#workers) worker.pause();
      await Promise.all(this.#workers.map((worker) => worker.ready()));
      await Promise.all(queues.map(({ queue }) => createReplyTopic(client, queue.name)));
      await checkGrants(client.admin(), needs);
    } else
      checkGrants(client.admin(), needs).catch((error) => {
        if (this.#stopping) return;
        this.logger.error(error);
        this.#warnOfDefault('failFast', 'nest: the service has started although it cannot work');
      });
    if (hasEvents) this.#reader.start(topics, events);
    if (hasEvents && this.#failsFast) await this.#reader.joined();
    for (const worker of this.#workers) worker.resume();
    this.#needs = needs;
  }

  #warnOfDefault(option: 'inbox' | 'failFast', problem: string): void {
    const { client, group, [option]: chosen } = this.#options;
    if (chosen === undefined) warnOfDefault(client.logger ?? consoleLogger, { group }, problem, option);
  }

  #addWorker<V, R>(worker: Worker<V, R>): void {
    worker.on('error', ({ error }) => this.logger.error(error));
    this.#workers.push(worker);
  }

  /** Leaves new messages to other instances, and waits for the running handlers. */
  #stop(): Promise<unknown> {
    this.#stopping ??= this.#drain();
    return this.#stopping;
  }

  /** Requests are served until the running handlers have finished, because those may send requests to this instance. */
  async #drain(): Promise<void> {
    const timeoutMs = this.#shutdownTimeoutMs;
    const events = Promise.all([this.#reader.close(timeoutMs), this.#inboxWorker?.close()]);
    await atMost(nodeTimers, timeoutMs, Promise.allSettled([events, ...this.#running.keys()]));
    await Promise.all([events, ...this.#workers.map((worker) => worker.close())]);
  }

  async #beforeDestroy(): Promise<void> {
    const timeoutMs = this.#shutdownTimeoutMs;
    let hasStopped = false;
    await atMost(
      nodeTimers,
      timeoutMs,
      this.#stop().then(() => (hasStopped = true)),
    );
    const patterns = [...new Set(this.#running.values())];
    if (hasStopped && patterns.length === 0) return;
    const unfinished =
      patterns.length > 0
        ? `handlers are still running for: ${patterns.join(', ')}`
        : 'the cluster has not responded';
    this.logger.warn(
      `The providers are destroyed after ${timeoutMs} ms (shutdownTimeoutMs), although ${unfinished}`,
    );
  }

  async #reply(pattern: string, job: Job<Request>): Promise<Reply> {
    const { data, expiresAt } = checkRequest(job.value);
    const lateMs = nodeClock.wallMs() - expiresAt;
    if (lateMs > 0) {
      const message = `A request for ${pattern} was skipped, because its caller timed out ${lateMs} ms ago`;
      this.logger.warn(message);
      this.#host.failSpan(new ClientError('TIMED_OUT', message));
      return { responses: [], err: { status: 'error', message } };
    }
    const { reply, failure } = await this.#invoke(data, new OdradekContext([pattern, job]));
    if (!failure) return reply;
    // A job that was added to the queue directly has no caller who would learn of the failure.
    if (headerText(job.headers, REPLY_ID_HEADER) === undefined)
      throw isUnrecoverable(failure) ? failure : new UnrecoverableError(failure.message, { cause: failure });
    this.#host.failSpan(failure);
    return reply;
  }

  async #handleEvent(data: unknown, record: MessageRecord): Promise<Error | undefined> {
    const pattern = this.#patterns.get(record.topic);
    // During a deployment, an instance with the handler may have put the event into the inbox, and may get the retry.
    if (pattern === undefined)
      return new Error(`this instance has no handler for the events of ${record.topic}`);
    return (await this.#invoke(data, new OdradekContext([pattern, record]))).failure;
  }

  #invoke(data: unknown, context: OdradekContext): Promise<{ reply: Reply; failure?: Error }> {
    const running = this.#run(data, context);
    this.#running.set(running, context.getPattern());
    return running.finally(() => this.#running.delete(running));
  }

  /**
   * Runs a handler with its guards, pipes and filters. Nest reports most failures through the Observable. The reply
   * has the error that the exception filter allows callers to see, and `failure` is its cause.
   */
  async #run(data: unknown, context: OdradekContext): Promise<{ reply: Reply; failure?: Error }> {
    const handler = this.messageHandlers.get(context.getPattern()) as MessageHandler;
    const responses: unknown[] = [];
    const thrown = collectThrown(context);
    try {
      await this.transformToObservable(await handler(data, context)).forEach((response: unknown) => {
        if (handler.isEventHandler || response === undefined) return;
        if (responses.push(response) > RESPONSES_MAX)
          throw new Error(`a reply is limited to ${RESPONSES_MAX} values`);
      });
      return { reply: { responses } };
    } catch (error) {
      // JSON would reduce an Error to an empty object.
      const err = error instanceof Error ? { ...error, status: 'error', message: error.message } : error;
      return {
        reply: { responses, err: err || { status: 'error' } },
        failure: failureOf(thrown.length > 0 ? thrown : [error]),
      };
    }
  }
}
