/** Finds lost partitions for the command line and the console. */

/** A view of the metadata log: its ISR lists live nodes, and it has no data of its own to lose. */
const OFFSETS_TOPIC = '__consumer_offsets';

interface Described {
  readonly topic: string;
  readonly partition: number;
  readonly isr: readonly number[];
}

/** True when the last in-sync replica lost its data, so that no node that comes back can lead the partition. */
export const isLost = ({ topic, isr }: Described): boolean => isr.length === 0 && topic !== OFFSETS_TOPIC;

/** The command that brings a lost partition back online with whatever its replicas still hold. */
export const acceptLossCommand = ({ topic, partition }: Omit<Described, 'isr'>): string =>
  `odradek topics elect-leaders ${topic} --partition ${partition} --unclean`;
