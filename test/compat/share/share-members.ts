/** Drives the share consumers of Java or Python step by step, so that the same tests apply to both. */
import { type ChildProcess, spawn } from 'node:child_process';
import { createInterface } from 'node:readline';
import { COMPILED_JAVA, QUICK_JVM } from '../../counterparts/java.ts';
import type { Settings } from '../../counterparts/properties.ts';
import { kafkaClassPath } from '../kafka-jars.ts';

const RECEIVE_MS_MAX = 25_000;

interface Delivery {
  readonly value: string;
  /** The delivery count. */
  readonly count: number;
}

export interface ShareMember {
  /** Polls once, briefly. */
  poll(): Promise<Delivery[]>;
  /** Polls until some records arrive. */
  receive(): Promise<Delivery[]>;
  /** Acknowledges the received records with these types in rotation, and commits. Returns the error codes. */
  commit(...types: ('ACCEPT' | 'RELEASE' | 'REJECT' | 'RENEW')[]): Promise<string[]>;
  close(): Promise<unknown>;
}

/** A process that hosts share consumers. */
export class ShareMembers {
  readonly #process: ChildProcess;
  readonly #responses: AsyncIterator<string>;
  #members = 0;

  private constructor(command: string, args: readonly string[]) {
    const child = spawn(command, args, { stdio: ['pipe', 'pipe', 'inherit'] });
    this.#process = child;
    this.#responses = createInterface(child.stdout)[Symbol.asyncIterator]();
  }

  static java(): ShareMembers {
    const program = 'test/compat/share/ShareMembers.java';
    return new ShareMembers(COMPILED_JAVA, [...QUICK_JVM, '-cp', kafkaClassPath(), program]);
  }

  static python(python: string): ShareMembers {
    return new ShareMembers(python, ['test/compat/share/share_members.py']);
  }

  /** Starts a consumer in the group that is named after the topic. It acknowledges explicitly by default. */
  async join(bootstrap: string, topic: string, settings: Settings = {}): Promise<ShareMember> {
    const id = `${this.#members++}`;
    const config = {
      'bootstrap.servers': bootstrap,
      'group.id': topic,
      'share.acknowledgement.mode': 'explicit',
      ...settings,
    };
    await this.#call('join', id, topic, ...Object.entries(config).map((pair) => pair.join('=')));
    return {
      poll: () => this.#call('poll', id),
      receive: () => this.#receive(id),
      commit: (...types) => this.#call('commit', id, ...types),
      close: () => this.#call('close', id),
    };
  }

  kill(): void {
    this.#process.kill('SIGKILL');
  }

  async #receive(id: string): Promise<Delivery[]> {
    const deadlineMs = performance.now() + RECEIVE_MS_MAX;
    while (performance.now() < deadlineMs) {
      const deliveries = await this.#call<Delivery>('poll', id);
      if (deliveries.length > 0) return deliveries;
    }
    throw new Error('the share consumer received no records');
  }

  async #call<T>(...words: string[]): Promise<T[]> {
    this.#process.stdin?.write(`${words.join(' ')}\n`);
    const { value, done } = await this.#responses.next();
    const result = done ? 'the process exited' : JSON.parse(value);
    if (typeof result === 'string') throw new Error(`${words[0]}: ${result}`);
    return result;
  }
}
