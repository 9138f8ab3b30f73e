// SPDX-License-Identifier: Apache-2.0
// Many small inserts with @clickhouse/client. tests/e2e/fixtures/small_inserts.py sends the orders.
import { createInterface } from 'node:readline'
import { createClient } from '@clickhouse/client'

const clients = new Map()

function connect(url, variant) {
  const key = `${url} ${variant}`
  if (!clients.has(key)) clients.set(key, createClient({ url, compression: { request: variant !== 'default' } }))
  return clients.get(key)
}

function body(variant, first, count) {
  const rows = Array.from({ length: count }, (_, n) => [first + n, `name ${n}`])
  if (variant === 'names') {
    return { format: 'JSONCompactEachRowWithNamesAndTypes', values: [['s', 'n'], ['String', 'UInt64'], ...rows.map(([n, s]) => [s, n])] }
  }
  return { format: 'JSONEachRow', values: rows.map(([n, s]) => ({ n, s })) }
}

for await (const line of createInterface({ input: process.stdin })) {
  const [url, table, xid, variant, writes, rows] = line.split(' ')
  const clickhouse_settings = xid === '-' ? {} : { chxa_txn: xid }
  for (let write = 0; write < Number(writes); write++) {
    await connect(url, variant).insert({ table, clickhouse_settings, ...body(variant, write * rows, Number(rows)) })
  }
  console.log('done')
}
for (const client of clients.values()) await client.close()
