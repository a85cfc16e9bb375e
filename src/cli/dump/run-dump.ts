import { silentLogger } from '../../core/client/cluster/rpc.ts';
import { setCodecLoader } from '../../core/protocol/codecs/compression.ts';
import { nodeCodecs } from '../../core/protocol/codecs/native.ts';
import { readIfExists } from '../../core/storage/log/files/file-helpers.ts';
import { loadConfig } from '../node-config.ts';
import { expandHome } from '../options.ts';
import type { BytesFormat } from '../record-json.ts';
import { UsageError } from '../run.ts';
import { JsonLines } from './json-lines.ts';
import { type PartitionDirectory, readLogDirectory, withCurrentJournal } from './log-directory.ts';
import { LogDump } from './log-dump.ts';
import { MetadataDump } from './metadata-dump.ts';
import { EVERY_OFFSET, type OffsetRange } from './offset-range.ts';
import { imageOf, readRaftDirectory } from './raft-directory.ts';
import { isMissing, readOnlyDisk } from './read-only-disk.ts';

/** Prints the logs on a node's disk. @throws Error when any of them is corrupt */
export async function dumpLog(options: LogDumpArguments): Promise<void> {
  setCodecLoader(nodeCodecs(silentLogger));
  const dataDir = await dataDirOf(options);
  const directory = await readLogDirectory(readOnlyDisk, `${dataDir}/log`);
  const names = await topicNames(dataDir);
  const wanted = selected(directory.partitions, names, options);
  const out = new JsonLines();
  const { records, verify, keys: key, values: value, offset: range = EVERY_OFFSET } = options;
  const formats = { key, value };
  const dump = new LogDump(readOnlyDisk, out, directory.pageCacheLost, { range, records, verify, formats });
  if (directory.isCheckpointCorrupt) {
    const reason = 'its checksum does not match; the next start scans every log';
    await out.write({
      type: 'damage',
      file: `${dataDir}/log/offsets-checkpoint`,
      verdict: 'corrupt',
      reason,
    });
    dump.corruptions += 1;
  }
  for (const partition of wanted)
    await dump.dump(
      await withCurrentJournal(readOnlyDisk, partition, directory.journal),
      names.get(partition.topicId) ?? null,
    );
  await dump.journal(`${dataDir}/log`, directory.journal);
  await out.flush();
  throwIfCorrupt(dump.corruptions);
}

function selected(
  partitions: readonly PartitionDirectory[],
  names: ReadonlyMap<string, string>,
  { topic, partition }: LogDumpArguments,
): PartitionDirectory[] {
  const found = partitions.filter(
    (each) =>
      (topic === undefined || each.topicId === topic || names.get(each.topicId) === topic) &&
      (partition === undefined || each.partition === partition),
  );
  if (found.length > 0 || (topic === undefined && partition === undefined)) return found;
  const here = [...new Set(partitions.map((each) => names.get(each.topicId) ?? each.topicId))];
  const what = [topic && `topic "${topic}"`, partition !== undefined && `partition ${partition}`];
  throw new Error(
    `this node has no replica of ${what.filter(Boolean).join(', ')}; its topics are: ${here.join(', ') || 'none'}`,
  );
}

/** The names of topics by id, from the metadata on the same disk. */
async function topicNames(dataDir: string): Promise<ReadonlyMap<string, string>> {
  try {
    const image = imageOf(await readRaftDirectory(readOnlyDisk, `${dataDir}/raft`));
    return new Map(image.sortedTopics().map(({ id, name }) => [id, name]));
  } catch (error) {
    if (isMissing(error)) return new Map();
    throw error;
  }
}

/** Prints the metadata log on a node's disk. @throws Error when it is corrupt */
export async function dumpMetadata(options: MetadataDumpArguments): Promise<void> {
  const dataDir = await dataDirOf(options);
  const out = new JsonLines();
  const { from = 0, records } = options;
  const dump = new MetadataDump(await readRaftDirectory(readOnlyDisk, `${dataDir}/raft`), out, {
    from,
    records,
  });
  const identity = await readIfExists(readOnlyDisk, `${dataDir}/node.json`);
  if (identity) await out.write({ type: 'node', ...JSON.parse(new TextDecoder().decode(identity)) });
  await dump.dump();
  await out.flush();
  throwIfCorrupt(dump.corruptions);
}

function throwIfCorrupt(corruptions: number): void {
  if (corruptions === 0) return;
  throw new Error(
    corruptions === 1 ? 'found 1 corruption: see above' : `found ${corruptions} corruptions: see above`,
  );
}

/** Resolves the data directory from `--data-dir` or from a node's config. @throws UsageError, Error */
/** Returns the data directory that `--data-dir` or `--config` names. */
export async function dataDirOf(options: {
  readonly dataDir: string | undefined;
  readonly config: string | undefined;
}): Promise<string> {
  const { dataDir, config } = options;
  if (dataDir !== undefined && config !== undefined)
    throw new UsageError('--data-dir and --config are mutually exclusive');
  if (dataDir === undefined && config === undefined && !process.env.ODRADEK_CONFIG)
    throw new UsageError("specify the node's data directory with --data-dir DIR or --config FILE");
  const dir =
    dataDir === undefined ? (await loadConfig({ config, set: [] })).config.dataDir : expandHome(dataDir);
  if (await readOnlyDisk.exists(`${dir}/node.json`)) return dir;
  // `bin/cluster` keeps a node's data in the `data` subdirectory of the node's directory.
  if (await readOnlyDisk.exists(`${dir}/data/node.json`)) return `${dir}/data`;
  throw new Error(`${dir} is not a data directory: it contains no node.json`);
}

interface DataDirOptions {
  readonly dataDir: string | undefined;
  readonly config: string | undefined;
  readonly records: boolean;
}

export interface LogDumpArguments extends DataDirOptions {
  readonly topic: string | undefined;
  readonly partition: number | undefined;
  readonly offset: OffsetRange | undefined;
  readonly verify: boolean;
  readonly keys: BytesFormat;
  readonly values: BytesFormat;
}

export interface MetadataDumpArguments extends DataDirOptions {
  readonly from: number | undefined;
}
