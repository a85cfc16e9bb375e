/** The operations that look up the records of one key. */

import type { HttpResponse } from '../core/platform/ports.ts';
import { type FoundRecord, findLast, findNewest, type KeyLookup } from '../core/protocol/keys/key-lookup.ts';
import { LookupKeys } from '../core/protocol/messages/lookup-keys.ts';
import { JSON_TYPE } from './body.ts';
import { CONTAINER_BYTES } from './decoding-cost.ts';
import { badRequest, HttpError, tooLarge } from './errors.ts';
import type { Call } from './host.ts';
import type { Services } from './produce.ts';
import { isolationOf, keysOf, openPrinter } from './read.ts';

export const HISTORY = { recordsDefault: 100, recordsMax: 10_000 };

export async function getLatest(call: Call, services: Services): Promise<HttpResponse> {
  const search = new Search(call, services);
  const [record] = await findNewest(search.lookup, [search.key]);
  if (!record?.value) throw new HttpError(404, 'KEY_NOT_FOUND', 'the key has no record, or was deleted');
  return { status: 200, contentType: JSON_TYPE, body: `${await search.print([record])}\n` };
}

export async function getHistory(call: Call, services: Services): Promise<HttpResponse> {
  const count = call.query.integer('last', HISTORY.recordsMax, 1) ?? HISTORY.recordsDefault;
  const search = new Search(call, services);
  const records = await search.print(await findLast(search.lookup, search.key, count));
  return { status: 200, contentType: JSON_TYPE, body: `{"records":[${records}]}\n` };
}

/** Counts the found and the printed records against the request's memory. */
class Search {
  readonly key: Uint8Array;
  readonly lookup: KeyLookup;
  readonly #call: Call;
  readonly #services: Services;
  #bytes = 0;

  constructor(call: Call, services: Services) {
    const { host, from, name: topic, query } = call;
    const [key, other] = keysOf(query);
    if (!key || other) throw badRequest('set exactly one of the parameters key and keyBase64, once');
    this.key = key;
    this.#call = call;
    this.#services = services;
    this.lookup = {
      topic,
      isolationLevel: isolationOf(query),
      send: async (request) => {
        await call.budget.pace();
        const response = await host.handle(LookupKeys, request, from);
        for (const { records } of response.partitions)
          for (const { length } of records) this.#add(length + CONTAINER_BYTES);
        return response;
      },
      onFailure: services.leaders.lookupRetries(topic),
    };
  }

  async print(records: readonly FoundRecord[]): Promise<string> {
    const printer = await openPrinter(this.#call, this.#services);
    const texts: string[] = [];
    for (const record of records) {
      const text = await printer.run(() => printer.print(record.partition, record));
      this.#add(2 * text.length);
      texts.push(text);
    }
    return texts.join();
  }

  #add(bytes: number): void {
    const { budget } = this.#call;
    const { max, exceeded } = budget.limit('decoded');
    this.#bytes += bytes;
    if (this.#bytes > max)
      throw tooLarge(`the records need more memory than ${exceeded()}; lower last, or page through /records`);
    budget.growMemoryTo(this.#bytes);
  }
}
