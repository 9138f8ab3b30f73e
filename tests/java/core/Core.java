// SPDX-License-Identifier: Apache-2.0
import chxa.client.Batch;
import chxa.client.BatchWriter;
import chxa.client.ChxaClient;
import chxa.client.ChxaException;
import chxa.client.ErrorCode;
import chxa.client.Insert;
import chxa.client.Json;
import chxa.client.RowBinary;
import chxa.client.RowStream;
import chxa.client.Transaction;
import chxa.client.WriteMode;
import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Callable;
import java.util.zip.GZIPOutputStream;

/** The client library against real nodes; test_core.py calls these methods, and looks at what is in ClickHouse then. */
public final class Core {
    private static ChxaClient chxa;
    private static String urls;
    private static String table;

    /** Arguments: the method, the nodes' addresses, the table (n Int64, s String). */
    public static void main(String[] args) throws Exception {
        urls = args[1];
        table = args[2];
        chxa = ChxaClient.builder(urls).writeMode(WriteMode.FIRST).deadline(Duration.ofSeconds(60)).build();
        Core.class.getDeclaredMethod(args[0]).invoke(null);
        System.out.println("done");
    }

    /** The table has rows 1 to 3, each in a partition of its own. */
    static void overwrite() throws Exception {
        Transaction txn = chxa.begin("overwrite");
        for (String[] wrong : new String[][] {{"", null}, {"3,", null}, {"all", ""}, {"all", "overwite"}}) {
            expectError(ErrorCode.INVALID_REQUEST, () -> {
                txn.overwrite(table, wrong[0], wrong[1]);
                return null;
            });
        }
        txn.overwrite(table, "1,2");
        expectError(ErrorCode.INVALID_REQUEST, () -> {
            txn.overwrite(table, "all", "skip");
            return null;
        });
        try (RowStream rows = txn.write("INSERT INTO " + table + " FORMAT CSV")) {
            rows.write("1,new\n".getBytes(StandardCharsets.UTF_8));
            rows.finish();
        }
        expectError(ErrorCode.EMPTY_RELOAD, txn::commit);
        Map<String, String> allowing = Map.of("overwrite", "1,2", "allow_empty", "1");
        try (RowStream nothing = txn.write("INSERT INTO " + table + " FORMAT CSV", allowing, null)) {
            nothing.finish();
        }
        expect(true, txn.commit().flag("overwrites"));
    }

    private static void expect(Object wanted, Object got) {
        if (!wanted.equals(got)) {
            throw new AssertionError("expected " + wanted + ", got " + got);
        }
    }

    private static ChxaException expectError(ErrorCode code, Callable<?> call) throws Exception {
        try {
            call.call();
        } catch (ChxaException e) {
            expect(code, e.code());
            return e;
        }
        throw new AssertionError("expected " + code + ", got no error");
    }

    private static RowStream rows(Transaction transaction, int from, int to) throws IOException {
        RowStream stream = transaction.write("INSERT INTO " + table + " FORMAT TabSeparated");
        write(stream, from, to);
        return stream;
    }

    private static void write(RowStream stream, int from, int to) throws IOException {
        for (int n = from; n < to; n++) {
            stream.write((n + "\trow " + n + "\n").getBytes(StandardCharsets.UTF_8));
        }
    }

    /** The node has a transaction of that id again, with fewer writes than it has answered. */
    static void lostWrites() throws Exception {
        Transaction first = chxa.begin("core-1");
        rows(first, 0, 1).finish();
        rows(first, 1, 2).finish();
        first.rollback();
        first.forget();
        Transaction second = chxa.begin("core-1");
        rows(second, 0, 1).finish();
        expectError(ErrorCode.PARTS_LOST, first::prepare);
        expectError(ErrorCode.PARTS_LOST, first::commit);
        second.commit();
    }

    static void transactions() throws Exception {
        Transaction one = chxa.begin("core-1", "{\"meta\": {\"text\": " + Json.quote("Grüße, \"\\\n\u0001 😀") + "}}");
        RowStream stream = rows(one, 0, 500_000);
        Json outcome = stream.finish();
        expect(500_000L, outcome.number("rows"));
        expect(outcome.number("body_bytes"), stream.bytes());
        expect("Prepared", one.prepare().text("state"));
        expect(true, one.prepare().flag("replay"));
        expect(false, one.commit().flag("replay"));
        expect(true, one.commit().flag("replay"));
        expect("Grüße, \"\\\n\u0001 😀", one.get().object("meta").text("text"));
        expect(1, one.get().objects("writes").size());

        Transaction two = chxa.begin("core-2");
        RowStream first = rows(two, 0, 10_000);
        RowStream second = rows(two, 0, 10_000); // both are open
        expect(10_000L, first.finish().number("rows"));
        expect(10_000L, second.finish().number("rows"));
        two.rollback();
        chxa.transaction("never-begun", null).rollback();

        Transaction three = chxa.begin("core-3");
        rows(three, 0, 100_000).close(); // without a finish: nothing of it is kept
        RowStream packed = chxa.transaction(three.id(), null).write("INSERT INTO " + table + " FORMAT TSV", Collections.emptyMap(), "gzip");
        try (GZIPOutputStream gzip = new GZIPOutputStream(packed)) {
            gzip.write("500000\tpacked\n".getBytes(StandardCharsets.UTF_8));
            gzip.finish();
            expect(1L, packed.finish().number("rows"));
        }
        three.keepAlive();
        three.commit();
        expect("500001", chxa.query("SELECT count() FROM " + table + " FORMAT TSV").trim());
    }

