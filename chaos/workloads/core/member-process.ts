import type { Prng } from '../../sim/prng.ts';
import type { ClientMachine } from '../client-machine.ts';
import type { WorkloadContext } from '../workload.ts';
import { MemberHistory } from './member-history.ts';

/** A process that is a member of a consumer group, on a machine of its own. */
export abstract class MemberProcess {
  readonly name: string;
  /** The instance id of a static member (KIP-345). */
  readonly instance: string | null;
  /** Resolves once the member has left or was fenced by another process with its instance id. */
  abstract readonly ended: Promise<void>;
  protected readonly client: ClientMachine;
  protected readonly group: string;
  protected readonly history: MemberHistory;
  protected readonly random: Prng;
  protected isLeaving = false;

  constructor(
    { recorder, random, world }: WorkloadContext,
    client: ClientMachine,
    group: string,
    instance: string | null,
  ) {
    this.client = client;
    this.group = group;
    this.instance = instance;
    this.name = client.processName;
    this.random = random.fork(this.name);
    this.history = new MemberHistory(recorder, { group, member: this.name, instance }, () => world.nowMs);
  }

  get owned(): string[] {
    return this.history.owned;
  }

  get machineName(): string {
    return this.client.machine.name;
  }

  /** Makes the member commit and shut down. A static member keeps its assignment. */
  leave(): void {
    this.isLeaving = true;
  }

  crash(): void {
    this.history.lost();
    this.client.machine.processCrash();
  }
}
