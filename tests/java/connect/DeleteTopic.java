// SPDX-License-Identifier: Apache-2.0
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.admin.Admin;

/** Arguments: the broker, the topic. */
public final class DeleteTopic {
    public static void main(String[] args) throws Exception {
        try (Admin admin = Admin.create(Map.of("bootstrap.servers", args[0]))) {
            admin.deleteTopics(List.of(args[1])).all().get();
        }
    }
}