    static void users() throws Exception {
        ChxaClient service = ChxaClient.builder(urls).user("chxa", "secret").build();
        expect("chxa", service.query("SELECT currentUser() FORMAT TSV").trim());
        expect("default", ChxaClient.builder(urls).user("default", null).build().query("SELECT currentUser() FORMAT TSV").trim());
        Transaction one = service.begin("users-1");
        ChxaException refused = expectError(ErrorCode.UNAUTHENTICATED,
            () -> ChxaClient.builder(urls).user("chxa", "wrong").build().transaction("users-1", null).commit());
        expect(false, refused.getMessage().contains("wrong"));
        one.commit();
    }

    static void errors() throws Exception {
        for (String id : List.of("plus+", "white space", "cut?here", "cut#here", "a%41", "line\r\nbreak", "\u00fc")) {
            expectError(ErrorCode.INVALID_XID, () -> chxa.begin(id));
        }
        expectError(ErrorCode.INVALID_REQUEST, () -> chxa.sink("cut?here"));
        expectError(ErrorCode.TXN_NOT_FOUND, () -> chxa.transaction("nobody", null).commit());
        expectError(ErrorCode.CLICKHOUSE_REJECTED, () -> chxa.query("SELECT * FROM nowhere"));
        Transaction one = chxa.begin("errors-1", "{\"sink\": \"errors\", \"epoch\": 3}");
        // The node refuses a long write long before its end.
        long[] written = {0};
        expectError(ErrorCode.TARGET_NOT_FOUND, () -> {
            RowStream stream = one.write("INSERT INTO nowhere.t FORMAT TSV");
            for (; written[0] < 2000; written[0]++) {
                write(stream, 0, 10_000);
            }
            return stream.finish();
        });
        expect(true, written[0] < 2000);
        ChxaException refused = expectError(ErrorCode.CLICKHOUSE_REJECTED, () -> {
            RowStream stream = rows(one, 0, 1000);
            stream.write("seven\tx\n".getBytes(StandardCharsets.UTF_8));
            write(stream, 1000, 500_000);
            return stream.finish();
        });
        expect(true, refused.getMessage().contains("seven"));
        expect(true, refused.isOutcomeKnown());
        // Another finish would write what comes after the refused row, which is nothing.
        RowStream torn = rows(ChxaClient.builder(urls).replayBytes(0).build().transaction(one.id(), one.ownerUrl()), 0, 1);
        torn.write("seven\tx\n".getBytes(StandardCharsets.UTF_8));
        for (int i = 0; i < 2; i++) {
            expect(true, expectError(ErrorCode.CLICKHOUSE_REJECTED, torn::finish).getMessage().contains("seven"));
        }
        expectError(ErrorCode.FENCED, () -> {
            chxa.recover("errors", 4, List.of(), List.of());
            return rows(one, 0, 10).finish();
        });
        Json sink = chxa.sink("errors");
        expect(4L, sink.number("epoch"));
        expect("errors-1", sink.objects("open").get(0).text("xid"));
        expectError(ErrorCode.WRONG_STATE, () -> {
            chxa.forgetSink("errors");
            return null;
        });
        expect("errors", chxa.sinks("err").get(0).text("sink"));
        one.rollback();
        chxa.forgetSink("errors");
        expect(0, chxa.sinks("err").size());
        expect("Aborted", expectError(ErrorCode.WRONG_STATE, one::commit).answer().text("state"));
        ChxaClient nobody = ChxaClient.builder("http://127.0.0.1:1,http://127.0.0.2:1").deadline(Duration.ofMillis(300)).build();
        expect(true, expectError(ErrorCode.UNREACHABLE, () -> nobody.begin("x")).isOutcomeKnown());
        Thread.currentThread().interrupt();
        expectError(ErrorCode.UNREACHABLE, () -> chxa.begin("interrupted"));
        expect(true, Thread.interrupted());
        // The first node is not there: another one begins at once.
        long started = System.nanoTime();
        ChxaClient.builder("http://127.0.0.1:1," + urls).writeMode(WriteMode.FIRST).build().begin("errors-2").rollback();
        expect(true, System.nanoTime() - started < 2_000_000_000L);
    }

