/**
 * Checks whether the topic of an input view is the result of its declared query. A view is finished once its state fits
 * its revision, and each of its tasks has replaced the former rows, which the changelog of its output records.
 */

import type { Odradek } from '../../client/node.ts';
import { bytes, string } from '../../core/client/serde.ts';
import { hasReplacedRows, STATUS_ID } from '../../streams/operators/view-output.ts';
import { unpackState } from '../../streams/state/packing.ts';
import type { Declaration, Step } from '../declaration.ts';
import { isPruned } from '../truncated.ts';
import { ViewRevision } from '../view-revision.ts';
import { applicationIdOf } from '../view-topology.ts';

const POLL_MS = 100;

export class InputView {
  readonly #client: Odradek;
  readonly #applicationId: string;
  readonly #revision: ViewRevision;
  /** How far each partition of the changelog has been read, by topic id and partition. A reset changes that id. */
  readonly #read = new Map<string, { offset: number; isFinished: boolean }>();

  constructor(client: Odradek, declaration: Declaration, view: Step<'view'>) {
    this.#client = client;
    this.#applicationId = applicationIdOf(declaration, view);
    this.#revision = new ViewRevision(declaration, view);
  }

  async isFinished(signal: AbortSignal): Promise<boolean> {
    const commits = await this.#client.admin().fetchOffsets(this.#applicationId);
    if (!this.#revision.continues(commits)) return false;
    try {
      for (const topic of this.#revision.outputChangelogs())
        if (!(await this.#hasReplacedRows(topic, signal))) return false;
      return true;
    } catch (error) {
      // The view has yet to create its changelog.
      if (isPruned(error)) return false;
      throw error;
    }
  }

  async #hasReplacedRows(topic: string, signal: AbortSignal): Promise<boolean> {
    const admin = this.#client.admin();
    const [{ topicId, partitions }] = await admin.describeTopics([topic]);
    this.#client.internalCluster().requestUpdate();
    const ends = await admin.listOffsets(
      partitions.map(({ partition }) => ({ topic, partition })),
      'latest',
      { isolationLevel: 'read_committed' },
    );
    for (const { partition, offset: end } of ends) {
      const id = `${topicId} ${partition}`;
      const read = this.#read.get(id) ?? { offset: 0, isFinished: false };
      this.#read.set(id, read);
      if (read.offset < end) {
        const consumer = this.#client.consumer({
          key: string,
          value: bytes,
          isolationLevel: 'read_committed',
          autoOffsetReset: 'earliest',
        });
        try {
          await consumer.assign([{ topic, partition }]);
          if (read.offset > 0) consumer.seek({ topic, partition, offset: read.offset });
          while (!signal.aborted && read.offset < end) {
            for (const { key, value } of await consumer.poll(POLL_MS))
              if (key === STATUS_ID) read.isFinished = value !== null && hasReplacedRows(unpackState(value));
            read.offset = await consumer.position({ topic, partition });
          }
        } finally {
          await consumer.close();
        }
      }
      if (!read.isFinished) return false;
    }
    return true;
  }
}
