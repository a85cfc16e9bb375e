/**
 * Keeps an output topic equal to a table. It remembers a digest of each row that it has written, and marks its records.
 * When that memory is new, as after a reset, it reads the topic once and deletes the marked rows that the table lacks.
 * An output that is `withheld` then also keeps the former rows in the topic while its table is incomplete:
 *
 * 1. `withholding`: it ignores the changes of the table, until all input from before the task's start is processed.
 * 2. `publishing`: it writes every row of the table, and the changes that arrive meanwhile.
 * 3. `live`: it writes changes, and deletes the former rows that are left.
 *
 * A task that starts before that deletion has been committed begins at the first step again.
 */

import { parseExact } from '../../core/client/exact-json.ts';
import { partitionOfKey } from '../../core/protocol/keys/murmur2.ts';
import type { RecordHeader } from '../../core/protocol/records/record-batch-builder.ts';
import { base64Of, bytesOfBase64 } from '../../values/base64.ts';
import { KEY_FIELDS_HEADER, VIEW_HEADER } from '../../values/column-headers.ts';
import { decodeState } from '../state/codec.ts';
import { digestOf } from '../state/digest.ts';
import { INTERNAL_IDS, idOf, type KeyTypes } from '../state/keys.ts';
import type { Row, Store } from '../state/store.ts';
import { type Emit, type TaskContext, utf8 } from '../topology/context.ts';
import type { Operator } from '../topology/node.ts';
import { pendingScan, type TableView } from '../topology/refresh.ts';
import type { RawRecord, TaskHost } from '../topology/types.ts';

const MARK = /^(\S+ \S+) (\S+)(?: (.*))?$/s;

export const STATUS_ID = `${INTERNAL_IDS.from}status`;
/** The approximate memory of a row that waits to be deleted, without its key and headers. */
const STRAY_BYTES = 300;
/** The number of other writers' rows that one task counts. */
const FOREIGN_ROWS_MAX = 1_000;
/** The headers that tell a reader how to decode a key. */
const KEY_HEADERS = /^(odradek\.key\.|__key_)/;

export interface ViewOutput {
  readonly topic: string;
  readonly store: string;
  /** The application and the name of the output, which outlast a reset. */
  readonly owner: string;
  readonly isExclusive: boolean;
  readonly types: KeyTypes | undefined;
  /** The table, if its rows are withheld while it is incomplete. */
  readonly withheld: TableView | undefined;
}

/** The key is base64, or null if it is the row's ID as UTF-8. A tombstone gets `fields` as a header. */
type Written = readonly [digest: string, key: string | null, fields?: string];

/** The epoch grows when others may have written in this output's place. `swept` says whose rows were deleted since. */
type Status = readonly [epoch: number, swept: 'none' | 'own' | 'all'];

/** True if the stored text of `STATUS_ID` says that the task has published its table and deleted the former rows. */
export const hasReplacedRows = (text: string): boolean => (decodeState(text) as Row<Status>)[1][1] !== 'none';

type Stray = Pick<RawRecord, 'partition' | 'timestamp' | 'headers'> & {
  readonly id: string;
  readonly key: Uint8Array;
  readonly bytes: number;
};

const lenient = new TextDecoder();

function storedKeyOf(id: string, key: Uint8Array): string | null {
  const text = utf8(id);
  return text.length === key.length && text.every((byte, i) => byte === key[i]) ? null : base64Of(key);
}

class Output {
  /** The memory of `#strays`. */
  bytes = 0;
  /** The row that is being written, and whether the table had it before. */
  id = '';
  hadRow = false;
  phase: 'withholding' | 'publishing' | 'live' = 'live';
  readonly #context: TaskContext;
  readonly #spec: ViewOutput;
  readonly #store: Store<Written>;
  readonly #generation: string;
  readonly #strays = new Map<string, Stray>();
  readonly #foreign = new Set<string>();
  #status: Status;

