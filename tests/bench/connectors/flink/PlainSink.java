// SPDX-License-Identifier: Apache-2.0

import com.clickhouse.client.api.Client;
import com.clickhouse.client.api.data_formats.RowBinaryFormatWriter;
import com.clickhouse.client.api.insert.InsertSettings;
import com.clickhouse.data.ClickHouseFormat;
import java.io.ByteArrayOutputStream;
import java.io.IOException;
import org.apache.flink.api.connector.sink2.Sink;
import org.apache.flink.api.connector.sink2.SinkWriter;
import org.apache.flink.api.connector.sink2.WriterInitContext;

/** At least once, with ClickHouse's client-v2: an INSERT of RowBinary for each full batch, and at each checkpoint. */
final class PlainSink implements Sink<Event> {
    private static final long serialVersionUID = 1;

    private final String url;
    private final String database;
    private final String table;
    private final int batchRows;

    PlainSink(String url, String database, String table, int batchRows) {
        this.url = url;
        this.database = database;
        this.table = table;
        this.batchRows = batchRows;
    }

    @Override
    public SinkWriter<Event> createWriter(WriterInitContext context) {
        Client client = new Client.Builder().addEndpoint(url).setUsername("default").setPassword("")
            .setDefaultDatabase(database).build();
        ByteArrayOutputStream bytes = new ByteArrayOutputStream();
        RowBinaryFormatWriter format =
            new RowBinaryFormatWriter(bytes, client.getTableSchema(table, database), ClickHouseFormat.RowBinary);
        return new SinkWriter<>() {
            private int rows;

            @Override
            public void write(Event event, Context unused) throws IOException {
                event.byName(format::setValue);
                format.commitRow();
                if (++rows == batchRows) {
                    flush(false);
                }
            }

            @Override
            public void flush(boolean endOfInput) {
                if (rows > 0) {
                    client.insert(table, bytes::writeTo, ClickHouseFormat.RowBinary, new InsertSettings())
                        .join().close();
                }
                bytes.reset();
                rows = 0;
            }

            @Override
            public void close() {
                client.close();
            }
        };
    }
}