    /** The address is ClickHouse's own: that is said at once. */
    static void clickhouse() throws Exception {
        String message = expectError(ErrorCode.BAD_ANSWER, () -> chxa.fence("job.0")).getMessage();
        expect(true, message.startsWith(urls + " answered HTTP 404") && message.endsWith("it must be chxad's, not ClickHouse's"));
        expectError(ErrorCode.CLICKHOUSE_REJECTED, () -> chxa.query("DESCRIBE TABLE nowhere"));
    }

    /** A proxy has a bad moment. */
    static void proxy() throws Exception {
        expect(7L, chxa.sink("job.0").number("epoch"));
    }

    /** Two instances read the same epoch. Only one of them may go on. */
    static void twins() throws Exception {
        expect(true, chxa.fence("job.0") != chxa.fence("job.0"));
    }

    /** Nobody can tell whether the rows are there. */
    static void gone() throws Exception {
        chxa = ChxaClient.builder(urls).replayBytes(0).deadline(Duration.ofMillis(300)).build();
        RowStream stream = rows(chxa.begin("gone-1"), 0, 1);
        expect(false, expectError(ErrorCode.LOST, stream::finish).isOutcomeKnown());
    }

    /** Whoever waits hears why. */
    static void retries() throws Exception {
        List<String> heard = new ArrayList<>();
        ChxaClient nobody = ChxaClient.builder("http://127.0.0.1:1").deadline(Duration.ofSeconds(3)).onRetry(heard::add).build();
        expectError(ErrorCode.UNREACHABLE, () -> nobody.begin("x"));
        expect(true, heard.get(0).matches("retrying for [1-3] s more: PUT http://127.0.0.1:1/v1/transactions/x: Connection refused"));
    }

    /** A newer instance fences the sink and rolls back what it finds. The older one must hear that, and not take over again. */
    static void takeover() throws Exception {
        Batch<Void> batch = new Batch<>(Insert.of("INSERT INTO " + table + " FORMAT RowBinary", Map.of()));
        batch.add(new RowBinary().int64(1).string("old"), null);
        try (BatchWriter old = new BatchWriter(chxa, "job.0", chxa.fence("job.0"))) {
            old.write(batch, "a");
            chxa.fence("job.0");
            for (Json open : chxa.sink("job.0").objects("open")) {
                chxa.transaction(open.text("xid"), open.text("owner_url")).rollback();
            }
            expectError(ErrorCode.FENCED, () -> {
                old.write(batch, "a");
                return null;
            });
        }
    }

    /** The node has no ClickHouse. Whoever asks for it there may try again. */
    static void away() throws Exception {
        ChxaClient impatient = chxa.withDeadline(Duration.ofMillis(300));
        for (Callable<?> call : List.<Callable<?>>of(() -> impatient.query("SELECT 1"), () -> impatient.begin("away"))) {
            try {
                call.call();
            } catch (ChxaException e) {
                expect(true, e.isRetryable());
                continue;
            }
            throw new AssertionError("no error");
        }
    }

    /** Every answer about a write, a prepare and a commit is lost once; the test lets the next one through. */
    static void lostAnswers() throws Exception {
        Transaction one = chxa.begin("lost-1");
        RowStream stream = rows(one, 0, 10_000);
        System.out.println("writing");
        System.in.read();
        write(stream, 10_000, 20_000);
        expect(20_000L, stream.finish().number("rows"));
        expect(1, stream.replays());
        System.out.println("preparing");
        System.in.read();
        expect("Prepared", one.prepare().text("state"));
        System.out.println("committing");
        System.in.read();
        expect("Committed", one.commit().text("state"));
    }

    /** Too long to be sent again, and the answer is lost: the record shows that the rows are there. */
    static void lostLongWrite() throws Exception {
        chxa = ChxaClient.builder(urls).replayBytes(1000).build();
        Transaction one = chxa.begin("long-1");
        RowStream stream = rows(one, 0, 10_000);
        System.out.println("writing");
        System.in.read();
        expect(10_000L, stream.finish().number("rows"));
        one.commit();
    }

    /** The second node is asked to end what the first one owns. */
    static void redirects() throws Exception {
        Transaction one = chxa.begin("redirects-1");
        rows(one, 0, 10).finish();
        Transaction two = chxa.begin("redirects-2");
        ChxaClient other = ChxaClient.connect(urls.split(",")[1]);
        expect("Prepared", other.transaction(one.id(), null).prepare().text("state"));
        expect("Committed", other.transaction(one.id(), null).commit().text("state"));
        Transaction misled = other.transaction(two.id(), urls.split(",")[1]);
        ChxaException wrong = expectError(ErrorCode.NOT_OWNER, () -> rows(misled, 0, 1).finish());
        expect(two.ownerUrl(), wrong.answer().text("owner_url"));
        misled.rollback();
        expect("Aborted", two.get().text("state"));
    }
}
