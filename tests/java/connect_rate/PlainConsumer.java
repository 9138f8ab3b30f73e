// SPDX-License-Identifier: Apache-2.0
import java.io.BufferedReader;
import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.io.InputStream;
import java.io.InputStreamReader;
import java.net.HttpURLConnection;
import java.net.URI;
import java.net.URLEncoder;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.Map;
import java.util.stream.Collectors;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;

/**
 * Inserts the JSON of a topic straight into ClickHouse, 500 records at a time, without looking at it.
 *
 * <p>Arguments: the broker, the topic, how many records it has, ClickHouse's address, the table. It reads the topic
 * once for each line of its input, and prints the seconds that this took.
 */
public final class PlainConsumer {
    public static void main(String[] args) throws IOException {
        String insert = URLEncoder.encode("INSERT INTO " + args[4] + " FORMAT JSONEachRow", StandardCharsets.UTF_8);
        URI target = URI.create(args[3] + "/?async_insert=0&query=" + insert);
        Map<String, Object> settings = Map.of("bootstrap.servers", args[0], "max.poll.records", 500);
        ByteArrayDeserializer bytes = new ByteArrayDeserializer();
        BufferedReader in = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        try (KafkaConsumer<byte[], byte[]> consumer = new KafkaConsumer<>(settings, bytes, bytes)) {
            consumer.assign(consumer.partitionsFor(args[1]).stream()
                .map(info -> new TopicPartition(args[1], info.partition())).collect(Collectors.toList()));
            while (in.readLine() != null) {
                long start = System.nanoTime();
                consumer.seekToBeginning(consumer.assignment());
                for (int left = Integer.parseInt(args[2]); left > 0;) {
                    ConsumerRecords<byte[], byte[]> records = consumer.poll(Duration.ofSeconds(1));
                    insert(target, records);
                    left -= records.count();
                }
                System.out.println((System.nanoTime() - start) / 1e9);
            }
        }
    }

    private static void insert(URI target, ConsumerRecords<byte[], byte[]> records) throws IOException {
        ByteArrayOutputStream body = new ByteArrayOutputStream();
        records.forEach(record -> {
            body.writeBytes(record.value());
            body.write('\n');
        });
        HttpURLConnection connection = (HttpURLConnection) target.toURL().openConnection();
        connection.setDoOutput(true);
        body.writeTo(connection.getOutputStream());
        try (InputStream answer = connection.getInputStream()) { // throws at an error, and keeps the connection
            answer.readAllBytes();
        }
    }
}
