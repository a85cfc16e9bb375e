/** A temporary HDFS with one name node and one data node, on free local ports. */
import { userInfo } from 'node:os';
import { hadoopClassPath, hasJava } from '../compat/kafka-jars.ts';
import { JavaServer } from './java.ts';

/** Whether HDFS can be run: its jars come from Maven Central, 104 MB of them. */
export const hasHdfs = hasJava;

interface Status {
  readonly pathSuffix: string;
  readonly type: 'FILE' | 'DIRECTORY';
}

/** An HDFS cluster. `url` is its WebHDFS endpoint. */
export class Hdfs extends JavaServer {
  /** A user with write access to all paths. */
  readonly user = userInfo().username;

  /** Resolves once files can be written. */
  static async start(): Promise<Hdfs> {
    return new Hdfs(await JavaServer.launch(hadoopClassPath(), 'test/counterparts/hdfs/Server.java'));
  }

  /** Returns all files under a directory, sorted by full path. */
  async files(directory = ''): Promise<{ readonly name: string; readonly bytes: Uint8Array }[]> {
    const listed = await fetch(`${this.url}/webhdfs/v1/${directory}?op=LISTSTATUS`);
    const { FileStatuses } = (await listed.json()) as {
      readonly FileStatuses: { readonly FileStatus: readonly Status[] };
    };
    const found = [];
    for (const { pathSuffix, type } of FileStatuses.FileStatus) {
      const name = [directory, pathSuffix].filter(Boolean).join('/');
      if (type === 'DIRECTORY') found.push(...(await this.files(name)));
      else {
        const path = name.split('/').map(encodeURIComponent).join('/');
        const content = await fetch(`${this.url}/webhdfs/v1/${path}?op=OPEN`);
        found.push({ name, bytes: new Uint8Array(await content.arrayBuffer()) });
      }
    }
    return found;
  }
}
