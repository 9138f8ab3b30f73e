// SPDX-License-Identifier: Apache-2.0

import java.io.IOException;
import java.net.HttpURLConnection;
import java.net.URI;
import java.nio.charset.StandardCharsets;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import org.apache.flink.table.functions.ScalarFunction;

/** Lets numbers through, and sends a statement to ClickHouse when it sees a certain one for the first time. */
public final class Alter extends ScalarFunction {
    private static final long serialVersionUID = 1;
    private static final Set<String> DONE = ConcurrentHashMap.newKeySet();

    public long eval(long n, int at, String url, String statement) throws IOException {
        if (n == at && DONE.add(statement)) {
            HttpURLConnection connection = (HttpURLConnection) URI.create(url).toURL().openConnection();
            connection.setDoOutput(true);
            connection.getOutputStream().write(statement.getBytes(StandardCharsets.UTF_8));
            connection.getInputStream().close();
        }
        return n;
    }

    @Override
    public boolean isDeterministic() {
        return false;
    }
}
