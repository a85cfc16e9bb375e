import type { PlantedBug } from '../planted-bug.ts';

const JOURNAL = 'src/core/storage/log/journal/journal.ts';
const DRILL = { row: 'a shared journal', scenario: 'journalDrills', seedsMax: 20 } as const;

/** Bugs in the journal that small writes share. */
export const JOURNAL_BUGS: readonly PlantedBug[] = [
  {
    ...DRILL,
    name: 'journal not synced',
    file: JOURNAL,
    replace: 'await writeSynced(file.handle, position, [frame]);',
    by: 'await file.handle.write(position, [frame]);',
    scenario: 'short',
    trips: 'synced record not durable',
  },
  {
    ...DRILL,
    name: 'journal trimmed before its segments are synced',
    file: JOURNAL,
    replace: "[bytes], 'synced')",
    by: "[bytes], 'unsynced')",
  },
  {
    ...DRILL,
    name: 'journal replay undoes a truncation',
    file: 'src/core/storage/log/writing/log-writer.ts',
    replace: 'await this.releaseJournal();\n    await this.checkpointer',
    by: 'await this.#context.journal.writeBack(this.#name);\n    await this.checkpointer',
  },
  {
    ...DRILL,
    name: 'journal replay undoes a reset',
    file: 'src/core/storage/log/writing/log-writer.ts',
    replace: 'await this.releaseJournal();\n    await disk.mkdir',
    by: 'await disk.mkdir',
  },
  {
    ...DRILL,
    name: 'journal replayed into a deleted log',
    file: 'src/core/storage/log/journal/replay.ts',
    replace: 'if (sizeBytes === undefined) overlay.dropBelow(overlay.endPosition);',
    by: 'if (sizeBytes === undefined) overlay.dropBelow(0);',
  },
  {
    ...DRILL,
    name: 'journal replayed into a recreated log',
    file: 'src/core/storage/log/log-directory.ts',
    replace: 'await this.#context.journal.release(name);',
    by: '',
  },
  {
    ...DRILL,
    name: 'journal replayed into a compacted segment',
    file: 'src/core/storage/log/compaction/log-cleaner.ts',
    replace: 'await this.#writer.releaseJournal();\n    const aborted',
    by: "await this.#context.journal.writeBack(directory.split('/').at(-1) ?? '');\n    const aborted",
  },
  {
    ...DRILL,
    name: 'journal not written back before a large write',
    file: 'src/core/storage/log/writing/log-writer.ts',
    replace: 'await this.#context.journal.writeBack(this.#name);',
    by: '',
  },
];
