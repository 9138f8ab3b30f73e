// SPDX-License-Identifier: Apache-2.0
// @clickhouse/client with a short time-out, for tests/e2e/api/test_long_statements.py.
//
// Usage: node long_statement.mjs URL SECONDS STATEMENT. Prints "ok", or the error.
import { createClient, ClickHouseError } from '@clickhouse/client'

const [url, seconds, query] = process.argv.slice(2)
const client = createClient({
  url,
  request_timeout: 1000 * seconds,
  clickhouse_settings: { send_progress_in_http_headers: 1, http_headers_progress_interval_ms: '1000' },
})
try {
  await client.command({ query })
  console.log('ok')
} catch (error) {
  console.log(error instanceof ClickHouseError ? `code: ${error.code}` : error.message)
}
await client.close()
