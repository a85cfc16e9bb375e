import { DiskError } from '../ports.ts';

/** Cache of split paths, since the same few paths are resolved repeatedly. */
const NAMES = new Map<string, readonly string[]>();
const NAMES_MAX = 10_000;

/**
 * `entries` is the visible content of the directory. `durable` is the content guaranteed to survive a power
 * loss.
 */
class Directory<File extends TreeFile> {
  readonly kind = 'directory';
  readonly entries = new Map<string, File | Directory<File>>();
  readonly durable = new Map<string, File | Directory<File>>();
}

interface TreeFile {
  readonly kind: 'file';
}

type Entry<File extends TreeFile> = File | Directory<File>;

interface EntryLocation<File extends TreeFile> {
  readonly directory: Directory<File>;
  readonly name: string;
}

/**
 * A create, rename or delete. The entry is added at `to` and removed from `from` atomically, as in a
 * journaling file system.
 */
interface NameChange<File extends TreeFile> {
  readonly entry: Entry<File>;
  readonly from?: EntryLocation<File>;
  readonly to?: EntryLocation<File>;
}

/**
 * The directory tree of an in-memory disk. A create, rename or delete becomes durable when one of the
 * affected directories is synced.
 */
export class FileTree<File extends TreeFile> {
  readonly #newFile: () => File;
  readonly #root = new Directory<File>();
  #unsynced: NameChange<File>[] = [];

  constructor(newFile: () => File) {
    this.#newFile = newFile;
  }

  find(path: string): Entry<File> | undefined {
    let entry: Entry<File> | undefined = this.#root;
    for (const name of namesOf(path)) {
      if (entry?.kind !== 'directory') return undefined;
      entry = entry.entries.get(name);
    }
    return entry;
  }

  /** Returns the entry at `path` that is guaranteed to survive a power loss. */
  findDurable(path: string): Entry<File> | undefined {
    let entry: Entry<File> | undefined = this.#root;
    for (const name of namesOf(path)) {
      if (entry?.kind !== 'directory') return undefined;
      entry = entry.durable.get(name);
    }
    return entry;
  }

