// SPDX-License-Identifier: Apache-2.0
import chxa.connect.ChxaSinkConnector;
import com.fasterxml.jackson.core.type.TypeReference;
import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.lang.management.ManagementFactory;
import java.nio.charset.StandardCharsets;
import java.util.AbstractList;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import javax.management.MBeanAttributeInfo;
import javax.management.MBeanServer;
import javax.management.ObjectName;
import org.apache.kafka.common.TopicPartition;

/** Runs tasks in {@link SmallWorker}s for connect_driver.py: a line of JSON in, a line of JSON out. */
public final class Driver {
    private static final ObjectMapper JSON = new ObjectMapper();

    private final Map<String, SmallWorker> workers = new HashMap<>();
    private SmallWorker.Kafka kafka = new SmallWorker.Kafka();

    public static void main(String[] args) throws Exception {
        Driver driver = new Driver();
        BufferedReader in = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line = in.readLine(); line != null; line = in.readLine()) {
            Map<String, Object> answer = new HashMap<>();
            try {
                answer.put("value", driver.run(JSON.readTree(line)));
            } catch (RuntimeException | AssertionError e) {
                e.printStackTrace();
                answer.put("error", e.toString());
            }
            System.out.write(JSON.writeValueAsBytes(answer));
            System.out.println();
        }
    }

    private Object run(JsonNode command) throws Exception {
        Map<String, String> config = JSON.convertValue(command.get("config"), new TypeReference<>() { });
        switch (command.get("do").asText()) {
        case "reset":
            workers.values().forEach(SmallWorker::kill);
            workers.clear();
            kafka = new SmallWorker.Kafka();
            return null;
        case "append":
            command.get("values").forEach(value -> kafka.log(partition(command.get("to"))).add(value.textValue()));
            return null;
        case "fill":
            partitions(command).forEach(id -> kafka.logs.put(id, numbered(id, command.get("count").asInt())));
            return null;
        case "delete":
            kafka.deleteTopics();
            return null;
        case "group":
            command.path("offsets").fieldNames().forEachRemaining(name ->
                kafka.group.put(partition(name), command.get("offsets").get(name).asLong()));
            return kafka.group;
        case "dead":
            return kafka.dead;
        case "validate":
            Map<String, List<String>> errors = new TreeMap<>();
            new ChxaSinkConnector().validate(config).configValues()
                .forEach(value -> errors.put(value.name(), value.errorMessages()));
            return errors;
        case "alter":
            return alter(config, command.get("offsets"));
        case "metrics":
            return metrics();
        case "start":
            workers.put(command.get("task").asText(), new SmallWorker(kafka, config));
            return null;
        default:
            return drive(workers.get(command.get("task").asText()), command);
        }
    }

    private static Object drive(SmallWorker worker, JsonNode command) throws InterruptedException {
        switch (command.get("do").asText()) {
        case "open":
            worker.open(partitions(command));
            break;
        case "close":
            worker.close(partitions(command), command.get("commit").asBoolean());
            break;
        case "poll":
            worker.poll(command.get("records").asInt());
            break;
        case "commit":
            worker.commit();
            break;
        case "run":
            worker.run(command.get("seconds").asDouble());
            break;
        case "kill":
            worker.kill();
            break;
        default:
            throw new IllegalArgumentException(command.toString());
        }
        return worker.status();
    }

    /** As the worker does it: the connector first, then the group. */
    private boolean alter(Map<String, String> config, JsonNode given) {
        Map<TopicPartition, Long> offsets = new HashMap<>();
        given.fieldNames().forEachRemaining(name ->
            offsets.put(partition(name), given.get(name).isNull() ? null : given.get(name).asLong()));
        boolean altered = new ChxaSinkConnector().alterOffsets(config, offsets);
        offsets.forEach((id, offset) -> kafka.group.compute(id, (key, old) -> offset));
        return altered;
    }

    private static Map<String, Map<String, Object>> metrics() throws Exception {
        MBeanServer server = ManagementFactory.getPlatformMBeanServer();
        Map<String, Map<String, Object>> beans = new TreeMap<>();
        for (ObjectName name : server.queryNames(new ObjectName("chxa:*"), null)) {
            beans.put(name.toString(), new TreeMap<>());
            for (MBeanAttributeInfo attribute : server.getMBeanInfo(name).getAttributes()) {
                beans.get(name.toString()).put(attribute.getName(), server.getAttribute(name, attribute.getName()));
            }
        }
        return beans;
    }

    /** Records of 200 bytes, made when they are read: the heap is for the task. */
    private static List<String> numbered(TopicPartition id, int count) {
        return new AbstractList<>() {
            @Override
            public String get(int n) {
                return "{\"p\": " + id.partition() + ", \"n\": " + n + ", \"s\": \"" + "x".repeat(170) + "\"}";
            }

            @Override
            public int size() {
                return count;
            }
        };
    }

    private static List<TopicPartition> partitions(JsonNode command) {
        List<TopicPartition> ids = new ArrayList<>();
        command.get("partitions").forEach(name -> ids.add(partition(name)));
        return ids;
    }

    private static TopicPartition partition(JsonNode name) {
        return partition(name.asText());
    }

    private static TopicPartition partition(String name) {
        int dash = name.lastIndexOf('-');
        return new TopicPartition(name.substring(0, dash), Integer.parseInt(name.substring(dash + 1)));
    }
}
