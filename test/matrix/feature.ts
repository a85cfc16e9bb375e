/** The contract between the rows and the columns of the matrix. See docs/internals/testing.md#the-matrix. */
import type { Grant } from '../../src/client/admin/roles.ts';
import type { ClusterOptions } from '../../src/testing/index.ts';
import type { Cell } from './cell.ts';
import type { Ledger } from './ledger.ts';
import type { Site } from './site.ts';

/** A row: a small application that uses the public API as its guide shows it. */
export interface Feature {
  /** The topics to which its writer sends. */
  readonly inputs: readonly string[];
  /** The topics whose copy stalls before a forced promotion. Defaults to its inputs. */
  readonly lagging?: readonly string[];
  /** The roles of its users. */
  readonly grants: readonly (Grant & { readonly user: string })[];
  /** Further users, which have only the permissions that `setUp` grants them. */
  readonly users?: readonly string[];
  /** The node config that its guide requires. */
  readonly config?: ClusterOptions['config'];
  readonly needsPostgres?: true;
  /** Its guide says that retention deletes its inputs, even unread ones. */
  readonly inputsExpire?: true;
  /** Writing an item twice is harmless, so lost items are sent again. */
  readonly isIdempotent?: true;
  /** The events that do not apply, each with the reason. */
  readonly exceptions?: Readonly<Record<string, string>>;
  /** Returns what survives every event: the application's code, and the state that it keeps outside the cluster. */
  create(ledger: Ledger): Application | Promise<Application>;
}

export const usersOf = ({ grants, users = [] }: Feature): string[] => [
  ...new Set([...grants.map(({ user }) => user), ...users]),
];

/** Resolves once item `n` is acknowledged. */
export type Write = (n: number, hasReaders: boolean) => Promise<unknown>;

export interface Person {
  /** Occurs in the person's data, and nowhere else. */
  readonly marker: string;
  /** Deletes that data as docs/operations/personal-data.md describes. */
  erase(): Promise<unknown>;
}

export interface Application {
  /** Creates what the guide tells an operator to create. */
  setUp?(site: Site): Promise<unknown>;
  startWriter(site: Site): Write | Promise<Write>;
  startReaders?(site: Site): unknown;
  /** Returns the violations of the guarantee. It is repeated from `sinceMs` on, until there are none. */
  check(site: Site, sinceMs: number): string[] | Promise<string[]>;
  /** One read as a user, in a feature whose readers work only on demand, and so leave nothing undone. */
  readOnDemand?(site: Site, timeoutMs: number): Promise<unknown>;
  /** Waits for readers that commit periodically. Once their user is removed, even a graceful shutdown cannot commit. */
  untilCommitted?(site: Site): Promise<unknown>;
  /** Stores data of one person, unless the items already have some. */
  addPerson(site: Site): Person | Promise<Person>;
  /** Deletes everything that the feature has stored. */
  remove(site: Site): Promise<unknown>;
  /** The manual's steps after an operator has removed grants or changed topic configs. */
  afterDrift?(site: Site): Promise<unknown>;
  /** The manual's steps after a restore, while the application is stopped. */
  afterRestore?(site: Site): unknown;
  /** The manual's steps before partitions can be added, while the application runs. */
  beforeNewPartitions?(site: Site): Promise<unknown>;
  /** The manual's steps for more partitions, before which the readers must stop. */
  afterNewPartitions?(site: Site): Promise<unknown>;
}

/** A column. It starts a cluster, and leads the application through the event. The cell checks it at the end. */
export type Event = (cell: Cell) => Promise<void>;