  /** @param onChange The input of the operator */
  constructor(context: TaskContext, spec: ViewOutput, onChange: Emit) {
    const { views } = context.host;
    this.#context = context;
    this.#spec = spec;
    this.#store = context.store(spec.store);
    const saved = context.store<Status>(spec.store).get(STATUS_ID)?.[1];
    this.#status =
      saved && views.isCurrent(spec.store) ? saved : this.#save([(saved?.[0] ?? -1) + 1, 'none']);
    const [epoch, swept] = this.#status;
    this.#generation = `${views.generationOf(spec.store)}.${epoch}`;
    if (swept === 'none') this.#findStrays(spec.withheld && this.#withhold(spec.withheld, onChange));
    else if (swept === 'own' && spec.isExclusive) this.#findStrays(undefined);
  }

  /** Receives the encoded row, and writes it if it has changed. */
  send(...[, keyBytes, value, timestamp, given, partition]: Parameters<TaskHost['send']>): void {
    const { id } = this;
    const key = keyBytes as Uint8Array;
    const before = this.#store.get(id)?.[1];
    const storedKey = storedKeyOf(id, key);
    const headers = given.filter((header) => header.key !== VIEW_HEADER);
    if (before && (value === null || before[1] !== storedKey)) {
      const oldKey = before[1] === null ? utf8(id) : (bytesOfBase64(before[1]) as Uint8Array);
      const others = headers.filter((header) => header.key !== KEY_FIELDS_HEADER);
      if (before[2]) others.push({ key: KEY_FIELDS_HEADER, value: utf8(before[2]) });
      this.#write(oldKey, null, timestamp, others, partition);
      this.#store.set(id, null);
    }
    if (value === null) {
      // A version without views may have written the row, which the refresh has not reached yet.
      if (!before && this.hadRow && this.#status[1] === 'none')
        this.#write(key, null, timestamp, headers, partition);
      return;
    }
    const digest = digestOf(value);
    const fields = headers.find((header) => header.key === KEY_FIELDS_HEADER)?.value;
    const version = `${digest}${this.#status[0]}`;
    const written: Written = fields ? [version, storedKey, lenient.decode(fields)] : [version, storedKey];
    if (before?.[0] === written[0] && before[1] === storedKey) return;
    this.#store.set(id, [timestamp, written]);
    const mark = `${this.#spec.owner} ${this.#generation}${storedKey === null ? '' : ` ${id}`}`;
    this.#write(key, value, timestamp, [...headers, { key: VIEW_HEADER, value: utf8(mark) }], partition);
  }

  #write(
    key: Uint8Array,
    value: Uint8Array | null,
    timestamp: number,
    headers: readonly RecordHeader[],
    partition: number | undefined,
  ): void {
    this.#context.host.send(this.#spec.topic, key, value, timestamp, headers, partition);
  }

