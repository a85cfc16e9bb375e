import { DiskError } from '../ports.ts';

/** Paths that were taken apart: programs and checks name the same few again and again. */
const NAMES = new Map<string, readonly string[]>();
const NAMES_MAX = 10_000;

/** A folder: `entries` is what programs see in it, `durable` what a power loss surely leaves of it. */
class Folder<File extends TreeFile> {
  readonly kind = 'folder';
  readonly entries = new Map<string, File | Folder<File>>();
  readonly durable = new Map<string, File | Folder<File>>();
}

interface TreeFile {
  readonly kind: 'file';
}

type Entry<File extends TreeFile> = File | Folder<File>;

interface Place<File extends TreeFile> {
  readonly folder: Folder<File>;
  readonly name: string;
}

/** The entry appears at `to` and disappears from `from`: atomically, as in the journal of a file system. */
interface NameChange<File extends TreeFile> {
  readonly entry: Entry<File>;
  readonly from?: Place<File>;
  readonly to?: Place<File>;
}

/**
 * The names on a disk in memory, over files of any kind. A change of names is durable once one of the folders that it touches
 * is synced.
 */
export class FileTree<File extends TreeFile> {
  readonly #newFile: () => File;
  readonly #root = new Folder<File>();
  #unsynced: NameChange<File>[] = [];

  constructor(newFile: () => File) {
    this.#newFile = newFile;
  }

  find(path: string): Entry<File> | undefined {
    let entry: Entry<File> | undefined = this.#root;
    for (const name of namesOf(path)) {
      if (entry?.kind !== 'folder') return undefined;
      entry = entry.entries.get(name);
    }
    return entry;
  }

  /** The entry that a power loss right now would surely leave under this path. */
  findDurable(path: string): Entry<File> | undefined {
    let entry: Entry<File> | undefined = this.#root;
    for (const name of namesOf(path)) {
      if (entry?.kind !== 'folder') return undefined;
      entry = entry.durable.get(name);
    }
    return entry;
  }

  /** The names in a folder. */
  names(path: string): string[] {
    return [...this.#folder(path).entries.keys()].sort();
  }

  /** All files that programs see, by path, in a stable order. */
  files(): Map<string, File> {
    const found = new Map<string, File>();
    const visit = (folder: Folder<File>, path: string): void => {
      for (const name of [...folder.entries.keys()].sort()) {
        const entry = folder.entries.get(name);
        if (entry?.kind === 'folder') visit(entry, `${path}/${name}`);
        else if (entry !== undefined) found.set(`${path}/${name}`, entry);
      }
    };
    visit(this.#root, '');
    return found;
  }

  openFile(path: string, create: boolean): File {
    const place = this.#place(path);
    const entry = place.folder.entries.get(place.name);
    if (entry?.kind === 'folder') throw new DiskError('EISDIR', path, `is a folder: ${path}`);
    if (entry !== undefined) return entry;
    if (!create) throw new DiskError('ENOENT', path, `no such file: ${path}`);
    const file = this.#newFile();
    this.#change({ entry: file, to: place });
    return file;
  }

  mkdir(path: string): void {
    let folder = this.#root;
    const names = namesOf(path);
    for (const [index, name] of names.entries()) {
      let entry = folder.entries.get(name);
      if (entry === undefined) {
        entry = new Folder<File>();
        this.#change({ entry, to: { folder, name } });
      }
      if (entry.kind !== 'folder') {
        const code = index === names.length - 1 ? 'EEXIST' : 'ENOTDIR';
        throw new DiskError(code, path, `a file is in the way: ${path}`);
      }
      folder = entry;
    }
  }

  rename(fromPath: string, toPath: string): void {
    const from = this.#place(fromPath);
    const to = this.#place(toPath);
    const entry = from.folder.entries.get(from.name);
    if (entry === undefined) throw new DiskError('ENOENT', fromPath, `no such file: ${fromPath}`);
    if (isInside(toPath, fromPath))
      throw new DiskError('EINVAL', fromPath, `${toPath} is inside ${fromPath}`);
    if (isInside(fromPath, toPath))
      throw new DiskError('ENOTEMPTY', toPath, `folder is not empty: ${toPath}`);
    const target = to.folder.entries.get(to.name);
    if (target === entry) return;
    if (target !== undefined && target.kind !== entry.kind) {
      const code = target.kind === 'folder' ? 'EISDIR' : 'ENOTDIR';
      throw new DiskError(code, toPath, `${toPath} is a ${target.kind}, ${fromPath} is a ${entry.kind}`);
    }
    if (target?.kind === 'folder' && target.entries.size > 0) {
      throw new DiskError('ENOTEMPTY', toPath, `folder is not empty: ${toPath}`);
    }
    this.#change({ entry, from, to });
  }

  /** Removes a file, or a folder with all in it, in one change. It is fine if there is none. */
  remove(path: string): void {
    const place = this.#placeOrNone(path);
    const entry = place?.folder.entries.get(place.name);
    if (place !== undefined && entry !== undefined) this.#change({ entry, from: place });
  }

  syncFolder(path: string): void {
    const folder = this.#folder(path);
    const left: NameChange<File>[] = [];
    for (const change of this.#unsynced) {
      if (change.from?.folder === folder || change.to?.folder === folder) apply(change, 'durable');
      else left.push(change);
    }
    this.#unsynced = left;
  }

  /** Keeps those unsynced changes of names for which `isKept` says so. Returns the files that are left, whose bytes come next. */
  powerLoss(isKept: () => boolean): Set<File> {
    for (const change of this.#unsynced) if (isKept()) apply(change, 'durable');
    this.#unsynced = [];
    const files = new Set<File>();
    const reload = (folder: Folder<File>): void => {
      folder.entries.clear();
      for (const [name, entry] of folder.durable) {
        folder.entries.set(name, entry);
        if (entry.kind === 'folder') reload(entry);
        else files.add(entry);
      }
    };
    reload(this.#root);
    return files;
  }

  #folder(path: string): Folder<File> {
    let folder = this.#root;
    for (const name of namesOf(path)) {
      const entry = folder.entries.get(name);
      if (entry === undefined) throw new DiskError('ENOENT', path, `no such folder: ${path}`);
      if (entry.kind !== 'folder') throw new DiskError('ENOTDIR', path, `a file is in the way: ${path}`);
      folder = entry;
    }
    return folder;
  }

  #place(path: string): Place<File> {
    const names = [...namesOf(path)];
    const name = names.pop();
    if (name === undefined) throw new DiskError('EINVAL', path, 'the root has no name to change');
    return { folder: this.#folder(`/${names.join('/')}`), name };
  }

  #placeOrNone(path: string): Place<File> | undefined {
    try {
      return this.#place(path);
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
  if (from !== undefined && from.folder[view].get(from.name) === entry) from.folder[view].delete(from.name);
  to?.folder[view].set(to.name, entry);
}

/** True if `path` lies somewhere in the folder `outer`. */
function isInside(path: string, outer: string): boolean {
  const [names, outerNames] = [namesOf(path), namesOf(outer)];
  return names.length > outerNames.length && outerNames.every((name, index) => names[index] === name);
}

/** Relative and absolute paths name the same tree. */
function namesOf(path: string): readonly string[] {
  const known = NAMES.get(path);
  if (known !== undefined) return known;
  const names = path.split('/').filter((name) => name !== '' && name !== '.');
  if (names.includes('..')) throw new DiskError('EINVAL', path, `paths with '..' are not supported: ${path}`);
  if (NAMES.size === NAMES_MAX) NAMES.clear();
  NAMES.set(path, names);
  return names;
}
