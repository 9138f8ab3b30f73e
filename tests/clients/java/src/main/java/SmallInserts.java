// SPDX-License-Identifier: Apache-2.0
// Many small inserts of objects with client-v2. tests/e2e/fixtures/small_inserts.py sends the orders.
import com.clickhouse.client.api.Client;
import com.clickhouse.client.api.insert.InsertSettings;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;

public final class SmallInserts {
    private static final Map<String, Client> CLIENTS = new HashMap<>();

    private SmallInserts() {
    }

    private static Client connect(String url, String database, String table, String variant) {
        return CLIENTS.computeIfAbsent(String.join(" ", url, database, table, variant), key -> {
            Client client = new Client.Builder().addEndpoint(url).setUsername("default").setPassword("")
                .setDefaultDatabase(database).compressClientRequest(!"default".equals(variant))
                .useHttpCompression("frames".equals(variant)).build();
            client.register(ClientV2.Row.class, client.getTableSchema(table));
            return client;
        });
    }

    private static void insert(String[] order) throws Exception {
        String[] name = order[1].split("\\.");
        Client client = connect(order[0], name[0], name[1], order[3]);
        int count = Integer.parseInt(order[5]);
        for (long write = 0; write < Long.parseLong(order[4]); write++) {
            List<ClientV2.Row> rows = new ArrayList<>();
            for (int n = 0; n < count; n++) {
                rows.add(new ClientV2.Row(write * count + n, "name " + n));
            }
            InsertSettings settings = new InsertSettings();
            if (!"-".equals(order[2])) {
                settings.httpHeader("X-Chxa-Transaction", order[2]);
            }
            client.insert(name[1], rows, settings).get().close();
        }
    }

    public static void main(String[] args) throws Exception {
        BufferedReader orders = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line = orders.readLine(); line != null; line = orders.readLine()) {
            insert(line.split(" "));
            System.out.println("done");
        }
        CLIENTS.values().forEach(Client::close);
    }
}
