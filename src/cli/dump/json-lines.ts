import { once } from 'node:events';
import { printableJson } from '../../core/platform/text/printable.ts';

const CHUNK_CHARS = 64 * 1024;

/** Writes JSON lines to standard output in large chunks, respecting backpressure. */
export class JsonLines {
  #chunk = '';

  write(row: object): Promise<void> | undefined {
    return this.writeJson(JSON.stringify(row));
  }

  writeJson(json: string): Promise<void> | undefined {
    this.#chunk += `${json}\n`;
    return this.#chunk.length < CHUNK_CHARS ? undefined : this.flush();
  }

  async flush(): Promise<void> {
    const chunk = printableJson(this.#chunk);
    this.#chunk = '';
    if (chunk !== '' && !process.stdout.write(chunk)) await once(process.stdout, 'drain');
  }
}
