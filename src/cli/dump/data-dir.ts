import { loadConfig } from '../node-config.ts';
import { expandHome } from '../options.ts';
import { UsageError } from '../run.ts';
import { readOnlyDisk } from './read-only-disk.ts';

/** Resolves the data directory from `--data-dir` or from a node's config. @throws UsageError, Error */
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
  // `bin/cluster` keeps a node's data one level down.
  if (await readOnlyDisk.exists(`${dir}/data/node.json`)) return `${dir}/data`;
  throw new Error(`${dir} is not a data directory: it contains no node.json`);
}
