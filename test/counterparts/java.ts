import { spawn } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { createInterface } from 'node:readline';

const LOG_CHARS_MAX = 4000;

/**
 * The options of a JVM that runs only briefly. Using only the C1 compiler halves the CPU time of its startup, and not
 * verifying the bytecode saves a third of the rest.
 */
export const QUICK_JVM = [
  '-XX:TieredStopAtLevel=1',
  '-XX:+UseSerialGC',
  '-XX:+UnlockDiagnosticVMOptions',
  '-XX:-BytecodeVerificationRemote',
];

/** With these options, `javac` compiles one file in less than half the CPU time. */
export const QUICK_JAVAC = [...QUICK_JVM.map((option) => `-J${option}`), '-proc:none'];

/** Replaces the command `java` for a source file that is started many times. */
export const COMPILED_JAVA = resolve('test/counterparts/compiled-java');

/** A Java program in a process of its own. */
export class JavaProcess {
  /** Resolves with the exit status of the program; `null` if a signal ended it. */
  readonly ended: Promise<number | null>;
  readonly #process;
  #log = '';

  /** @param args JVM options, followed by the main class and its arguments. */
  constructor(classPath: string, args: readonly string[]) {
    this.#process = spawn('java', [...QUICK_JVM, '-cp', classPath, ...args]);
    this.ended = new Promise((resolve) => this.#process.on('close', resolve));
    this.#process.stderr.on('data', (chunk) => this.#keep(chunk));
    // Drain stdout so that the pipe does not fill up.
    this.#process.stdout.resume();
  }

  /** The tail of the program's output, for error messages. */
  get log(): string {
    return this.#log;
  }

  /**
   * Resolves with the first matching line of stdout. Call it right after the start.
   * @throws Error if the program exits first.
   */
  async line(form: RegExp): Promise<string> {
    for await (const line of createInterface(this.#process.stdout)) {
      if (form.test(line)) {
        this.#process.stdout.resume();
        return line;
      }
      this.#keep(`${line}\n`);
    }
    throw new Error(this.#log);
  }

  /** Sends a signal and waits for the program to exit. */
  async kill(signal: NodeJS.Signals = 'SIGKILL'): Promise<void> {
    this.#process.kill(signal);
    await this.ended;
  }

  #keep(text: unknown): void {
    this.#log = `${this.#log}${text}`.slice(-LOG_CHARS_MAX);
  }
}

interface Started {
  readonly dir: string;
  readonly process: JavaProcess;
  readonly port: string;
}

/** A temporary server on a free local port, with a new data directory. */
export class JavaServer {
  readonly url: string;
  readonly #started: Started;

  protected constructor(started: Started) {
    this.#started = started;
    this.url = `http://127.0.0.1:${started.port}`;
  }

  /**
   * Starts a server program. It must take a data directory as its first argument, print its port when ready,
   * and exit when stdin closes, so that it cannot outlive the test. `java` holds JVM options.
   */
  protected static async launch(
    classPath: string,
    program: string,
    args: readonly string[] = [],
    java: readonly string[] = [],
  ): Promise<Started> {
    const dir = mkdtempSync(join(tmpdir(), 'odradek-server-'));
    mkdirSync(join(dir, 'config'));
    const process = new JavaProcess(classPath, ['-Xmx512m', ...java, program, dir, ...args]);
    try {
      return { dir, process, port: await process.line(/^\d+$/) };
    } catch (error) {
      rmSync(dir, { recursive: true, force: true });
      throw error;
    }
  }

  /** Kills the server and removes its data. */
  async stop(): Promise<void> {
    await this.#started.process.kill();
    rmSync(this.#started.dir, { recursive: true, force: true });
  }
}
