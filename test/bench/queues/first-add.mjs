/** Adds one job, and prints the CPU time of the import and of the rest in milliseconds. It excludes Node's own start. */
import { createRequire } from 'node:module';

const { api, port, packages, username, password } = JSON.parse(process.argv[2]);
const options = { edition: 2027, bootstrap: `ws://127.0.0.1:${port}`, sasl: { username, password } };
const cpuMs = ({ user, system } = process.cpuUsage()) => (user + system) / 1000;

/** Imports the packages, and returns the function that adds the job. */
async function load() {
  if (api === 'plain' || api === 'tracked') {
    const { Odradek } = await import('odradek');
    const job = api === 'tracked' ? { jobId: `job-${process.pid}` } : {};
    return () => new Odradek(options).queue(api).add({ to: 'ada' }, job);
  }
  const { Queue, setDefaultBackendFactory } = createRequire(`${packages}/`)('bullmq');
  const add = (connection) => new Queue(api, { connection }).add('mail', { to: 'ada' });
  if (api === 'valkey') return () => add({ host: '127.0.0.1', port, password });
  const { odradekBackend } = await import('odradek/bullmq');
  return () => {
    setDefaultBackendFactory(odradekBackend(options));
    return add({});
  };
}

const startMs = cpuMs();
const add = await load();
const importedMs = cpuMs();
await add();
const figures = JSON.stringify({ importMs: importedMs - startMs, addMs: cpuMs() - importedMs });
process.stdout.write(figures, () => process.exit());
