import java.time.Duration;
import java.util.Arrays;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.Scanner;
import java.util.TreeMap;
import java.util.stream.Collectors;
import org.apache.kafka.clients.consumer.CommitFailedException;
import org.apache.kafka.clients.consumer.ConsumerRebalanceListener;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.RebalanceInProgressException;
import org.apache.kafka.common.errors.WakeupException;
import org.apache.kafka.common.serialization.StringDeserializer;

/**
 * Runs members of consumer groups, each on a thread of its own, controlled by commands on stdin:
 *
 *   start NAME TOPIC KEY=VALUE...   starts a consumer with these properties
 *   stop NAME                       closes it
 *
 * Each line of its output is an event of one member, with the partitions or offsets that it concerns:
 *
 *   NAME assigned|revoked|lost PARTITION...
 *   NAME read PARTITION:OFFSET VALUE
 *   NAME committed PARTITION:OFFSET...
 *   NAME uncommitted|failed|closed REASON
 */
public final class GroupMembers {
    public static void main(String[] args) throws Exception {
        Map<String, Member> members = new HashMap<>();
        Scanner commands = new Scanner(System.in);
        while (commands.hasNextLine()) {
            String[] words = commands.nextLine().split(" ");
            if (words[0].equals("start")) {
                List<String> settings = Arrays.asList(words).subList(3, words.length);
                Member member = new Member(words[1], words[2], settings);
                members.put(words[1], member);
                member.start();
            } else {
                members.remove(words[1]).close();
            }
        }
        for (Member member : members.values()) member.close();
    }

    private static final class Member extends Thread implements ConsumerRebalanceListener {
        private final String topic;
        private final KafkaConsumer<String, String> consumer;
        private int commits = 0;

        Member(String name, String topic, List<String> settings) {
            super(name);
            this.topic = topic;
            Properties properties = new Properties();
            properties.put("client.id", name);
            properties.put("enable.auto.commit", "false");
            properties.put("auto.offset.reset", "earliest");
            for (String setting : settings) {
                int equals = setting.indexOf('=');
                properties.put(setting.substring(0, equals), setting.substring(equals + 1));
            }
            consumer = new KafkaConsumer<>(properties, new StringDeserializer(), new StringDeserializer());
        }

        void close() throws InterruptedException {
            consumer.wakeup();
            join();
        }

        @Override
        public void run() {
            try (consumer) {
                consumer.subscribe(List.of(topic), this);
                while (true) {
                    ConsumerRecords<String, String> records = consumer.poll(Duration.ofSeconds(1));
                    for (ConsumerRecord<String, String> record : records)
                        say("read", record.partition() + ":" + record.offset() + " " + record.value());
                    if (!records.isEmpty()) commit(records.nextOffsets());
                }
            } catch (WakeupException stop) {
                // The consumer closes.
            } catch (Throwable error) {
                say("failed", error.toString());
            }
            say("closed", "");
        }

        /**
         * Alternates between commitSync and commitAsync. The offsets come from the records, because position()
         * would block on a partition that is revoked before its first record.
         */
        private void commit(Map<TopicPartition, OffsetAndMetadata> offsets) {
            commits += 1;
            if (commits % 2 == 0) {
                consumer.commitAsync(offsets, (committed, error) -> {
                    if (error == null) say("committed", offsetsOf(committed));
                    else say("uncommitted", error.toString());
                });
                return;
            }
            try {
                consumer.commitSync(offsets);
                say("committed", offsetsOf(offsets));
            } catch (RebalanceInProgressException | CommitFailedException error) {
                say("uncommitted", error.toString());
            }
        }

        @Override
        public void onPartitionsAssigned(Collection<TopicPartition> partitions) {
            say("assigned", partitionsOf(partitions));
        }

        @Override
        public void onPartitionsRevoked(Collection<TopicPartition> partitions) {
            say("revoked", partitionsOf(partitions));
        }

        @Override
        public void onPartitionsLost(Collection<TopicPartition> partitions) {
            say("lost", partitionsOf(partitions));
        }

        private static String partitionsOf(Collection<TopicPartition> partitions) {
            return partitions.stream().map(TopicPartition::partition).sorted().map(String::valueOf)
                .collect(Collectors.joining(" "));
        }

        private static String offsetsOf(Map<TopicPartition, OffsetAndMetadata> offsets) {
            Map<Integer, Long> byPartition = new TreeMap<>();
            offsets.forEach((partition, offset) -> byPartition.put(partition.partition(), offset.offset()));
            return byPartition.entrySet().stream().map(each -> each.getKey() + ":" + each.getValue())
                .collect(Collectors.joining(" "));
        }

        private void say(String event, String about) {
            synchronized (System.out) {
                System.out.println(getName() + " " + event + (about.isEmpty() ? "" : " " + about));
            }
        }
    }
}
