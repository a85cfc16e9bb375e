/** One partition of a topic; partitions count from 0. */
export interface TopicPartition {
  /** The topic name. */
  readonly topic: string;
  /** The partition index, starting at 0. */
  readonly partition: number;
}

export const keyOf = (topic: string, partition: number): string => `${topic}:${partition}`;

/** Copies only `topic` and `partition`, so that internal state is not exposed to the application. */
export const toTopicPartition = ({ topic, partition }: TopicPartition): TopicPartition => ({
  topic,
  partition,
});

/** Formats a partition as Kafka's tools and logs do, for example `flights-3`. */
export const partitionName = ({ topic, partition }: TopicPartition): string => `${topic}-${partition}`;
