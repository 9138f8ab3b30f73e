// SPDX-License-Identifier: Apache-2.0
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.util.List;
import java.util.Properties;
import java.util.stream.Collectors;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * Each line of standard input into a topic; an empty line is a tombstone. Arguments: the broker, the topic.
 *
 * <p>With a third argument the lines go there in two transactions, and each of these is aborted once before.
 */
public final class Feed {
    public static void main(String[] args) throws Exception {
        BufferedReader in = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        Properties settings = new Properties();
        settings.setProperty("bootstrap.servers", args[0]);
        settings.setProperty("linger.ms", "20");
        if (args.length > 2) {
            settings.setProperty("transactional.id", args[1]);
        }
        try (KafkaProducer<String, String> producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer())) {
            if (args.length == 2) {
                send(producer, args[1], in.lines()::iterator);
                return;
            }
            List<String> lines = in.lines().collect(Collectors.toList());
            producer.initTransactions();
            int half = lines.size() / 2;
            for (List<String> part : List.of(lines.subList(0, half), lines.subList(half, lines.size()))) {
                producer.beginTransaction();
                send(producer, args[1], part);
                producer.flush();
                producer.abortTransaction();
                producer.beginTransaction();
                send(producer, args[1], part);
                producer.commitTransaction();
            }
        }
    }

    private static void send(KafkaProducer<String, String> producer, String topic, Iterable<String> lines) {
        int n = 0;
        for (String line : lines) {
            producer.send(new ProducerRecord<>(topic, Integer.toString(n++), line.isEmpty() ? null : line));
        }
    }
}
