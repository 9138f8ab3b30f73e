// SPDX-License-Identifier: Apache-2.0

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import org.apache.flink.table.functions.ScalarFunction;

/** gate(id, folder) returns the id. If the file FOLDER/ID exists, it writes into that, and waits until it is gone. */
public final class Gate extends ScalarFunction {
    private static final long serialVersionUID = 1;

    public long eval(Long id, String folder) throws IOException, InterruptedException {
        Path gate = Path.of(folder, id.toString());
        if (Files.exists(gate)) {
            Files.writeString(gate, "reached");
        }
        while (Files.exists(gate)) {
            Thread.sleep(20);
        }
        return id;
    }

    @Override
    public boolean isDeterministic() {
        return false;
    }
}
