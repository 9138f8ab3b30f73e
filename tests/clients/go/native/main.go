// SPDX-License-Identifier: Apache-2.0

// clickhouse-go, unchanged, over the native protocol: see tests/e2e/native/go_native.py.
//
// Reads a job as JSON from its input, and prints the result as JSON.
package main

import (
	"context"
	"database/sql"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"reflect"
	"time"

	"github.com/ClickHouse/clickhouse-go/v2"
)

type job struct {
	Do            string // try, copy, batch or script
	Address       string
	Database      string
	Settings      clickhouse.Settings
	Compression   string
	Table         string
	Columns       []string // of the table "source"
	InTransaction bool
}

var ctx = context.Background()

var methods = map[string]clickhouse.CompressionMethod{
	"none": clickhouse.CompressionNone, "lz4": clickhouse.CompressionLZ4, "zstd": clickhouse.CompressionZSTD,
}

func must(err error) {
	if err != nil {
		panic(err)
	}
}

func (j job) options() *clickhouse.Options {
	return &clickhouse.Options{
		Addr:        []string{j.Address},
		Auth:        clickhouse.Auth{Database: j.Database},
		Settings:    j.Settings,
		Compression: &clickhouse.Compression{Method: methods[j.Compression]},
		DialTimeout: 5 * time.Minute,
	}
}

// A transaction needs one connection.
func (j job) open() clickhouse.Conn {
	options := j.options()
	options.MaxOpenConns, options.MaxIdleConns = 1, 1
	conn, err := clickhouse.Open(options)
	must(err)
	return conn
}

// Returns the rows as Go's values.
func read(conn clickhouse.Conn, columns string) (all [][]any) {
	rows, err := conn.Query(ctx, "SELECT "+columns+" FROM source ORDER BY k")
	must(err)
	for rows.Next() {
		var row []any
		for _, column := range rows.ColumnTypes() {
			row = append(row, reflect.New(column.ScanType()).Interface())
		}
		must(rows.Scan(row...))
		for place, pointer := range row {
			row[place] = reflect.ValueOf(pointer).Elem().Interface()
			if address, is := row[place].(net.IP); is { // LowCardinality takes no slice
				row[place] = address.String()
			}
		}
		all = append(all, row)
	}
	must(rows.Err())
	return all
}

// Sends two blocks.
func (j job) copy(columns ...string) {
	conn, list := j.open(), "k"
	defer conn.Close()
	for _, column := range columns {
		list += ", " + column
	}
	if j.InTransaction {
		must(conn.Exec(ctx, "BEGIN TRANSACTION"))
	}
	rows := read(conn, list)
	batch, err := conn.PrepareBatch(ctx, "INSERT INTO "+j.Table+" ("+list+")")
	must(err)
	for place, row := range rows {
		must(batch.Append(row...))
		if place == 1 {
			must(batch.Flush())
		}
	}
	must(batch.Send())
	if j.InTransaction {
		must(conn.Exec(ctx, "COMMIT"))
	}
}

// Returns why the client cannot copy a column, for each such column.
func (j job) try() map[string]string {
	problems := map[string]string{}
	for _, column := range j.Columns {
		func() {
			defer func() {
				if problem := recover(); problem != nil {
					problems[column] = fmt.Sprint(problem)
				}
			}()
			j.copy(column)
		}()
	}
	return problems
}

// Sends the keys from 0 on, in INSERTs of these sizes and blocks of 100.
func (j job) batch(sizes ...int) {
	conn, key := j.open(), uint32(0)
	defer conn.Close()
	must(conn.Exec(ctx, "BEGIN TRANSACTION SETTINGS chxa_batch = 1"))
	for _, size := range sizes {
		batch, err := conn.PrepareBatch(ctx, "INSERT INTO t")
		must(err)
		for n := 0; n < size; n++ {
			must(batch.Append(key))
			if key++; key%100 == 0 {
				must(batch.Flush())
			}
		}
		must(batch.Send())
	}
	must(conn.Exec(ctx, "COMMIT"))
}

// The driver's own transaction is only its way to send a batch.
func sendBatch(conn *sql.Conn, keys ...uint32) error {
	batch, err := conn.BeginTx(ctx, nil)
	must(err)
	insert, err := batch.Prepare("INSERT INTO t")
	if err != nil {
		must(batch.Rollback())
		return err
	}
	for _, key := range keys {
		_, err = insert.Exec(key)
		must(err)
	}
	return batch.Commit()
}

// With database/sql. Returns what each step gave.
func (j job) script() map[string]any {
	db, seen := clickhouse.OpenDB(j.options()), map[string]any{}
	transaction := func(end string, keys ...uint32) error {
		conn, err := db.Conn(ctx)
		must(err)
		defer conn.Close()
		for _, statement := range []string{"BEGIN TRANSACTION", fmt.Sprintf("INSERT INTO t VALUES (%d)", keys[0])} {
			_, err = conn.ExecContext(ctx, statement)
			must(err)
		}
		if err = sendBatch(conn, keys[1:]...); err != nil {
			_, late := conn.ExecContext(ctx, end)
			seen["commit_after_error"] = late == nil
			return err
		}
		_, err = conn.ExecContext(ctx, end)
		return err
	}
	must(transaction("COMMIT", 1, 2, 3))
	must(transaction("ROLLBACK", 4, 5))
	seen["bad_row"] = fmt.Sprint(transaction("COMMIT", 6, 7, 13))
	_, err := db.Exec("INSERT INTO t VALUES (8)")
	seen["outside"] = fmt.Sprint(err)
	return seen
}

func main() {
	var j job
	var result any
	must(json.NewDecoder(os.Stdin).Decode(&j))
	switch j.Do {
	case "try":
		result = j.try()
	case "copy":
		j.copy(j.Columns...)
	case "batch":
		j.batch(1, 150, 1000, 2)
	default:
		result = j.script()
	}
	must(json.NewEncoder(os.Stdout).Encode(result))
}
