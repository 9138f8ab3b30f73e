// SPDX-License-Identifier: Apache-2.0

// Prints the value of a query. Arguments: the user, the query, and the addresses to send it to.
package main

import (
	"database/sql"
	"fmt"
	"log"
	"os"

	_ "github.com/ClickHouse/clickhouse-go/v2"
)

func main() {
	for _, url := range os.Args[3:] {
		var value string
		db, err := sql.Open("clickhouse", url+"?username="+os.Args[1])
		if err == nil {
			err = db.QueryRow(os.Args[2]).Scan(&value)
		}
		if err != nil {
			log.Fatal(url, ": ", err)
		}
		fmt.Println(value)
	}
}
