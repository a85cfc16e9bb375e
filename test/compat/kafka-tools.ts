import { type ChildProcess, spawn } from 'node:child_process';
import { resolve } from 'node:path';
import { createInterface } from 'node:readline';
import { COMPILED_JAVA, QUICK_JVM } from '../counterparts/java.ts';
import { kafkaClassPath } from './kafka-jars.ts';

interface ToolResult {
  readonly status: number;
  readonly output: string;
}

interface JvmOptions {
  /** JVM options. */
  readonly java?: readonly string[];
  /** A directory of additional classes for the class path. */
  readonly classes?: string;
  /** The time limit per class, since a producer can block forever. After a timeout the JVM is replaced. */
  readonly secondsMax?: number;
}

/** Runs the main methods of classes sequentially in one JVM, which saves two seconds of startup for each. */
export class ToolsJvm {
  readonly #options: JvmOptions;
  #java: ChildProcess;
  #waiting: ((response: ToolResult) => void)[] = [];

  constructor(options: JvmOptions = {}) {
    this.#options = options;
    this.#java = this.#start();
  }

  /** Returns the output of a class. @throws Error if it fails */
  async run(mainClass: string, ...args: string[]): Promise<string> {
    const { secondsMax } = this.#options;
    if (this.#java.exitCode !== null) throw new Error(`java has ended before ${mainClass}`);
    const { status, output } = await new Promise<ToolResult>((response) => {
      const timer = secondsMax && setTimeout(() => this.#startAnew(), secondsMax * 1000);
      this.#waiting.push((said) => {
        clearTimeout(timer);
        response(said);
      });
      this.#java.stdin?.write(`${JSON.stringify([mainClass, ...args])}\n`);
    });
    if (status !== 0) throw new Error(`${mainClass} ${args.join(' ')}: ${output}`);
    return output;
  }

  close(): void {
    this.#java.stdin?.end();
    this.#java.kill('SIGKILL');
  }

  #start(): ChildProcess {
    const { java = [], classes } = this.#options;
    const program = resolve('test/compat/KafkaTools.java');
    const classPath = [kafkaClassPath(), ...(classes ? [classes] : [])].join(':');
    const child = spawn(COMPILED_JAVA, [...java, '-cp', classPath, program], {
      stdio: ['pipe', 'pipe', 'inherit'],
    });
    const waiting: ((response: ToolResult) => void)[] = [];
    this.#waiting = waiting;
    createInterface(child.stdout).on('line', (line) => waiting.shift()?.(JSON.parse(line)));
    child.on('exit', (status) => {
      for (const response of waiting.splice(0)) response({ status: status ?? 1, output: 'java has ended' });
    });
    return child;
  }

  #startAnew(): void {
    this.close();
    this.#java = this.#start();
  }
}

/** Apache Kafka's command-line tools, unmodified, for one cluster. */
export class KafkaTools {
  readonly #bootstrap: string;
  readonly #jvm: ToolsJvm;

  constructor(bootstrap: string, jvm: ToolsJvm = new ToolsJvm({ java: QUICK_JVM })) {
    this.#bootstrap = bootstrap;
    this.#jvm = jvm;
  }

  /** Returns the output of a tool, which is named by its class. @throws Error if it fails */
  run(mainClass: string, ...args: string[]): Promise<string> {
    return this.#jvm.run(mainClass, '--bootstrap-server', this.#bootstrap, ...args);
  }

  /** Runs a tool that reads local files and needs no cluster. */
  read(mainClass: string, ...args: string[]): Promise<string> {
    return this.#jvm.run(mainClass, ...args);
  }

  close(): void {
    this.#jvm.close();
  }
}
