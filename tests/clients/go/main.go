// SPDX-License-Identifier: Apache-2.0

// clickhouse-go, unchanged, against chxad: see tests/e2e/api/go_client.py for what is expected of it.
//
// Usage: client URL DATABASE. Prints one JSON object: what each step gave.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"strings"

	"github.com/ClickHouse/clickhouse-go/v2"
)

var ctx = context.Background()

func must(err error) {
	if err != nil {
		panic(err)
	}
}

func rest(method, path string) {
	request, err := http.NewRequest(method, os.Args[1]+"/v1/transactions/"+path, nil)
	must(err)
	answer, err := http.DefaultClient.Do(request)
	must(err)
	must(answer.Body.Close())
	if answer.StatusCode > 201 {
		panic(path + ": " + answer.Status)
	}
}

func connect(xid string, compression clickhouse.CompressionMethod) clickhouse.Conn {
	options := clickhouse.Options{Protocol: clickhouse.HTTP, HttpHeaders: map[string]string{"X-Chxa-Transaction": xid}}
	if xid == "" {
		options.HttpHeaders = nil
	}
	options.Addr = []string{strings.TrimPrefix(os.Args[1], "http://")}
	options.Auth.Database = os.Args[2]
	options.Compression = &clickhouse.Compression{Method: compression, Level: 3}
	conn, err := clickhouse.Open(&options)
	must(err)
	return conn
}

func insert(conn clickhouse.Conn, rows uint64) error {
	batch, err := conn.PrepareBatch(ctx, "INSERT INTO t")
	if err != nil {
		return err
	}
	for n := range rows {
		must(batch.Append(n, "batch"))
	}
	return batch.Send()
}

func count(conn clickhouse.Conn) (rows uint64) {
	must(conn.QueryRow(ctx, "SELECT count() FROM t").Scan(&rows))
	return rows
}

func main() {
	seen := map[string]any{}
	plain := connect("", clickhouse.CompressionNone)
	seen["ping"] = plain.Ping(ctx) == nil
	must(plain.Exec(ctx, "CREATE TABLE t (n UInt64, s String) ENGINE = MergeTree ORDER BY n"))

	rest("PUT", "go-1")
	for _, compression := range []clickhouse.CompressionMethod{
		clickhouse.CompressionNone, clickhouse.CompressionLZ4, clickhouse.CompressionZSTD, clickhouse.CompressionGZIP,
	} {
		must(insert(connect("go-1", compression), 2500))
	}
	inside := connect("go-1", clickhouse.CompressionNone)
	must(inside.Exec(ctx, "INSERT INTO t VALUES (?, ?)", 1, "exec"))
	seen["before_commit"] = count(plain)
	rest("POST", "go-1/commit")
	seen["after_commit"] = count(plain)

	rest("PUT", "go-2")
	must(insert(connect("go-2", clickhouse.CompressionLZ4), 1))
	rest("POST", "go-2/rollback")
	seen["after_rollback"] = count(plain)

	rest("PUT", "go-3")
	third := connect("go-3", clickhouse.CompressionNone)
	seen["bad_row"] = fmt.Sprint(third.Exec(ctx, "INSERT INTO t VALUES ('not a number', 'x')"))
	must(insert(third, 1))
	rest("POST", "go-3/commit")
	seen["after_bad"] = count(plain)
	seen["no_transaction"] = fmt.Sprint(insert(connect("nobody", clickhouse.CompressionNone), 1))

	must(insert(plain, 1))
	seen["outside"] = count(plain)
	must(json.NewEncoder(os.Stdout).Encode(seen))
}
