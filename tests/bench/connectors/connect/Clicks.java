// SPDX-License-Identifier: Apache-2.0
import java.math.BigDecimal;
import java.util.Date;
import java.util.List;
import java.util.Map;
import java.util.SplittableRandom;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.ByteArraySerializer;
import org.apache.kafka.connect.data.Decimal;
import org.apache.kafka.connect.data.Schema;
import org.apache.kafka.connect.data.SchemaBuilder;
import org.apache.kafka.connect.data.Struct;
import org.apache.kafka.connect.data.Timestamp;
import org.apache.kafka.connect.json.JsonConverter;
import org.apache.kafka.connect.storage.Converter;

/** Records for the tables. The one with the id n is at offset n / PARTITIONS of partition n % PARTITIONS. */
public final class Clicks {
    private static final Schema WIDE = schema();
    private static final Schema NARROW = narrowSchema();
    private static final long START_MS = 1_767_225_600_000L;

    private Clicks() {
    }

    /** The topic's name begins with that of the table's shape. */
    static Schema schemaOf(String topic) {
        return topic.startsWith("narrow") ? NARROW : WIDE;
    }

    /** Arguments: the broker, the topic, PARTITIONS, JSON or Avro, the first id, the end. */
    public static void main(String[] args) throws Exception {
        int partitions = Integer.parseInt(args[2]);
        Converter converter = args[3].equals("Avro") ? new AvroClicks() : json();
        long first = Long.parseLong(args[4]);
        long end = Long.parseLong(args[5]);
        Map<String, Object> settings = Map.of("bootstrap.servers", args[0], "linger.ms", 50, "batch.size", 1 << 18);
        if (first == 0) {
            try (Admin admin = Admin.create(settings)) {
                admin.createTopics(List.of(new NewTopic(args[1], partitions, (short) 1))).all().get();
            }
        }
        ByteArraySerializer bytes = new ByteArraySerializer();
        try (KafkaProducer<byte[], byte[]> producer = new KafkaProducer<>(settings, bytes, bytes)) {
            for (long id = first; id < end; id++) {
                Struct click = schemaOf(args[1]) == WIDE ? click(id) : narrowClick(id);
                byte[] value = converter.fromConnectData(args[1], click.schema(), click);
                producer.send(new ProducerRecord<>(args[1], (int) (id % partitions), null, value));
                if (id < partitions) {
                    producer.flush(); // a new partition may refuse its first batch, and take the second
                }
            }
        }
    }

    static Converter json() {
        JsonConverter converter = new JsonConverter();
        converter.configure(Map.of("schemas.enable", false, "decimal.format", "numeric"), false);
        return converter;
    }

    private static Schema schema() {
        SchemaBuilder struct = SchemaBuilder.struct();
        add(struct, Timestamp.SCHEMA, "at received");
        add(struct, Schema.INT64_SCHEMA, "id user_id session_id");
        add(struct, Schema.INT32_SCHEMA, "product_id quantity duration_ms status");
        add(struct, Schema.STRING_SCHEMA, "kind country device browser currency campaign url referrer title trace");
        add(struct, Decimal.schema(2), "amount");
        add(struct, Schema.FLOAT64_SCHEMA, "latitude longitude");
        add(struct, Schema.BOOLEAN_SCHEMA, "is_new");
        add(struct, SchemaBuilder.array(Schema.STRING_SCHEMA).build(), "tags");
        add(struct, SchemaBuilder.map(Schema.STRING_SCHEMA, Schema.STRING_SCHEMA).build(), "properties");
        return struct.build();
    }

    private static Schema narrowSchema() {
        SchemaBuilder struct = SchemaBuilder.struct();
        for (String name : "at id user_id kind country url amount".split(" ")) {
            struct.field(name, WIDE.field(name).schema());
        }
        return struct.build();
    }

    private static void add(SchemaBuilder struct, Schema type, String names) {
        for (String name : names.split(" ")) {
            struct.field(name, type);
        }
    }

    private static Struct narrowClick(long id) {
        SplittableRandom random = new SplittableRandom(id);
        return new Struct(NARROW)
            .put("at", new Date(START_MS + id)).put("id", id).put("user_id", random.nextLong(1_000_000))
            .put("kind", "kind" + random.nextInt(8)).put("country", "C" + random.nextInt(40))
            .put("url", "https://shop.example/products/" + random.nextInt(50_000))
            .put("amount", BigDecimal.valueOf(random.nextInt(100_000), 2));
    }

    private static Struct click(long id) {
        SplittableRandom random = new SplittableRandom(id);
        int product = random.nextInt(50_000);
        return new Struct(WIDE)
            .put("at", new Date(START_MS + id)).put("received", new Date(START_MS + id + random.nextInt(900)))
            .put("id", id).put("user_id", random.nextLong(1_000_000)).put("session_id", random.nextLong(1L << 40))
            .put("product_id", product).put("quantity", random.nextInt(9)).put("duration_ms", random.nextInt(9000))
            .put("status", 200).put("kind", "kind" + random.nextInt(8)).put("country", "C" + random.nextInt(40))
            .put("device", "device" + random.nextInt(3)).put("browser", "browser" + random.nextInt(6))
            .put("currency", "EUR").put("campaign", "campaign" + random.nextInt(100))
            .put("url", "https://shop.example/products/" + product)
            .put("referrer", "https://search.example/?q=" + random.nextInt(100_000))
            .put("title", "The product number " + product).put("trace", Long.toHexString(random.nextLong()))
            .put("amount", BigDecimal.valueOf(random.nextInt(100_000), 2))
            .put("latitude", random.nextInt(90_000_000) / 1e6).put("longitude", random.nextInt(180_000_000) / 1e6)
            .put("is_new", random.nextBoolean())
            .put("tags", List.of("web", "sale", "tag" + random.nextInt(50), "tag" + random.nextInt(50)))
            .put("properties", Map.of("test", "t" + random.nextInt(4), "language", "en", "screen", "1920x1080",
                "build", "b" + random.nextInt(30)));
    }
}
