import { spawn } from 'node:child_process';
import { createInterface } from 'node:readline';
import { COMPILED_JAVA, QUICK_JVM } from '../counterparts/java.ts';
import type { GroupHistory } from './group-history.ts';
import { kafkaClassPath } from './kafka-jars.ts';

/** Java consumers in one process: see GroupMembers.java. Members are named after their group: `GROUP/1`. */
export class JavaMembers {
  readonly #process = spawn(COMPILED_JAVA, [
    ...QUICK_JVM,
    ...['-cp', kafkaClassPath(), 'test/compat/GroupMembers.java'],
  ]);
  readonly #ended = new Promise((resolve) => this.#process.on('close', resolve));
  readonly #bootstrap: string;
  readonly #historyOf: (group: string) => Pick<GroupHistory, 'add'>;
  #stderr = '';

  /** Forwards each member's events to the history of its group. */
  constructor(bootstrap: string, historyOf: (group: string) => Pick<GroupHistory, 'add'>) {
    this.#bootstrap = bootstrap;
    this.#historyOf = historyOf;
    this.#process.stderr.on('data', (chunk) => {
      this.#stderr += chunk;
    });
    createInterface(this.#process.stdout).on('line', (line) => this.#historyOf(groupOf(line)).add(line));
  }

  /** Starts a consumer with these properties. */
  start(member: string, topic: string, properties: Readonly<Record<string, string>>): void {
    const all = { 'bootstrap.servers': this.#bootstrap, 'group.id': groupOf(member), ...properties };
    const settings = Object.entries(all).map(([key, value]) => `${key}=${value}`);
    this.#process.stdin.write(`start ${member} ${topic} ${settings.join(' ')}\n`);
  }

  stop(member: string): void {
    this.#process.stdin.write(`stop ${member}\n`);
  }

  /** Closes all consumers and resolves with the process's stderr. */
  async end(): Promise<string> {
    this.#process.stdin.end();
    await this.#ended;
    return this.#stderr;
  }

  /** Pauses the process with SIGSTOP. Its connections stay open. */
  freeze(): void {
    this.#process.kill('SIGSTOP');
  }

  /** Kills the process and all its members. */
  async kill(): Promise<void> {
    this.#process.kill('SIGKILL');
    await this.#ended;
  }
}

const groupOf = (member: string): string => member.replace(/\/.*/, '');
