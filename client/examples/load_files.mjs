// SPDX-License-Identifier: Apache-2.0
// Loads a folder's files into ClickHouse. Kill it at any moment and start it again: every row is in the table once.
//
//     npm install @clickhouse/client
//     export CHXA=http://127.0.0.1:8124 CHXA_USER=loader CHXA_PASSWORD=…    # a user of ClickHouse
//     until node load_files.mjs flights-loader db.flights CSVWithNames incoming; do sleep 1; done
//
// The first word names this loader; no other may have that name. Each file is one transaction. Move files into the folder
// when they are whole; names that begin with a dot are left alone. Files are loaded in the order of their names, part-9
// before part-10. A file may arrive late: the loader remembers the last few hundred names, and reports a file that is
// older than these.
import { createReadStream, readdirSync, statSync } from 'node:fs'
import { createClient } from '@clickhouse/client'

const node = process.env.CHXA ?? 'http://127.0.0.1:8124'
const { CHXA_USER: username = 'default', CHXA_PASSWORD: password = '' } = process.env
const [sink, table, format, folder] = process.argv.slice(2)

async function call(method, path, body, expected = 200, more = {}) {
  const headers = { Authorization: `Basic ${btoa(`${username}:${password}`)}`, ...more }
  const answer = await fetch(`${node}/v1/${path}`, { method, headers, body: JSON.stringify(body) })
  if (answer.status !== expected) throw new Error(await answer.text()) // the next start continues after the last commit
  return answer.json()
}

const RECENT_BYTES_MAX = 8000 // the node's meta_bytes_max is 16384
const order = (name) => `${name.replace(/[0-9]+/g, (digits) => digits.padStart(20, '0'))}/${name}`
const sorted = (names) => [...names].sort((a, b) => (order(a) < order(b) ? -1 : 1))
const size = (value) => Buffer.byteLength(JSON.stringify(value))

// The offsets: `recent` has the last names that were loaded. Of all other names, those up to `floor` count as loaded,
// unless they are greater than `file`, the greatest loaded name as plain text.
const isBelowFloor = ({ file, floor }, name) => name <= file && order(name) <= order(floor)

// Forgets the first names if there are too many, but none behind these: the floor must not pass a waiting file.
function withLoaded({ file, floor, recent }, names) {
  recent = sorted([...recent, ...names])
  const last = order(sorted(names).at(-1) ?? '')
  for (let bytes = size(recent); bytes > RECENT_BYTES_MAX && order(recent[0]) <= last; ) {
    bytes -= size(recent[0]) + 1
    floor = sorted([floor, recent.shift()])[1]
  }
  return { file: [file, ...names].sort().at(-1), floor, recent }
}

// From the sink's transactions, if the node still has the records of all.
async function loadedNames(begun) {
  const records = []
  for (let page; page?.next !== null; ) {
    page = await call('GET', `transactions?${new URLSearchParams({ sink, ...(page && { page: page.next }) })}`)
    records.push(...page.transactions.filter((record) => record.sink_number <= begun))
  }
  return records.length === begun ? records.filter(({ state }) => state === 'Committed').map(({ meta }) => meta.file) : null
}

// The larger epoch stops an older process of this loader, wherever it still runs, and rolls back what it left open.
const epoch = (await call('GET', `sinks/${sink}`)).epoch + 1
const recovered = await call('POST', `sinks/${sink}/recover`, { epoch })
if (!recovered.complete) throw new Error(`an older transaction has not ended yet: ${JSON.stringify(recovered.transactions)}`)
const { checkpoint } = recovered

const stat = (name) => statSync(`${folder}/${name}`, { throwIfNoEntry: false })
const files = sorted(readdirSync(folder).filter((name) => !name.startsWith('.') && stat(name)?.isFile()))
let offsets = { file: '', floor: '', recent: [], ...checkpoint?.meta }
let guessed = new Set()
if (checkpoint && !checkpoint.meta.recent) {
  // offsets of version 0.1 have only `file`
  const loaded = await loadedNames(checkpoint.sink_number)
  if (!loaded) guessed = new Set(files.filter((name) => name <= offsets.file))
  offsets = withLoaded({ ...offsets, floor: offsets.file }, loaded ?? [...guessed])
}

let number = 0
for (const name of files) {
  if (guessed.has(name) || isBelowFloor(offsets, name)) {
    if (stat(name)?.ctimeMs > checkpoint?.committed_ms)
      console.error(`skipped ${name}: it may have been loaded before; if not, give it a later name`)
    continue
  }
  if (offsets.recent.includes(name)) continue
  offsets = withLoaded(offsets, [name])
  const xid = `${sink}:${epoch}:${number++}` // new at each try: an id that was rolled back cannot be used again
  await call('PUT', `transactions/${xid}`, { sink, epoch, meta: offsets }, 201)
  const client = createClient({ url: node, username, password, http_headers: { 'X-Chxa-Transaction': xid } })
  await client.insert({ table, format, values: createReadStream(`${folder}/${name}`) })
  await client.close()
  // Publishes the rows and the file's name in one step. With the header, a node that has lost the write refuses.
  await call('POST', `transactions/${xid}/commit`, undefined, 200, { 'X-Chxa-Writes': '1' })
  console.log('loaded', name)
}