  #save(status: Status): Status {
    this.#context.store<Status>(this.#spec.store).set(STATUS_ID, [0, status]);
    return status;
  }

  /** Returns the function `OutputRead.publish`. */
  #withhold(table: TableView, onChange: Emit): () => boolean {
    const context = this.#context;
    const rows = pendingScan(context, table, this.#spec.store, context.guard(onChange));
    this.phase = 'withholding';
    return () => {
      if (this.phase === 'withholding') {
        this.phase = 'publishing';
        context.chores.push(this.#publish(rows));
      }
      return this.phase === 'live';
    };
  }

  *#publish(rows: Generator<void>): Generator<void> {
    yield* rows;
    this.phase = 'live';
  }

  #findStrays(publish: (() => boolean) | undefined): void {
    const context = this.#context;
    const { host } = context;
    const { topic, store } = this.#spec;
    const route = context.time.routeTo();
    const local = route.filter(({ isRemote }) => !isRemote);
    const tasks = Math.max(...local.map((input) => host.partitionCount(input.topic)));
    context.indexes.push({ store, index: this, chargedBytes: 0 });
    const close = host.views.readOutput({
      topic,
      store,
      route,
      publish,
      visit: (record) => this.#visit(record, tasks),
      end: () => context.chores.push(this.#deleteStrays()),
    });
    context.on({ close });
  }

  /** Only the task that would write a key may delete it, or a tombstone could overtake a new row. */
  #visit({ key, value, headers, partition, timestamp }: RawRecord, tasks: number): void {
    if (key === null) return;
    const { owner, isExclusive } = this.#spec;
    const place = `${partition} ${base64Of(key)}`;
    this.bytes -= this.#strays.get(place)?.bytes ?? 0;
    this.#strays.delete(place);
    this.#foreign.delete(place);
    if (value === null) return;
    const mark = headers.findLast((header) => header.key === VIEW_HEADER)?.value;
    const [, writer, generation, markedId] = (mark && MARK.exec(lenient.decode(mark))) ?? [];
    if (writer === owner && generation === this.#generation) return;
    const id = markedId ?? (mark ? lenient.decode(key) : this.#guessId(key));
    if (partitionOfKey(utf8(id), tasks) !== this.#context.host.partition || this.#has(id, key)) return;
    if (writer !== owner && !isExclusive) {
      if (this.#foreign.size < FOREIGN_ROWS_MAX) this.#foreign.add(place);
      return;
    }
    // The copies release the fetch response.
    const kept = headers
      .filter((header) => KEY_HEADERS.test(header.key))
      .map((header) => ({ key: header.key, value: header.value && new Uint8Array(header.value) }));
    const bytes = kept.reduce(
      (sum, header) => sum + (header.value?.length ?? 0),
      STRAY_BYTES + 4 * key.length,
    );
    this.bytes += bytes;
    this.#strays.set(place, { id, key: new Uint8Array(key), partition, timestamp, headers: kept, bytes });
  }

  #guessId(key: Uint8Array): string {
    const text = lenient.decode(key);
    if (!this.#spec.types || !/^[[{]/.test(text)) return text;
    try {
      return idOf(parseExact(text)) as string;
    } catch {
      return text;
    }
  }

  #has(id: string, key: Uint8Array): boolean {
    return !id.startsWith(INTERNAL_IDS.from) && this.#store.get(id)?.[1][1] === storedKeyOf(id, key);
  }

  *#deleteStrays(): Generator<void> {
    const { host } = this.#context;
    const { topic, isExclusive } = this.#spec;
    for (const [place, { id, key, partition, timestamp, headers, bytes }] of this.#strays) {
      this.#strays.delete(place);
      this.bytes -= bytes;
      if (!this.#has(id, key)) {
        this.#write(key, null, timestamp, headers, partition);
        host.dropped('stray-row', topic);
      }
      yield;
    }
    for (const _ of this.#foreign) host.dropped('foreign-row', topic);
    this.#foreign.clear();
    this.#status = this.#save([this.#status[0], isExclusive ? 'all' : 'own']);
  }
}

/**
 * The input is the changes of a table, with IDs.
 * @param sinkOf Returns the operator that encodes a row and passes it to the target
 */
export function viewOutput(spec: ViewOutput, sinkOf: (target: Pick<TaskHost, 'send'>) => Operator): Operator {
  return (context) => {
    const output = new Output(context, spec, onChange);
    const [sink] = sinkOf(output)(context);
    const write: Emit = (id, value, timestamp, old) => {
      output.id = id as string;
      output.hadRow = (old ?? null) !== null;
      sink(spec.types ? spec.types.restoreToken(id) : id, value, timestamp, old);
    };
    function onChange(id: string | null, value: unknown, timestamp: number, old?: unknown): void {
      if (output.phase === 'withholding') return;
      const isWritten = () => context.store(spec.store).get(id as string) !== null;
      if (value === null && (old ?? null) === null && !isWritten()) return;
      try {
        write(id, value, timestamp, old);
      } catch (error) {
        context.rowFailed(error, id, value, timestamp);
        // The topic must not keep an outdated value, so a skipped row counts as deleted.
        if (value !== null && isWritten()) write(id, null, timestamp, old);
      }
    }
    return [onChange];
  };
}
