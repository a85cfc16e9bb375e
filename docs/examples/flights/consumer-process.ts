import { type ChildProcess, fork } from 'node:child_process';
import { once } from 'node:events';

export interface ConsumerArguments {
  readonly bootstrap: string;
  readonly group: string;
  readonly topic: string;
  readonly name: string;
}

export interface ConsumerProgress {
  readonly consumed: number;
  readonly partitions: readonly number[];
  /** The number of tasks of the streams job that this process runs. */
  readonly tasks: number;
}

const STDERR_CHARS_MAX = 2000;

/** One consumer of the demo's group, in a process of its own. */
export class ConsumerProcess {
  readonly name: string;
  readonly #child: ChildProcess;
  readonly #ended: Promise<unknown>;
  #isStopping = false;
  #stderr = '';
  #progress: ConsumerProgress = { consumed: 0, partitions: [], tasks: 0 };

  constructor(options: ConsumerArguments, onFailure: (error: Error) => void) {
    this.name = options.name;
    this.#child = fork(new URL('./consumer.js', import.meta.url), [JSON.stringify(options)], {
      stdio: ['ignore', 'inherit', 'pipe', 'ipc'],
    });
    // The kills cause warnings, such as a job that is retried. They matter only if the demo fails.
    this.#child.stderr?.setEncoding('utf8').on('data', (text: string) => {
      this.#stderr = (this.#stderr + text).slice(-STDERR_CHARS_MAX);
    });
    this.#ended = once(this.#child, 'close');
    this.#child.on('message', (progress) => {
      this.#progress = progress as ConsumerProgress;
    });
    this.#child.on('error', onFailure);
    this.#child.on('close', (code, signal) => {
      if (!this.#isStopping)
        onFailure(new Error(`${this.name} exited unexpectedly (${signal ?? `exit status ${code}`})`));
    });
  }

  get pid(): number {
    return this.#child.pid ?? 0;
  }

  get progress(): ConsumerProgress {
    return this.#progress;
  }

  /** The process's latest warnings and errors. */
  get warnings(): string[] {
    return this.#stderr.split('\n').filter((line) => line !== '');
  }

  get isStopping(): boolean {
    return this.#isStopping;
  }

  kill(): void {
    this.#isStopping = true;
    this.#child.kill('SIGKILL');
  }

  /** Makes the consumer commit and leave its group, and waits for the process to exit. */
  async stop(): Promise<void> {
    if (this.#isStopping) return;
    this.#isStopping = true;
    this.#child.send({ stop: true });
    await this.#ended;
  }
}