  /** Lists a directory in sorted order. */
  names(path: string): string[] {
    return [...this.#directory(path).entries.keys()].sort();
  }

  /** Returns all visible files by path, in a stable order. */
  files(): Map<string, File> {
    const found = new Map<string, File>();
    const visit = (directory: Directory<File>, path: string): void => {
      for (const name of [...directory.entries.keys()].sort()) {
        const entry = directory.entries.get(name);
        if (entry?.kind === 'directory') visit(entry, `${path}/${name}`);
        else if (entry !== undefined) found.set(`${path}/${name}`, entry);
      }
    };
    visit(this.#root, '');
    return found;
  }

  openFile(path: string, create: boolean): File {
    const location = this.#location(path);
    const entry = location.directory.entries.get(location.name);
    if (entry?.kind === 'directory') throw new DiskError('EISDIR', path, `is a directory: ${path}`);
    if (entry !== undefined) return entry;
    if (!create) throw new DiskError('ENOENT', path, `no such file: ${path}`);
    const file = this.#newFile();
    this.#change({ entry: file, to: location });
    return file;
  }

  mkdir(path: string): void {
    let directory = this.#root;
    const names = namesOf(path);
    for (const [index, name] of names.entries()) {
      let entry = directory.entries.get(name);
      if (entry === undefined) {
        entry = new Directory<File>();
        this.#change({ entry, to: { directory, name } });
      }
      if (entry.kind !== 'directory') {
        const code = index === names.length - 1 ? 'EEXIST' : 'ENOTDIR';
        throw new DiskError(code, path, `not a directory: ${path}`);
      }
      directory = entry;
    }
  }

  rename(fromPath: string, toPath: string): void {
    const from = this.#location(fromPath);
    const to = this.#location(toPath);
    const entry = from.directory.entries.get(from.name);
    if (entry === undefined) throw new DiskError('ENOENT', fromPath, `no such file: ${fromPath}`);
    if (isInside(toPath, fromPath))
      throw new DiskError('EINVAL', fromPath, `${toPath} is inside ${fromPath}`);
    if (isInside(fromPath, toPath))
      throw new DiskError('ENOTEMPTY', toPath, `directory is not empty: ${toPath}`);
    const target = to.directory.entries.get(to.name);
    if (target === entry) return;
    if (target !== undefined && target.kind !== entry.kind) {
      const code = target.kind === 'directory' ? 'EISDIR' : 'ENOTDIR';
      throw new DiskError(code, toPath, `${toPath} is a ${target.kind}, ${fromPath} is a ${entry.kind}`);
    }
    if (target?.kind === 'directory' && target.entries.size > 0) {
      throw new DiskError('ENOTEMPTY', toPath, `directory is not empty: ${toPath}`);
    }
    this.#change({ entry, from, to });
  }

  /** Atomically removes a file or a directory tree. Does nothing if the path does not exist. */
  remove(path: string): void {
    const location = this.#locationOrNone(path);
    const entry = location?.directory.entries.get(location.name);
    if (location !== undefined && entry !== undefined) this.#change({ entry, from: location });
  }

  syncDirectory(path: string): void {
    const directory = this.#directory(path);
    const left: NameChange<File>[] = [];
    for (const change of this.#unsynced) {
      if (change.from?.directory === directory || change.to?.directory === directory)
        apply(change, 'durable');
      else left.push(change);
    }
    this.#unsynced = left;
  }

  /**
   * Simulates a power loss. `isKept` decides whether each unsynced directory change survives. Returns the
   * surviving files, so that the caller can roll back their content.
   */
  powerLoss(isKept: () => boolean): Set<File> {
    for (const change of this.#unsynced) if (isKept()) apply(change, 'durable');
    this.#unsynced = [];
    const files = new Set<File>();
    const reload = (directory: Directory<File>): void => {
      directory.entries.clear();
      for (const [name, entry] of directory.durable) {
        directory.entries.set(name, entry);
        if (entry.kind === 'directory') reload(entry);
        else files.add(entry);
      }
    };
    reload(this.#root);
    return files;
  }

  #directory(path: string): Directory<File> {
    let directory = this.#root;
    for (const name of namesOf(path)) {
      const entry = directory.entries.get(name);
      if (entry === undefined) throw new DiskError('ENOENT', path, `no such directory: ${path}`);
      if (entry.kind !== 'directory') throw new DiskError('ENOTDIR', path, `not a directory: ${path}`);
      directory = entry;
    }
    return directory;
  }

  #location(path: string): EntryLocation<File> {
    const names = [...namesOf(path)];
    const name = names.pop();
    if (name === undefined)
      throw new DiskError('EINVAL', path, 'the root directory cannot be opened, renamed or removed');
    return { directory: this.#directory(`/${names.join('/')}`), name };
  }

  #locationOrNone(path: string): EntryLocation<File> | undefined {
    try {
      return this.#location(path);
    } catch (error) {
      if (error instanceof DiskError && error.code === 'ENOENT') return undefined;
      throw error;
    }
  }

  #change(change: NameChange<File>): void {
    apply(change, 'entries');
    this.#unsynced.push(change);
  }
}

function apply<File extends TreeFile>(
  { entry, from, to }: NameChange<File>,
  view: 'entries' | 'durable',
): void {
  if (from !== undefined && from.directory[view].get(from.name) === entry)
    from.directory[view].delete(from.name);
  to?.directory[view].set(to.name, entry);
}

/** Returns whether `path` is a descendant of the directory `outer`. */
function isInside(path: string, outer: string): boolean {
  const [names, outerNames] = [namesOf(path), namesOf(outer)];
  return names.length > outerNames.length && outerNames.every((name, index) => names[index] === name);
}

/** Splits a path into its components. Relative paths resolve against the root. */
function namesOf(path: string): readonly string[] {
  const known = NAMES.get(path);
  if (known !== undefined) return known;
  const names = path.split('/').filter((name) => name !== '' && name !== '.');
  if (names.includes('..')) throw new DiskError('EINVAL', path, `paths with '..' are not supported: ${path}`);
  if (NAMES.size === NAMES_MAX) NAMES.clear();
  NAMES.set(path, names);
  return names;
}
