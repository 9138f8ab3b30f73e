# SPDX-License-Identifier: Apache-2.0
#
# The /v1 interface of chxad. The prose is in PROTOCOL.md. tests/lint/openapi validates this file and holds it to
# server/api/routes.def (paths and methods) and states.def.
openapi: 3.0.3
info:
  title: chxa
  version: "1"
  description: >-
    Transactions with two-phase commit for stock ClickHouse. Except for a write without `write_id`, you may repeat
    every change: it gives the same outcome, and says so with `"replay": true`. If a response is lost, nothing is known
    about the outcome: send the request again, or ask with GET.
  license:
    name: Apache-2.0
    url: https://www.apache.org/licenses/LICENSE-2.0
servers:
  - url: http://127.0.0.1:8124
    description: one chxad; the address is its `listen` or `advertise` setting
security:
  - clickhouse: []
tags:
  - name: transactions
  - name: sinks
  - name: branches
  - name: cluster
  - name: health

paths:
  /v1/transactions:
    get:
      tags: [transactions]
      operationId: listTransactions
      summary: List your transactions (watchers get all), without their writes; served by any node
      parameters:
        - {$ref: "#/components/parameters/Prefix"}
        - name: state
          in: query
          description: Only these states; several are separated by commas.
          style: form
          explode: false
          schema:
            type: array
            items: {$ref: "#/components/schemas/State"}
        - name: owner
          in: query
          description: Only transactions of this node.
          schema: {$ref: "#/components/schemas/Id"}
        - name: sink
          in: query
          description: "Only transactions of this sink. `job.*` means all sinks whose names begin with `job.`"
          schema: {type: string, pattern: "^[A-Za-z0-9._:-]{0,280}[*]?$"}
        - name: table
          in: query
          description: >-
            Only transactions with a write into this table (`table` or `database.table`). The node asks the owners of unfinished
            ones. A transaction that it cannot rule out is listed too, with `tables_unknown`.
          schema: {type: string, minLength: 1}
        - name: in_doubt
          in: query
          description: "1: only Prepared, Committing and Aborting."
          schema: {type: integer, enum: [0, 1], default: 0}
        - name: blocked
          in: query
          description: "1: only transactions whose commit is blocked. They need an operator."
          schema: {type: integer, enum: [0, 1], default: 0}
        - name: branches
          in: query
          description: "1: also the branches of transactions over several shards, and chxad's own records `part:HASH`. A `prefix` of `part:` lists those too."
          schema: {type: integer, enum: [0, 1], default: 0}
        - name: older_than_ms
          in: query
          description: Only transactions that began at least this long ago.
          schema: {type: integer, format: int64, minimum: 0}
        - name: unfinished
          in: query
          description: "1: only those that are not finished."
          schema: {type: integer, enum: [0, 1], default: 0}
        - {$ref: "#/components/parameters/Page"}
        - name: limit
          in: query
          description: Transactions in one response.
          schema: {type: integer, minimum: 1, maximum: 1000, default: 100}
      responses:
        "200":
          description: A page. It can have fewer than `limit` transactions, even none, and still a next page.
          content: {application/json: {schema: {$ref: "#/components/schemas/TransactionList"}}}
        default: {$ref: "#/components/responses/Failed"}

  /v1/transactions/{xid}:
    parameters:
      - {$ref: "#/components/parameters/Xid"}
    put:
      tags: [transactions]
      operationId: beginTransaction
      summary: Begin; the node that serves this becomes the owner
      description: >-
        A repeated begin resets the idle time, and returns the existing record whatever its body says. But it gets
        WRONG_STATE if it asks for a larger `quorum`, and FENCED or WRONG_STATE if another epoch or sink has begun this
        id. When a node restarts, the idle time starts from zero, and the transaction's age is taken from the wall
        clock.
      parameters:
        - name: X-Chxa-Retention
          in: header
          description: With a sink. Its checkpoint shows this transaction's outcome, so the record is kept for `sink_retention_ms` only.
          schema: {type: string, enum: [checkpoint]}
        - name: X-Chxa-Fail-Over
          in: header
          description: >-
            The client knows other nodes. The owner then rolls back if it cannot write to a table and another node can. With
            `next`, a node that has recently done so returns `NOT_READY`.
          schema: {type: string, enum: [next, last]}
      requestBody:
        required: false
        content: {application/json: {schema: {$ref: "#/components/schemas/Begin"}}}
      responses:
        "200":
          description: It was begun before, and is still Initialized; `replay` is true.
          content: {application/json: {schema: {$ref: "#/components/schemas/Outcome"}}}
        "201":
          description: It is Initialized now.
          content: {application/json: {schema: {$ref: "#/components/schemas/Outcome"}}}
        default: {$ref: "#/components/responses/Failed"}
    get:
      tags: [transactions]
      operationId: getTransaction
      summary: The record with its writes and parts; served by any node (until the prepare, the owner alone lists them)
      parameters:
        - {$ref: "#/components/parameters/OfSink"}
      responses:
        "200":
          description: The record.
          content: {application/json: {schema: {$ref: "#/components/schemas/Transaction"}}}
        default: {$ref: "#/components/responses/Failed"}
    delete:
      tags: [transactions]
      operationId: forgetTransaction
      summary: Forget a finished transaction before its retention ends
      description: >-
        If a repeat gets TXN_NOT_FOUND, the first request has succeeded. Files in lost/ stay. After a rollback, this
        waits up to 2 seconds for the other nodes, and gets WRONG_STATE if one has not finished. Without this request,
        the record goes after `retention_ms`, not counting time in which no node runs.
      parameters:
        - {$ref: "#/components/parameters/OfSink"}
        - name: created_ms
          in: query
          description: Forget only the record with this `created_ms`. For a later one of the same id, the error is TXN_NOT_FOUND.
          schema: {type: integer, minimum: 1}
      responses:
        "200":
          description: The record that was removed. The id is unknown from now on.
          content: {application/json: {schema: {$ref: "#/components/schemas/Outcome"}}}
        default: {$ref: "#/components/responses/Failed"}

  /v1/transactions/{xid}/writes:
    parameters:
      - {$ref: "#/components/parameters/Xid"}
    post:
      tags: [transactions]
      operationId: write
      summary: Stage the rows of one INSERT, all of them or none; served by the owner only
      description: >-
        The node streams the body to ClickHouse. It records the rows and responds only when the body has arrived whole
        and ClickHouse has accepted all of it. In a transaction with `batch`, the node joins small bodies into one
        INSERT, and responds to each with `batched` as soon as it has arrived. A repeated write with the same `write_id`
        gets its first response again, even after prepare and commit.
        A batched write is recognized only until the prepare. After a failed write, its id is free again. A write waits
        up to `clickhouse_timeout_ms` for a connection and for its share of `body_memory_bytes_max`, and then gets
        CLICKHOUSE_UNAVAILABLE. If the INSERT exceeds its own `max_memory_usage` or `max_execution_time`, the error is
        CLICKHOUSE_REJECTED.
      parameters:
        - name: query
          in: query
          required: true
          description: >-
            `INSERT INTO [database.]table [(columns)] FORMAT name`, `… VALUES …` or `… SELECT …`. Text after the head of the
            statement is data, and comes before the body, as in ClickHouse. Its SETTINGS, and the headers X-Chxa-…, may give
            options such as chxa_overwrite: see "Options" in PROTOCOL.md.
            The URL wins over a header, but conflicting values for the transaction or for an overwrite are refused. The
            statement may also be `DELETE FROM table WHERE …`, or `TRUNCATE TABLE table`, which is `overwrite=all`
            without rows.
          schema: {type: string, minLength: 1}
        - name: write_id
          in: query
          description: >-
            Makes a retry harmless. Must be unique within the transaction. Without it, each request is a new write.
          schema: {$ref: "#/components/schemas/Id"}
        - name: database
          in: query
          description: Database of a table that the statement names without one.
          schema: {type: string}
        - {name: role, in: query, description: Only these roles count., schema: {type: array, items: {type: string}}}
        - {name: session_id, in: query, description: The write gets what this session of ClickHouse holds., schema: {type: string}}
        - name: views
          in: query
          description: >-
            `apply`: the table's materialized views get the rows in the same transaction. `skip`: they never see them.
            `overwrite`, only with the parameter of that name: as `apply`, and their tables lose the same partitions.
            With that parameter, a table that has views has no default.
          schema: {type: string, enum: [apply, skip, overwrite], default: apply}
        - name: committed_reads
          in: query
          description: >-
            1: where a view or a default cannot see the rows that the transaction has staged, as through a dictionary,
            it reads the committed ones. Otherwise such a write is refused.
          schema: {type: integer, enum: [0, 1], default: 0}
        - name: overwrite
          in: query
          description: >-
            The commit replaces partitions of the table by all the transaction's rows for it. `all`: every partition.
            `written`: those that the transaction has rows for. Or partition ids, with commas between them: rows for
            others are OUTSIDE_OVERWRITE. The write may have no rows. The caller needs ALTER DELETE.
          schema: {type: string, minLength: 1, example: "20261225,20261226"}
        - name: delete
          in: query
          description: >-
            A condition, as behind WHERE. The commit deletes the table's rows that match it, and then adds the
            transaction's own. To only delete, send the query `DELETE FROM table WHERE …`. The caller needs ALTER DELETE.
          schema: {type: string, minLength: 1, example: "day = '2026-12-25'"}
        - name: allow_empty
          in: query
          description: >-
            For a write that removes rows. 0: the prepare fails with EMPTY_RELOAD if none take their place. That is the
            default with `overwrite` or `delete`. 1: the table may lose rows, and get none.
          schema: {type: integer, enum: [0, 1]}
        - {$ref: "#/components/parameters/OfSink"}
        - name: epoch
          in: query
          description: >-
            The writer's epoch. If its sink has a newer one, the response is FENCED, even if the transaction was rolled back
            in the meantime. If the transaction was begun by another epoch or sink, it is WRONG_STATE.
          schema: {type: integer, format: int64, minimum: 0}
        - name: share_hop
          in: query
          description: >-
            Between nodes: the write is a share, the rows of a Distributed table for one shard. They have passed so many
            Distributed tables.
          schema: {type: integer, minimum: 1, maximum: 5}
        - name: share_copies
          in: query
          description: How many replicas of the shard a direct INSERT may send the rows to.
          schema: {type: integer, minimum: 1}
        - name: share_types
          in: query
          description: A fingerprint of a share's column types, for servers that would not notice other types.
          schema: {type: integer}
        - name: share_view
          in: query
          description: The materialized view that made a share's rows.
          schema: {type: string}
        - name: share_user
          in: query
          description: The cluster's own user, as whom a direct INSERT runs on this shard.
          schema: {type: string}
        - name: share_secret
          in: query
          description: A direct INSERT would reach this shard through a cluster with a secret.
          schema: {type: integer, enum: [1]}
        - name: share_definers
          in: query
          description: The definers of the views that made a share's rows. Each name ends with a line break.
          schema: {type: string}
        - name: share_writer
          in: query
          description: >-
            Who has sent a share's rows, as a JSON object: the `user`, the `roles` that they chose, and `has_left` if a direct
            INSERT would come over a connection.
          schema: {type: string}
        - name: share_condition
          in: query
          description: A share's body begins with so many bytes of a DELETE's frozen condition. Only chxad's account may send it.
          schema: {type: integer, minimum: 1}
        - name: share_zone
          in: query
          description: The time zone of the server that has frozen that condition.
          schema: {type: string}
        - name: share_statement
          in: query
          description: The share's `overwrite` stands for a `DROP PARTITION` or a `TRUNCATE`.
          schema: {type: string, enum: [drop, truncate]}
        - name: share_batched
          in: query
          description: The share comes from a batch, so `parts_per_partition_max` does not refuse it.
          schema: {type: integer, enum: [1]}
        - name: share_merges
          in: query
          description: The share's root has `batch`, so the prepare merges a partition that passes `parts_per_partition_max`.
          schema: {type: integer, enum: [1]}
        - name: settings
          in: query
          description: >-
            Every other parameter is a ClickHouse setting for this INSERT, such as `date_time_input_format=best_effort`.
            Settings that would break the transaction are overridden.
          style: form
          explode: true
          schema:
            type: object
            additionalProperties: {type: string}
        - name: Content-Encoding
          in: header
          description: >-
            Compression of the body. The node decompresses it, and refuses a body that ends too early. For ClickHouse's own
            block format use the parameter `decompress=1` instead.
            The node cannot notice that a body was cut exactly between two frames or gzip members. `body_bytes_max`
            counts the compressed bytes, and `body_bytes` the decompressed ones. zstd needs up to 128 MiB of
            `body_memory_bytes_max`.
          schema: {type: string, enum: [identity, none, auto, gzip, x-gzip, gz, deflate, zstd, zst, lz4, br, brotli]}
      requestBody:
        required: false
        description: The rows in the statement's format. Content-Length or chunked; without either 411.
        content: {application/octet-stream: {schema: {type: string, format: binary}}}
      responses:
        "200":
          description: The write is recorded, or batched.
          content:
            application/json:
              schema:
                oneOf:
                  - {$ref: "#/components/schemas/WriteOutcome"}
                  - {$ref: "#/components/schemas/BatchedOutcome"}
                  - {$ref: "#/components/schemas/ShareOutcome"}
        default: {$ref: "#/components/responses/Failed"}

  /v1/transactions/{xid}/prepare:
    parameters:
      - {$ref: "#/components/parameters/Xid"}
      - {$ref: "#/components/parameters/WaitMs"}
      - {$ref: "#/components/parameters/OfSink"}
    post:
      tags: [transactions]
      operationId: prepare
      summary: Promise that a commit will succeed; after this response the rows survive a crash and a power cut
      parameters:
        - {$ref: "#/components/parameters/Writes"}
      requestBody:
        required: false
        content: {application/json: {schema: {$ref: "#/components/schemas/Prepare"}}}
      responses:
        "200": {$ref: "#/components/responses/Finished"}
        "202": {$ref: "#/components/responses/Pending"}
        "307": {$ref: "#/components/responses/ToOwner"}
        default: {$ref: "#/components/responses/Failed"}

  /v1/transactions/{xid}/audit:
    parameters:
      - {$ref: "#/components/parameters/Xid"}
      - {$ref: "#/components/parameters/OfSink"}
    post:
      tags: [transactions]
      operationId: audit
      summary: Show the rows of a prepared transaction as tables in the caller's database; served by the owner
      responses:
        "200":
          description: The tables are on the owner's ClickHouse, until the transaction ends or the owner restarts.
          content:
            application/json:
              schema:
                type: object
                required: [tables, left_out]
                properties:
                  tables:
                    type: array
                    items:
                      type: object
                      required: [database, table, audit_database, audit_table]
                      properties:
                        database: {type: string}
                        table: {type: string}
                        audit_database: {type: string}
                        audit_table: {type: string}
                  left_out:
                    type: array
                    description: The tables that the caller may not audit.
                    items:
                      type: object
                      required: [database, table, reason]
                      properties:
                        database: {type: string}
                        table: {type: string}
                        reason: {type: string, description: For people.}
        "307": {$ref: "#/components/responses/ToOwner"}
        default: {$ref: "#/components/responses/Failed"}

  /v1/transactions/{xid}/commit:
    parameters:
      - {$ref: "#/components/parameters/Xid"}
      - {$ref: "#/components/parameters/WaitMs"}
      - {$ref: "#/components/parameters/OfSink"}
      - {$ref: "#/components/parameters/Reason"}
    post:
      tags: [transactions]
      operationId: commit
      summary: Publish the rows; from Initialized in one phase, from Prepared in the second
      parameters:
        - {$ref: "#/components/parameters/Writes"}
        - name: quorum
          in: query
          description: As in Begin. The larger of the two applies. The response is 202 until that many replicas have the rows.
          schema: {type: integer, minimum: 0, maximum: 1000}
      requestBody:
        required: false
        content: {application/json: {schema: {$ref: "#/components/schemas/Commit"}}}
      responses:
        "200": {$ref: "#/components/responses/Finished"}
        "202": {$ref: "#/components/responses/Pending"}
        "307": {$ref: "#/components/responses/ToOwner"}
        default: {$ref: "#/components/responses/Failed"}

  /v1/transactions/{xid}/rollback:
    parameters:
      - {$ref: "#/components/parameters/Xid"}
      - {$ref: "#/components/parameters/WaitMs"}
      - {$ref: "#/components/parameters/OfSink"}
      - {$ref: "#/components/parameters/Reason"}
    post:
      tags: [transactions]
      operationId: rollback
      summary: Remove what was staged
      requestBody:
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              properties:
                reason: {type: string, minLength: 1, maxLength: 1024}
                checked:
                  type: boolean
                  description: >-
                    A person has looked in its tables. Ends a transaction that may have been committed before the store was
                    restored, as `hazard`. Without it, such a rollback gets `WRONG_STATE`.
      responses:
        "200": {$ref: "#/components/responses/Finished"}
        "202": {$ref: "#/components/responses/Pending"}
        "307": {$ref: "#/components/responses/ToOwner"}
        default: {$ref: "#/components/responses/Failed"}

  /v1/transactions/{xid}/move:
    parameters:
      - {$ref: "#/components/parameters/Xid"}
    post:
      tags: [transactions]
      operationId: move
      summary: Become the owner of a transaction that its owner has left without a write
      description: >-
        This works if no write has begun to stage rows, and the owner has lost its lock or has rolled back because of
        X-Chxa-Fail-Over. It is the only way out of Aborted. The transaction keeps its options and its `sink_number`, is
        fenced like a begin, and its time-outs start again.
      parameters:
        - name: give_up
          in: query
          description: >-
            If the owner holds no lock, roll back a transaction with unprepared writes, also without copies. Send it
            after a write, prepare or one-phase commit got NOT_READY because of ClickHouse.
          schema: {type: integer, enum: [0, 1]}
      responses:
        "200":
          description: This node is the owner already.
          content: {application/json: {schema: {$ref: "#/components/schemas/Outcome"}}}
        "201":
          description: It has begun again at this node.
          content: {application/json: {schema: {$ref: "#/components/schemas/Outcome"}}}
        default: {$ref: "#/components/responses/Failed"}

  /v1/transactions/{xid}/check-rows:
    parameters:
      - {$ref: "#/components/parameters/Xid"}
    post:
      tags: [transactions]
      operationId: checkRows
      summary: Whether the rows of a committed load have been deleted since; it changes nothing
      description: >-
        The result is always `kept` for a DELETE, a stream's sink, a commit by an old release, and a table
        whose TTL may have removed some rows. While a running DELETE may take them, the response is BUSY. With `same_bytes`, a `DEFAULT
        now()` does not prevent the comparison.
      requestBody:
        required: false
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              properties:
                repeats: {type: string, description: The committed load. The path then names an open transaction with the same writes.}
                same_bytes: {type: boolean, description: "With repeats: the client has checked that the writes have the same bytes. Ignored unless the caller may read the tables."}
      responses:
        "200":
          description: PROTOCOL.md explains the responses, under "Deleted rows".
          content:
            application/json:
              schema:
                type: object
                required: [rows]
                properties:
                  rows: {type: string, enum: [kept, gone, unsure, unstaged]}
        "307": {$ref: "#/components/responses/ToOwner"}
        default: {$ref: "#/components/responses/Failed"}

  /v1/transactions/{xid}/check-reload:
    parameters:
      - {$ref: "#/components/parameters/Xid"}
    post:
      tags: [transactions]
      operationId: checkReload
      summary: Fails with EMPTY_RELOAD if the commit of an open transaction would only remove rows somewhere
      description: >-
        The prepare makes the same check, without the flags. Send it after the last write. It fails if a partition that
        an overwrite names has rows and gets none, or if an overwrite of `all` would empty its table. A DELETE that matches
        no row always passes, as does a table with `allow_empty`. It may also fail with TARGET_HAS_VIEWS, as the prepare would.
        While batched writes are not staged yet, the response may be BUSY.
      requestBody:
        required: false
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              properties:
                inserts: {type: boolean, description: "The client meant to insert. So it also fails if the transaction has a DELETE, and no row."}
                every_partition: {type: boolean, description: An overwrite of `all` counts as naming each partition.}
                every_table: {type: boolean, description: It also fails if any table has a DELETE and gets no row.}
      responses:
        "200":
          description: It would not.
          content: {application/json: {schema: {type: object}}}
        "307": {$ref: "#/components/responses/ToOwner"}
        default: {$ref: "#/components/responses/Failed"}

  /v1/transactions/{xid}/resolve:
    parameters:
      - {$ref: "#/components/parameters/Xid"}
      - {$ref: "#/components/parameters/WaitMs"}
      - {$ref: "#/components/parameters/OfSink"}
      - {$ref: "#/components/parameters/Reason"}
    post:
      tags: [transactions]
      operationId: resolve
      summary: An operator's way out of a blocked commit; served by the owner
      description: >-
        Waits for the end like a commit. `retry`: try the commit again now. `discard`: discard the parts that cannot be
        attached, and commit the others; only if the transaction is blocked. `heuristic` then says that rows are
        missing. `convert`: the table was altered; rewrite the staged rows to its present structure. Parts that were
        discarded stay on the owner's disk, in lost/. With `dry_run`, `convert` publishes nothing: 200 means that the
        rows can be converted, and the transaction is as before.
        A conversion that is not possible gets BLOCKED with the reason, and changes nothing. `waive_quorum`: stop
        waiting for replicas. These actions continue after a crash of the node. `replace_later`: commit a
        transaction that has the cause `overtaken`.
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: "#/components/schemas/Resolve"}}}
      responses:
        "200": {$ref: "#/components/responses/Finished"}
        "202": {$ref: "#/components/responses/Pending"}
        "307": {$ref: "#/components/responses/ToOwner"}
        default: {$ref: "#/components/responses/Failed"}

  /v1/transactions/{xid}/abandon:
    parameters:
      - {$ref: "#/components/parameters/Xid"}
      - {$ref: "#/components/parameters/OfSink"}
      - {$ref: "#/components/parameters/Reason"}
    post:
      tags: [transactions]
      operationId: abandon
      summary: An operator ends an open transaction whose owner is permanently gone; at any other node
      description: >-
        The response is OWNER_ALIVE as long as the owner holds its lock, and at the owner itself. A transaction without a
        decided commit becomes Aborted. A decided commit becomes Committed with `heuristic: hazard`, because other nodes
        cannot know which of its rows the owner published. If the owner comes back, it publishes nothing more and moves
        the prepared rows it still has to lost/.
      requestBody:
        required: false
        description: The reason is required, here or as the parameter.
        content: {application/json: {schema: {$ref: "#/components/schemas/Reason"}}}
      responses:
        "200":
          description: It has ended, and its owner is fenced. `replay` is true if it was abandoned before.
          content: {application/json: {schema: {$ref: "#/components/schemas/Outcome"}}}
        default: {$ref: "#/components/responses/Failed"}

  /v1/branches/{xid}:
    parameters:
      - {$ref: "#/components/parameters/Xid"}
    put:
      tags: [branches]
      operationId: beginBranch
      summary: A node begins the branch `branch.<token>.<this node>` of a transaction; operators only
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              required: [parent, parent_owner]
              properties:
                parent: {$ref: "#/components/schemas/Id"}
                parent_owner: {type: string, description: The node that owns the root.}
                user: {type: string, description: "The root's user, if it has one."}
                timeout_ms: {$ref: "#/components/schemas/Count"}
                quorum: {type: integer, minimum: 0, maximum: 1000}
                checkpointed: {type: boolean, description: "The root's record expires early, and so does this one."}
                compact: {type: boolean, description: "As in the root. Sent only if true."}
                copies: {type: integer, minimum: 1, maximum: 2, description: "As in the root. Sent only if it has any."}
                copies_min: {type: integer, minimum: 1, maximum: 2}
                copy_of:
                  allOf: [{$ref: "#/components/schemas/Id"}]
                  description: It is a copy of this root or branch, and its own id is `copy.<token>.<anything>`.
      responses:
        "200":
          description: It was begun before.
          content: {application/json: {schema: {$ref: "#/components/schemas/Outcome"}}}
        "201":
          description: It is begun.
          content: {application/json: {schema: {$ref: "#/components/schemas/Outcome"}}}
        default: {$ref: "#/components/responses/Failed"}

  /v1/branches/{xid}/parts:
    parameters:
      - {$ref: "#/components/parameters/Xid"}
    put:
      tags: [branches]
      operationId: sendParts
      summary: A node sends the staged parts of one table into a copy at another replica; operators only
      description: >-
        The parts become one write. No view runs. TARGET_UNSUPPORTED: the table here is not another replica of the
        sender's. MEMBER_UNAVAILABLE: it lacks an ALTER so far. SCHEMA_CHANGED: the parts do not fit it. PARTS_LOST: a
        part differs from its checksums. A request that fails leaves nothing.
        A part goes to the disk with the same place in the storage policy as at the sender, or else to the first.
      parameters:
        - name: write_id
          in: query
          required: true
          description: "`share.<token>.<name>`. It can succeed only once."
          schema: {type: string}
      requestBody:
        required: true
        description: A stream of parts, in format 1. server/staging/stream/part_stream.h describes it.
        content: {application/octet-stream: {schema: {type: string, format: binary}}}
      responses:
        "200":
          description: The parts are staged.
          content:
            application/json:
              schema:
                type: object
                required: [parts, rows, bytes]
                properties:
                  parts: {type: integer}
                  rows: {type: integer}
                  bytes: {type: integer}
        default: {$ref: "#/components/responses/Failed"}

  /v1/branches/{xid}/prepare:
    parameters:
      - {$ref: "#/components/parameters/Xid"}
      - {$ref: "#/components/parameters/WaitMs"}
    post:
      tags: [branches]
      operationId: prepareBranch
      summary: A node prepares a branch with the shares that count; operators only
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              required: [keep]
              properties:
                keep:
                  type: string
                  description: >-
                    Write ids, with spaces between them. That of a share with `overwrite=written` is followed by `=` and
                    the partition ids of all shards. All other writes are dropped. If one of these is missing, the
                    response is PARTS_LOST.
      responses:
        "200":
          description: It is Prepared, with exactly these shares.
          content: {application/json: {schema: {$ref: "#/components/schemas/Outcome"}}}
        "202": {$ref: "#/components/responses/Pending"}
        default: {$ref: "#/components/responses/Failed"}

  /v1/branches/{xid}/check:
    parameters:
      - {$ref: "#/components/parameters/Xid"}
      - {$ref: "#/components/parameters/WaitMs"}
    post:
      tags: [branches]
      operationId: checkBranch
      summary: A node asks whether a prepared branch could be committed now; operators only
      parameters:
        - name: quorum
          in: query
          description: Also check that its tables have this many replicas.
          schema: {type: integer, minimum: 0, maximum: 1000}
      responses:
        "200":
          description: It could. Nothing has changed.
          content: {application/json: {schema: {$ref: "#/components/schemas/Outcome"}}}
        "202": {$ref: "#/components/responses/Pending"}
        default: {$ref: "#/components/responses/Failed"}

  /v1/branches/{xid}/try:
    parameters:
      - {$ref: "#/components/parameters/Xid"}
      - {$ref: "#/components/parameters/WaitMs"}
    post:
      tags: [branches]
      operationId: tryBranch
      summary: A node asks whether the rows of a prepared branch could be converted; operators only
      requestBody:
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              properties:
                change_values: {type: boolean, default: false, description: As for resolve.}
      responses:
        "200":
          description: They could. Nothing has changed.
          content: {application/json: {schema: {$ref: "#/components/schemas/Outcome"}}}
        "202": {$ref: "#/components/responses/Pending"}
        default: {$ref: "#/components/responses/Failed"}

  /v1/branches/{xid}/look:
    parameters:
      - {$ref: "#/components/parameters/Xid"}
      - {$ref: "#/components/parameters/WaitMs"}
    post:
      tags: [branches]
      operationId: lookAtRoot
      summary: A node makes a branch read its root's record, or a copy its holder's, and commit or roll back if that says so; operators only
      responses:
        "200":
          description: It has finished, or its root is undecided. `state` says which.
          content: {application/json: {schema: {$ref: "#/components/schemas/Outcome"}}}
        "202": {$ref: "#/components/responses/Pending"}
        default: {$ref: "#/components/responses/Failed"}

  /v1/branches/{xid}/judge:
    parameters:
      - {$ref: "#/components/parameters/Xid"}
    post:
      tags: [branches]
      operationId: judgeRows
      summary: A node asks whether this one's ClickHouse still has the rows of a committed branch or root; operators only
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              required: [created_ms]
              properties:
                created_ms: {type: integer, description: That of the transaction.}
                note: {type: object, description: "Where its parts went, if its meta does not say so."}
                repeat: {type: string, description: An open transaction at this node that has staged the same INSERT.}
                only: {type: object, description: "For a claim: the rows that matter. server/op/dedup/kept_rows.h lists its members."}
      responses:
        "200":
          description: Nothing has changed. server/op/dedup/kept_rows.h explains the verdicts.
          content:
            application/json:
              schema:
                type: object
                required: [verdict]
                properties:
                  verdict: {type: string, enum: [retry, new, split, unstaged, unseen, absent]}
        default: {$ref: "#/components/responses/Failed"}

  /v1/branches/{xid}/reload:
    parameters:
      - {$ref: "#/components/parameters/Xid"}
    post:
      tags: [branches]
      operationId: checkShardReload
      summary: A node asks whether a branch would remove rows where a reload puts none; operators only
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              required: [writes]
              properties:
                writes: {type: object, description: "By the ids of shares, the looks of server/op/write/delete/reload_check.c."}
      responses:
        "200":
          description: It would not. Otherwise the error is EMPTY_RELOAD.
          content: {application/json: {schema: {type: object}}}
        default: {$ref: "#/components/responses/Failed"}

  /v1/branches/{xid}/added:
    parameters:
      - {$ref: "#/components/parameters/Xid"}
    post:
      tags: [branches]
      operationId: checkAddedRows
      summary: A node asks whether a prepared branch would still remove the same rows; operators only
      parameters:
        - {$ref: "#/components/parameters/WaitMs"}
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              required: [tables]
              properties:
                tables: {type: object, description: The notes of server/op/write/job/noted_reads.h.}
      responses:
        "200":
          description: It would not. Otherwise the error is BLOCKED.
          content: {application/json: {schema: {type: object}}}
        default: {$ref: "#/components/responses/Failed"}

  /v1/marks:
    post:
      tags: [branches]
      operationId: listMarks
      summary: A node asks for the parts of tables that a transaction is about to read; operators only
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              required: [tables]
              properties:
                tables: {type: object, description: "`[database, table]` under any key."}
      responses:
        "200":
          description: Under the same keys, the marks of server/tables/delete/table_marks.h.
          content: {application/json: {schema: {type: object, required: [tables], properties: {tables: {type: object}}}}}
        default: {$ref: "#/components/responses/Failed"}

  /v1/replicas:
    post:
      tags: [branches]
      operationId: hasReplicas
      summary: A node asks whether this one can take a copy of parts for these tables; operators only
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              required: [tables]
              properties:
                tables:
                  type: array
                  minItems: 1
                  items:
                    type: object
                    required: [database, table, path, replica]
                    properties:
                      database: {type: string}
                      table: {type: string}
                      path: {type: string, description: The table's path in ZooKeeper.}
                      replica: {type: string, description: The name of the asking node's replica.}
                      zookeeper: {type: string, description: The name of an auxiliary ZooKeeper.}
                      mark: {type: string, description: A hash of what ZooKeeper says of that replica.}
      responses:
        "200":
          description: Its ClickHouse has another, writable replica of each. If not, the error is TARGET_UNSUPPORTED.
          content: {application/json: {schema: {type: object}}}
        default: {$ref: "#/components/responses/Failed"}

  /v1/policies:
    post:
      tags: [branches]
      operationId: listPolicies
      summary: A node asks for the row policies of this one's ClickHouse; operators only
      requestBody:
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              properties:
                reads: {type: string, description: "The tables that a view reads there, as in a FROM, and names that may be their columns."}
      responses:
        "200":
          description: Rows of system.row_policies and, if there are any, what they refer to. See server/op/shards/views/cluster_tell.h.
          content:
            application/json:
              schema:
                type: object
                properties:
                  asks:
                    type: object
                    description: What is read asks for the `user` or the `roles`. With `alias`, a named table has such a column.
                    additionalProperties: {type: boolean}
                  reads: {type: array, items: {type: object}, description: The tables that give rows there.}
                  further: {type: array, items: {type: object}, description: What that server reads at other servers.}
                  policies: {type: array, items: {type: array}}
                  roles: {type: array, items: {type: array}}
                  functions: {type: array, items: {type: array}}
                  views: {type: array, items: {type: array}}
        default: {$ref: "#/components/responses/Failed"}

  /v1/fillers:
    post:
      tags: [branches]
      operationId: checkFillers
      summary: A node asks whether the views of this one's ClickHouse allow views=overwrite; operators only
      requestBody:
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              properties:
                tables:
                  type: object
                  description: Those that lose rows, by their names. See server/op/shards/views/cluster_other_sources.c.
                  additionalProperties: {type: object}
      responses:
        "200":
          description: They do. If not, the error is OUTSIDE_OVERWRITE.
          content:
            application/json:
              schema:
                type: object
                properties:
                  replicas:
                    type: object
                    description: The names of this server's replicas of these tables.
                    additionalProperties: {type: string}
                  kept:
                    type: object
                    description: Refusals by a table's path in ZooKeeper. Each holds unless a node has `replaced` it.
                    additionalProperties: {type: string}
                  replaced:
                    type: object
                    description: The paths of the replicated tables that the transaction overwrites at this node.
                    additionalProperties: {type: boolean}
        default: {$ref: "#/components/responses/Failed"}

  /v1/sinks:
    get:
      tags: [sinks]
      operationId: listSinks
      summary: List your sinks (watchers get all) in the order of their names, without their open transactions; served by any node
      parameters:
        - {$ref: "#/components/parameters/Prefix"}
        - {$ref: "#/components/parameters/Page"}
        - name: limit
          in: query
          description: Sinks in one response.
          schema: {type: integer, minimum: 1, maximum: 1000, default: 100}
      responses:
        "200":
          description: A page. It can have fewer than `limit` sinks, even none, and still a next page.
          content: {application/json: {schema: {$ref: "#/components/schemas/SinkList"}}}
        default: {$ref: "#/components/responses/Failed"}

  /v1/sinks/{sink}:
    parameters:
      - {$ref: "#/components/parameters/Sink"}
    get:
      tags: [sinks]
      operationId: getSink
      summary: Its epoch, what it committed last, and what it has open; served by any node
      responses:
        "200":
          description: The sink. A sink that was never used has epoch 0 and no checkpoint.
          content: {application/json: {schema: {$ref: "#/components/schemas/SinkState"}}}
        default: {$ref: "#/components/responses/Failed"}
    delete:
      tags: [sinks]
      operationId: forgetSink
      summary: Forget a sink that has nothing open; at any node
      description: >-
        What it committed last is lost. Its epoch stays for `retention_ms`, at least an hour, so older writers stay
        fenced. If the sink has open transactions, the response is WRONG_STATE and lists them as `open`. If a transaction
        begins at the same moment, the response is STORE_CONFLICT, or the sink is a new one with this transaction. You may
        repeat this request.
      responses:
        "200":
          description: It is forgotten, or was never used.
          content: {application/json: {schema: {$ref: "#/components/schemas/Sink"}}}
        default: {$ref: "#/components/responses/Failed"}

  /v1/sinks/{sink}/recover:
    parameters:
      - {$ref: "#/components/parameters/Sink"}
      - {$ref: "#/components/parameters/WaitMs"}
    post:
      tags: [sinks]
      operationId: recoverSink
      summary: Fence the writers of older epochs, commit what is listed, roll back the rest or what is listed
      description: >-
        You may repeat this request at any time, even with the same epoch. The node ends only its own transactions.
        Those of other nodes are listed with the error NOT_OWNER and their `owner_url`: send the same request there.
        With `forward`, one request reaches all running nodes. The commits run in the order of `sink_number`. Behind
        one that has not finished, the rest are `pending` or have the error BUSY, and wait for a further request.
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: "#/components/schemas/SinkRecover"}}}
      responses:
        "200":
          description: The epoch is raised. `complete` says whether each transaction ended as it should.
          content: {application/json: {schema: {$ref: "#/components/schemas/SinkRecovered"}}}
        "202":
          description: The epoch is raised, but some transactions are still running after `wait_ms`. Send the request again.
          content: {application/json: {schema: {$ref: "#/components/schemas/SinkRecovered"}}}
        default: {$ref: "#/components/responses/Failed"}

  /v1/target:
    get:
      tags: [transactions]
      operationId: describeTarget
      summary: The columns, settings and limits that apply to a write; changes nothing
      description: The caller needs the right to run this INSERT.
      parameters:
        - name: query
          in: query
          required: true
          description: The head of the INSERT, as for a write.
          schema: {type: string, example: INSERT INTO db.t FORMAT CSV}
        - {name: database, in: query, description: As for a write., schema: {type: string}}
        - {name: role, in: query, description: As for a write., schema: {type: array, items: {type: string}}}
        - {name: deduplication, in: query, description: "Adds `may_deduplicate`.", schema: {type: integer, enum: [1]}}
        - name: right
          in: query
          description: "Between nodes: check the caller's ALTER DELETE on the table, and not its INSERT."
          schema: {type: string, enum: [delete]}
      responses:
        "200":
          description: What this node and its ClickHouse would use.
          content: {application/json: {schema: {$ref: "#/components/schemas/Target"}}}
        default: {$ref: "#/components/responses/Failed"}

  /v1/doctor:
    get:
      tags: [cluster]
      operationId: checkNode
      summary: Check this node, and list the tables that the caller sees; changes nothing
      description: Responds even while the node is not ready.
      parameters:
        - {name: database, in: query, description: List only this database., schema: {type: string}}
        - {name: table, in: query, description: List only this table of it., schema: {type: string}}
      responses:
        "200":
          description: The checks, whatever they have found.
          content: {application/json: {schema: {$ref: "#/components/schemas/NodeChecks"}}}
        default: {$ref: "#/components/responses/Failed"}

  /v1/doctor/table:
    post:
      tags: [cluster]
      operationId: checkTable
      summary: Check whether the caller can write into a table
      description: Writes no rows in a transaction of its own, which it then rolls back and forgets.
      parameters:
        - {name: database, in: query, required: true, schema: {type: string}}
        - {name: table, in: query, required: true, schema: {type: string}}
        - name: brief
          in: query
          description: Do not try the table's views, and do not check their tables. The check of a table that `fills` this one does that.
          schema: {type: integer, enum: [0, 1], default: 0}
        - name: hop
          in: query
          description: For nodes only. The number of Distributed tables that lead to this one.
          schema: {type: integer, minimum: 0, maximum: 5, default: 0}
        - name: share_copies
          in: query
          description: For nodes only. As for a write.
          schema: {type: integer, minimum: 1}
        - name: share_user
          in: query
          description: For nodes only. As for a write.
          schema: {type: string}
        - name: share_secret
          in: query
          description: For nodes only. As for a write.
          schema: {type: integer, enum: [1]}
        - name: share_definers
          in: query
          description: For nodes only. As for a write.
          schema: {type: string}
        - name: share_writer
          in: query
          description: For nodes only. The user whose row policies count, if a node asks in that user's place.
          schema: {type: string}
      responses:
        "200":
          description: The check, whatever it has found.
          content: {application/json: {schema: {$ref: "#/components/schemas/Check"}}}
        default: {$ref: "#/components/responses/Failed"}

  /v1/doctor/self-test:
    post:
      tags: [cluster]
      operationId: selfTest
      summary: Commit and roll back in a throwaway table
      description: The table is created and dropped as the caller. A second self-test at the same time is refused with BUSY.
      parameters:
        - {$ref: "#/components/parameters/RelayTo"}
        - {name: database, in: query, description: "Default: one where the node's account and the caller have the grants.", schema: {type: string}}
        - {name: replicated, in: query, schema: {type: integer, enum: [0, 1], default: 0}}
      responses:
        "200":
          description: The test, whatever it has found.
          content: {application/json: {schema: {$ref: "#/components/schemas/Check"}}}
        default: {$ref: "#/components/responses/Failed"}

  /v1/fsck:
    get:
      tags: [cluster]
      operationId: fsck
      summary: Compare this node's disks with the store; changes nothing; watchers only
      description: >-
        Checks this node only. Transactions that change during the check are left out. A second fsck at the same time is
        refused with BUSY.
      parameters:
        - {$ref: "#/components/parameters/RelayTo"}
        - name: limit
          in: query
          description: Most findings in one response; `truncated` says that there are more.
          schema: {type: integer, minimum: 1, maximum: 10000, default: 1000}
      responses:
        "200":
          description: What was found.
          content: {application/json: {schema: {$ref: "#/components/schemas/Fsck"}}}
        default: {$ref: "#/components/responses/Failed"}

  /v1/lost:
    parameters:
      - {$ref: "#/components/parameters/RelayTo"}
      - name: name
        in: query
        required: true
        description: "Name of the folder: the last part of the path in a `set_aside` finding."
        schema: {type: string}
    post:
      tags: [cluster]
      operationId: restoreLost
      summary: Make the rows of a set-aside folder a prepared transaction again
      description: >-
        If the store does not know the transaction, it gets its old id; otherwise `{xid}:restored`. Then commit it or
        roll it back. The response is 409 if the rows are in their tables already, if they were never prepared, or if the
        sink has a newer epoch (FENCED). You may repeat this request.
        If its commit had begun, it comes back as Committing, and only the missing parts are attached. A branch comes
        back as a branch, and a transaction that had a copy comes back without it. A node handles one folder at a time,
        and returns BUSY meanwhile.
      parameters:
        - name: force
          in: query
          description: 1 also restores a copy, whose rows its holder may have published.
          schema: {type: integer, minimum: 0, maximum: 1}
      responses:
        "200":
          description: The transaction.
          content: {application/json: {schema: {$ref: "#/components/schemas/Outcome"}}}
        default: {$ref: "#/components/responses/Failed"}
    delete:
      tags: [cluster]
      operationId: clearLost
      summary: Permanently remove a folder of rows that were set aside from this node's disks
      responses:
        "200":
          description: It was removed.
          content:
            application/json:
              schema:
                type: object
                required: [name, removed]
                properties:
                  name: {type: string}
                  removed:
                    type: integer
                    minimum: 1
                    description: Number of disks from which it was removed.
        default: {$ref: "#/components/responses/Failed"}

  /v1/nodes:
    get:
      tags: [cluster]
      operationId: listNodes
      summary: Every node that the cluster has seen, except the retired ones
      parameters:
        - name: check
          in: query
          description: Adds lost_folders and read_only_tables, for all running nodes or only for this one.
          schema: {type: string, enum: [all, own]}
        - {name: caller, in: query, description: "Adds `caller`, which may cost queries to ClickHouse.", schema: {type: integer, enum: [1]}}
      responses:
        "200":
          description: The nodes.
          content: {application/json: {schema: {$ref: "#/components/schemas/NodeList"}}}
        default: {$ref: "#/components/responses/Failed"}
    delete:
      tags: [cluster]
      operationId: retireNode
      summary: Take a node that is permanently gone off the list
      description: >-
        The response is OWNER_ALIVE if the node runs, and WRONG_STATE if it has open transactions. A node that starts
        again is listed again. You may repeat this request.
      parameters:
        - {name: name, in: query, required: true, description: The node., schema: {type: string}}
        - {name: dry_run, in: query, description: "1: only check.", schema: {type: integer, enum: [0, 1]}}
      responses:
        "200":
          description: It is retired.
          content: {application/json: {schema: {type: object, required: [node], properties: {node: {type: string}}}}}
        default: {$ref: "#/components/responses/Failed"}

  /v1/sessions:
    parameters:
      - {$ref: "#/components/parameters/RelayTo"}
      - {name: login, in: query, description: Only the sessions of this user., schema: {type: string}}
      - {name: key, in: query, description: Only those whose key begins so., schema: {type: string}}
    get:
      tags: [cluster]
      operationId: listSessions
      summary: This node's sessions that are bound to a transaction in SQL
      parameters:
        - {name: limit, in: query, description: At most so many., schema: {type: integer, minimum: 1, maximum: 10000, default: 1000}}
      responses:
        "200":
          description: The sessions, oldest first.
          content:
            application/json:
              schema:
                type: object
                required: [sessions, total]
                properties:
                  total: {type: integer, description: Also counts those beyond the limit.}
                  sessions:
                    type: array
                    items:
                      type: object
                      required: [key, user, session_id, address, state, xid, expires_in_ms]
                      properties:
                        key: {type: string}
                        user: {type: string, nullable: true}
                        session_id: {type: string, nullable: true, description: A restart of the node forgets it.}
                        address: {type: string, nullable: true, description: Only of a native connection.}
                        state:
                          type: string
                          enum: [active, ended, refused, lost]
                          description: >-
                            `active`: its transaction is open. `ended`: its transaction has ended, but the client has not
                            sent ROLLBACK. `refused`: its BEGIN failed. `lost`: its native connection has closed.
                        xid: {type: string, nullable: true}
                        expires_in_ms: {type: integer, description: Then a lost session is freed. 0 for the others.}
        default: {$ref: "#/components/responses/Failed"}
    delete:
      tags: [cluster]
      operationId: freeSessions
      summary: Free bound sessions that are not active
      description: It needs `login` or `key`. You may repeat this request.
      responses:
        "200":
          description: How many were freed, and how many are still active.
          content:
            application/json:
              schema: {type: object, required: [freed, kept], properties: {freed: {type: integer}, kept: {type: integer}}}
        default: {$ref: "#/components/responses/Failed"}

  /v1/sessions/news:
    post:
      tags: [branches]
      operationId: tellSessionNews
      summary: A node tells what a client does there, which may have a session here; operators only
      description: server/op/session/session.h explains the events. An `insert` gets WRONG_STATE if this node would refuse it.
      parameters:
        - {name: event, in: query, required: true, description: What the client does., schema: {type: string, enum: [bound, freed, stray, moved, begin, insert]}}
        - {name: key, in: query, description: A session over HTTP., schema: {type: string}}
        - {name: node, in: query, description: The node that has got its BEGIN., schema: {type: string}}
        - {name: token, in: query, description: The name of that BEGIN at that node., schema: {type: string}}
        - {name: login, in: query, description: The user of a native connection., schema: {type: string}}
        - {name: address, in: query, description: Where that connection comes from., schema: {type: string}}
      responses:
        "200":
          description: The statement may go on.
          content: {application/json: {schema: {type: object}}}
        default: {$ref: "#/components/responses/Failed"}

  /healthz:
    get:
      tags: [health]
      operationId: healthz
      security: []
      summary: The process is alive
      responses:
        "200":
          description: It is.
          content: {text/plain: {schema: {type: string, example: "ok\n"}}}

  /readyz:
    get:
      tags: [health]
      operationId: readyz
      security: []
      summary: Transactions are served
      parameters:
        - {$ref: "#/components/parameters/RelayTo"}
      responses:
        "200":
          description: They are.
          content: {text/plain: {schema: {type: string, example: "ready\n"}}}
        default: {$ref: "#/components/responses/Failed"}

  /metrics:
    get:
      tags: [health]
      operationId: metrics
      summary: Prometheus text format; deploy/docs/metrics.md lists the metrics
      responses:
        "200":
          description: The page.
          content: {text/plain: {schema: {type: string}}}

components:
  securitySchemes:
    clickhouse:
      type: http
      scheme: basic
      description: >-
        A user of ClickHouse. `X-ClickHouse-User` and `X-ClickHouse-Key`, or the parameters `user` and `password`, do the
        same. Without any of them, the request is from ClickHouse's user `default` without a password.
  parameters:
    RelayTo:
      name: relay_to
      in: query
      description: >-
        The node that must respond. Another node relays the request, which needs `forward` and a login. Use it only if
        GET /v1/nodes has `relays`. If that node cannot be reached, the error is MEMBER_UNAVAILABLE, or
        OWNER_UNAVAILABLE if it may have made a change.
      schema: {type: string}
    Xid:
      name: xid
      in: path
      required: true
      description: The transaction's id, chosen by the client, globally unique.
      schema: {$ref: "#/components/schemas/Id"}
    Sink:
      name: sink
      in: path
      required: true
      description: The sink's name, as given to begin.
      schema: {$ref: "#/components/schemas/Id"}
    OfSink:
      name: sink
      in: query
      description: >-
        The sink of the transaction. If the node does not know the transaction, the response then has what this sink
        committed last.
      schema: {$ref: "#/components/schemas/Id"}
    Prefix:
      name: prefix
      in: query
      description: Only those whose id or name begins with this text.
      schema: {type: string, pattern: "^[A-Za-z0-9._:-]{0,280}$"}
    Page:
      name: page
      in: query
      description: The `next` of the previous response; absent for the first page.
      schema: {type: string}
    Writes:
      name: X-Chxa-Writes
      in: header
      description: How many different writes were acknowledged. If the transaction has fewer, the response is PARTS_LOST.
      schema: {type: integer, minimum: 0}
    WaitMs:
      name: wait_ms
      in: query
      description: >-
        How long to wait for the end, at most the node's `wait_ms_max`. After that the response is 202, and the operation
        continues. The default is the node's `wait_ms_default`.
        With 0, the response comes immediately. A node that relays the request waits five seconds longer. After a 202, a
        commit continues even if the node restarts, and a rollback wins over every request that is not decided.
      schema: {type: integer, format: int64, minimum: 0}
    Reason:
      name: reason
      in: query
      description: The same as `reason` in the body, which has priority.
      schema: {type: string, minLength: 1, maxLength: 1024}

  requestBodies:
    Reason:
      required: false
      content: {application/json: {schema: {$ref: "#/components/schemas/Reason"}}}

  responses:
    Finished:
      description: >-
        The transaction is Prepared, Committed or Aborted, as requested. `replay` is true if it was so before.
      content: {application/json: {schema: {$ref: "#/components/schemas/Outcome"}}}
    Pending:
      description: >-
        The operation is still running after `wait_ms`. `state` and `reason` show how far it is. Ask with GET, or send
        the same request again: it joins the running operation.
      content: {application/json: {schema: {$ref: "#/components/schemas/Outcome"}}}
    ToOwner:
      description: >-
        Another node owns the transaction. Nothing was done; send the same request to `Location`. The body is an
        error with code NOT_OWNER, whose `owner` and `owner_url` name the node at `Location`. If the owner has stepped
        aside, that is the node with the copy.
      headers:
        Location:
          description: The same request at the owner.
          schema: {type: string, format: uri}
      content: {application/json: {schema: {$ref: "#/components/schemas/Error"}}}
    Failed:
      description: >-
        PROTOCOL.md lists the codes, each with its HTTP status. Any path may also return 401 and 403 (see Access there), 405
        with `Allow`, and 408, 411, 413, 414, 417 and 431 for a request that breaks a limit.
      headers:
        Retry-After:
          description: Seconds to wait before the same request is sent again; present if `retryable` is true.
          schema: {type: integer, minimum: 0}
        WWW-Authenticate: {schema: {type: string}}
      content: {application/json: {schema: {$ref: "#/components/schemas/Error"}}}

  schemas:
    Id:
      type: string
      pattern: "^[A-Za-z0-9._:-]{1,280}$"
      description: 'Neither "." nor "..", which mean something else in a path.'
      example: job-7.subtask-3:42
    State:
      type: string
      enum: [Initialized, Prepared, Committing, Committed, Aborting, Aborted]
    Begin:
      type: object
      properties:
        timeout_ms:
          type: integer
          format: int64
          minimum: 1
          description: >-
            The transaction is rolled back if it is still Initialized after this time. The default and the maximum are
            the node's `transaction_timeout_ms`.
        sink:
          allOf: [{$ref: "#/components/schemas/Id"}]
          nullable: true
          description: The writer that this transaction belongs to, e.g. `job.subtask`.
        epoch:
          allOf: [{$ref: "#/components/schemas/Count"}]
          description: >-
            The sink's epoch. A larger one than before fences older writers. A smaller one is refused with FENCED, here
            and at write, prepare and one-phase commit.
        meta:
          nullable: true
          description: >-
            Any JSON value without NUL characters, nested at most 90 levels deep. The record keeps it, and its numbers
            keep their text.
            It may have `meta_bytes_max` bytes.
        batch:
          type: boolean
          default: false
          description: >-
            Join small writes into few INSERTs. The node acknowledges each write when it has the body, before ClickHouse has
            read it. If an INSERT fails or the node restarts before the prepare, the transaction can only be rolled back
            (ROLLBACK_ONLY).
            A row number in that error counts through all bodies of the INSERT. The record lists these INSERTs, under
            ids of the node's own, instead of the client's writes.
        compact:
          type: boolean
          default: false
          description: >-
            The prepare, or the one-phase commit, merges the staged parts of each partition into one. Each partition
            of each table then appears in one step on each server.
        copies:
          type: integer
          minimum: 1
          maximum: 2
          description: >-
            With 2, the prepare also stores the parts at the node of another replica, and any node can end the
            transaction if its owner is lost. The default is the node's setting.
        copies_min:
          type: integer
          minimum: 1
          maximum: 2
          description: >-
            With 1, it is also prepared while no second node is there. The default is the node's setting, or else `copies`.
        quorum:
          type: integer
          minimum: 0
          maximum: 1000
          default: 0
          description: The commit succeeds only when this many replicas of each table have the rows. 0 or 1 waits for none.
    Prepare:
      type: object
      additionalProperties: false
      properties:
        meta:
          nullable: true
          description: >-
            Replaces the meta of the begin, in the same change that makes the transaction Prepared. Use it for values
            that are known only after the last write, such as source offsets. A repeated prepare changes nothing.
        writes:
          description: >-
            The writes that were acknowledged. A number is the same as the header X-Chxa-Writes. With a list of write ids, the
            transaction keeps exactly these, and drops all others. If one is missing, the response is PARTS_LOST.
            Running writes are cancelled. Repeat a prepare only with the same list, and count only the listed writes in
            X-Chxa-Writes. The body may have 16 MiB. A transaction with `batch` takes only a number.
          oneOf:
            - {type: integer, minimum: 0}
            - {type: array, items: {type: string}}
    Resolve:
      type: object
      additionalProperties: false
      required: [action]
      properties:
        action: {type: string, enum: [retry, discard, convert, replace_later, waive_quorum]}
        dry_run: {type: boolean, default: false, description: Only for convert.}
        change_values: {type: boolean, default: false, description: Only for convert. Go on although values do not fit their new type.}
        reason:
          type: string
          minLength: 1
          maxLength: 1024
          description: As in Reason. Required for discard, replace_later and waive_quorum.
    Commit:
      type: object
      additionalProperties: false
      properties:
        reason: {$ref: "#/components/schemas/Reason/properties/reason"}
        meta:
          nullable: true
          description: As in Prepare, but only for a one-phase commit. A transaction that was prepared keeps its meta.
    Reason:
      type: object
      additionalProperties: false
      properties:
        reason:
          type: string
          minLength: 1
          maxLength: 1024
          description: >-
            Why you do this. The record keeps the reason of the request that decides the end, as `given_reason`. UTF-8
            without control characters.
    Transaction:
      type: object
      required:
        [xid, state, owner, owner_url, created_ms, changed_ms, timeout_ms, sink, epoch, meta, reason, given_reason, user, address, ended_by, ended_from,
         blocked, heuristic, abandoned_by, converted_to, discarding, batch]
      properties:
        xid: {$ref: "#/components/schemas/Id"}
        state: {$ref: "#/components/schemas/State"}
        owner:
          type: string
          description: Name of the node that has the staged rows.
        owner_url: {type: string, nullable: true, format: uri}
        created_ms: {$ref: "#/components/schemas/UnixMs"}
        changed_ms: {$ref: "#/components/schemas/UnixMs"}
        prepared_ms:
          allOf: [{$ref: "#/components/schemas/UnixMs"}]
          description: "0: it never was Prepared."
        tries:
          type: integer
          minimum: 0
          description: How often its commit had to wait. Only the owner counts.
        next_try_ms:
          allOf: [{$ref: "#/components/schemas/UnixMs"}]
          description: When the owner tries the commit again by itself. 0 if it does not wait.
        progress:
          type: string
          nullable: true
          description: >-
            For people. How far its running INSERT … SELECT statements are, or which limit its writes wait for.
            After the prepare, that its rows are being converted. Only the owner knows.
        age_ms:
          allOf: [{$ref: "#/components/schemas/Count"}]
          description: Time since the begin, by the clock of the node that responds. In GET and in lists.
        in_state_ms:
          allOf: [{$ref: "#/components/schemas/Count"}]
          description: Time since the last change of state. In GET and in lists.
        timeout_ms:
          allOf: [{$ref: "#/components/schemas/Count"}]
          description: >-
            The `timeout_ms` of the begin, at most the node's `transaction_timeout_ms`. 0: the begin had none, and the
            node's limit applies.
        sink: {type: string, nullable: true}
        epoch: {type: integer, format: int64, minimum: 0}
        sink_number: {$ref: "#/components/schemas/SinkNumber"}
        batch:
          type: boolean
          description: >-
            As in Begin. A batch is listed among the writes, and counted in rows, bytes and parts, when its INSERT has
            ended.
        quorum:
          allOf: [{$ref: "#/components/schemas/Count"}]
          description: The largest `quorum` of the begin and the commits. A write's `insert_quorum` applies besides.
        meta:
          nullable: true
          description: The meta of the begin or the prepare.
        reason:
          type: string
          nullable: true
          description: >-
            Why the transaction is in this state, or what blocks it; otherwise `given_reason`. For a transaction that
            can only be rolled back (ROLLBACK_ONLY), the owner's GET says why; lists do not.
        given_reason:
          type: string
          nullable: true
          description: The reason in the request that decided the end.
        causes: {$ref: "#/components/schemas/Causes"}
        user:
          type: string
          nullable: true
          description: >-
            The ClickHouse user who began it. Only this user and operators may write, prepare, commit and roll back. Null: every
            user may.
        address:
          type: string
          nullable: true
          description: The IP address that it was begun from.
        ended_by:
          type: string
          nullable: true
          description: The ClickHouse user who decided its end. Null if the node did, such as after a time-out.
        ended_from:
          type: string
          nullable: true
          description: That user's IP address.
        blocked:
          type: boolean
          description: Something blocks its commit; `reason` says what. If it is Prepared, nothing of it is visible, unless that names a hazard.
        heuristic:
          type: string
          enum: [rolled_back, mixed, hazard]
          nullable: true
          description: >-
            An operator ended it, and not all of its rows are in their tables: none (`rolled_back`), some (`mixed`), or
            unknown, because its owner or a table was lost (`hazard`). An Aborted one with `hazard` may have been committed
            before the store was restored.
        abandoned_by:
          type: string
          nullable: true
          description: The node at which an operator abandoned it, because its owner was lost.
        converted_to:
          type: string
          nullable: true
          description: The transaction with the converted rows of its discarded parts. It is committed before this one.
        discarding:
          type: boolean
          description: Committing, and an operator discarded the rows that cannot be attached.
        parent:
          type: string
          nullable: true
          description: If this is a branch, the id of its root, which alone decides how it ends.
        branches:
          type: array
          nullable: true
          description: >-
            If it has written to a Distributed table: one entry for each node that holds rows of it, the owner included.
            Until the prepare only the owner knows them, and lists may show none.
          items:
            type: object
            required: [xid, node, shards, rows, bytes, parts]
            properties:
              xid:
                allOf: [{$ref: "#/components/schemas/Id"}]
                description: The transaction that holds the rows there. At the owner, that is the root itself.
              node: {type: string}
              shards:
                type: array
                items: {type: integer, minimum: 1}
              rows: {$ref: "#/components/schemas/Count"}
              bytes: {$ref: "#/components/schemas/Count"}
              parts: {$ref: "#/components/schemas/Count"}
        rows:
          allOf: [{$ref: "#/components/schemas/Count"}]
          description: Rows that were written, without those that materialized views made of them.
        bytes:
          allOf: [{$ref: "#/components/schemas/Count"}]
          description: Size of all parts, those of materialized views and of branches included.
        parts: {$ref: "#/components/schemas/Count"}
        tables:
          type: array
          description: The tables written to, as `database.table`; the first 100. Before the prepare, lists may lack it, and the counts.
          items: {type: string}
        tables_unknown:
          type: boolean
          description: In a list by `table`. It may write to that table, because a write is running or its owner does not answer. Missing if false.
        owner_silent:
          type: boolean
          description: In a list by `table`. Its owner was asked, and has not answered. Missing if false.
        compact:
          type: boolean
          description: As in Begin. A merged part is listed with the last write into its partition. Missing if false.
        copies: {type: integer, description: "As in Begin. Missing if it has none, like the next two."}
        copies_min: {type: integer}
        copy:
          type: object
          nullable: true
          description: >-
            The copy of the parts at its own node; each branch has another. Null before the prepare, without such parts,
            and if it goes on with one copy.
          required: [id, node]
          properties:
            id: {$ref: "#/components/schemas/Id"}
            node: {type: string}
            files:
              type: string
              enum: [present, missing, unchecked]
              description: As `files` below, for the copy. Only in a GET or a list, until the transaction has ended.
            unproven:
              type: boolean
              description: >-
                In the GET of a committed transaction: the copy waits for an operator, or has ended without proof that
                its replica has the rows. `reason` says which.
        files:
          type: string
          enum: [present, missing, unchecked]
          description: >-
            Whether its node has found the staged files within the last seconds. Unchecked: the node is down, or has
            just started. Only in a GET or a list, for a prepared transaction with copies and for a copy.
        picked:
          type: string
          enum: [unsent, dropped]
          description: >-
            The copy attaches the parts: the owner had sent none, or its replica was dropped. Missing otherwise.
        ended_by_node: {type: string, description: "The node that stood in for the owner. Missing if none did."}
        copy_of: {type: string, description: "In a copy: the id of the root or branch whose parts it has."}
        cover:
          type: string
          enum: [dropped, stuck]
          description: Only in a copy. It can be picked (in its response to a node), or it waits for an operator.
        overwrites:
          type: boolean
          description: Its commit replaces partitions, so it is not empty even without parts. Missing if false.
        deletes:
          type: boolean
          description: Its commit runs a DELETE, so it is not empty even without parts. Missing if false.
        appended_on_shards:
          type: array
          items: {type: string}
          description: While it is open and has a DELETE, the tables that views fill at other nodes, and that keep their old rows.
        placed:
          type: boolean
          description: Its rows are attached, and other commits go on while it waits for mutations or replicas. Missing if false.
        discarded_parts: {$ref: "#/components/schemas/Count"}
        discarded_rows: {$ref: "#/components/schemas/Count"}
        repeats:
          type: object
          description: Only if writes were dropped as repeats, usually by the prepare or commit. They stay in `writes`, without rows.
          required: [count, writes]
          properties:
            count: {$ref: "#/components/schemas/Count"}
            writes:
              type: array
              description: The first 100.
              items:
                type: object
                required: [write_id, table, earlier]
                properties:
                  write_id: {type: string}
                  table: {type: string}
                  earlier: {type: string, description: "The transaction that has its rows, or `direct`."}
        writes:
          type: array
          description: >-
            Until the prepare only the owner knows them: at another node they are missing, and so are the counts of rows,
            bytes and parts.
          items: {$ref: "#/components/schemas/Write"}
    Outcome:
      description: The transaction without its writes.
      allOf:
        - {$ref: "#/components/schemas/Transaction"}
        - type: object
          required: [replay, rows, bytes, parts]
          properties:
            replay:
              type: boolean
              description: The request was carried out before; this is its response again.
    Write:
      type: object
      required: [write_id, seq, database, table, rows, bytes, body_bytes, time_ms, parts]
      properties:
        write_id:
          allOf: [{$ref: "#/components/schemas/Id"}]
          description: From the client, or made by the node.
        seq:
          type: integer
          format: int64
          minimum: 1
          description: Order within the transaction.
        view: {$ref: "#/components/schemas/View"}
        database: {type: string}
        table: {type: string}
        rows: {$ref: "#/components/schemas/Count"}
        bytes:
          allOf: [{$ref: "#/components/schemas/Count"}]
          description: Size of the parts.
        body_bytes:
          allOf: [{$ref: "#/components/schemas/Count"}]
          description: Length of the request's body.
        time_ms: {$ref: "#/components/schemas/UnixMs"}
        overwrite:
          type: string
          description: The partitions that this table loses. Missing if it loses none, and once the transaction has ended.
        deletes:
          type: boolean
          description: It has a DELETE for this table. Missing if false, and once the transaction has ended.
        condition:
          type: string
          description: The first 300 bytes of that DELETE's condition, without the results of its subqueries. Missing if an older release took the write.
        part_count: {$ref: "#/components/schemas/Count"}
        parts:
          type: array
          description: Empty in a finished transaction that was begun with X-Chxa-Retention, or that an old release finished; `part_count` stays.
          items: {$ref: "#/components/schemas/Part"}
    View:
      type: string
      nullable: true
      description: The materialized view that made these rows. Null for the rows of the write itself.
    BatchedOutcome:
      description: The node has the body. The rows are counted when the INSERT has ended, at the prepare at the latest.
      type: object
      required: [xid, write_id, batched, body_bytes, replay]
      properties:
        xid: {$ref: "#/components/schemas/Id"}
        write_id: {$ref: "#/components/schemas/Id"}
        batched:
          type: boolean
          enum: [true]
        body_bytes: {$ref: "#/components/schemas/Count"}
        replay: {type: boolean}
    ShareOutcome:
      type: object
      description: Between nodes. What a member has staged of a share, for the table and its views.
      required: [bytes, parts, shares, room, joins, replicated, distributed]
      properties:
        bytes: {$ref: "#/components/schemas/Count"}
        parts: {$ref: "#/components/schemas/Count"}
        reads:
          type: array
          items: {type: object}
          description: The tables that its views read, as in server/op/write/write_unseen.c.
        rows_least:
          allOf: [{$ref: "#/components/schemas/Count"}]
          description: Its INSERT has read at least so many rows.
        rows_most:
          allOf: [{$ref: "#/components/schemas/Count"}]
          description: And at most so many.
        partitions:
          type: string
          description: The ids of those that the table itself has got rows for, with commas between them.
        views:
          type: object
          description: The same for each table that its views change, by "database.table".
          additionalProperties: {type: string}
        key:
          type: object
          description: The partition key, for an overwrite with ids or `written`.
          required: [text, zone, cut]
          properties:
            text: {type: string}
            zone: {type: string, description: The server's time zone.}
            cut: {type: string, description: Members with the same text give each row the same partition id.}
        combining:
          type: array
          description: The tables whose engines combine rows, including those behind views, as "database.table".
          items: {type: string}
        overwritten:
          type: array
          description: For each table that loses rows, its database, its name, and whether it is replicated.
          items: {type: array, items: {}}
        read_only:
          type: boolean
          description: Its replica is read-only, so the sender looks for another one.
        shares:
          type: array
          description: The shares that these rows have caused in turn.
          items:
            type: object
            required: [node, id, cluster, shard, rows, bytes, parts]
            properties:
              node: {type: string}
              id: {$ref: "#/components/schemas/Id"}
              cluster: {type: string}
              shard: {type: integer, minimum: 1}
              table: {type: string}
              partitions: {type: string}
              format: {type: integer, description: "It is 3 if the share has `combining`, or else 2 if it has `views`."}
              combining: {type: array, items: {type: string}}
              views: {type: object, additionalProperties: {type: string}}
              rows: {$ref: "#/components/schemas/Count"}
              bytes: {$ref: "#/components/schemas/Count"}
              parts: {$ref: "#/components/schemas/Count"}
        room:
          allOf: [{$ref: "#/components/schemas/Count"}]
          description: How many more parts the member's limits allow.
        joins:
          type: boolean
          description: The table's views give the same result for a batch as for its writes.
        replicated: {type: boolean}
        distributed: {type: boolean}
    WriteOutcome:
      type: object
      required: [xid, write_id, seq, database, table, rows, bytes, body_bytes, time_ms, parts, replay]
      properties:
        xid: {$ref: "#/components/schemas/Id"}
        overwrite: {$ref: "#/components/schemas/Write/properties/overwrite"}
        deletes: {$ref: "#/components/schemas/Write/properties/deletes"}
        condition: {$ref: "#/components/schemas/Write/properties/condition"}
        write_id: {$ref: "#/components/schemas/Id"}
        seq: {type: integer, format: int64, minimum: 1}
        view: {$ref: "#/components/schemas/View"}
        database: {type: string}
        table: {type: string}
        rows: {$ref: "#/components/schemas/Count"}
        bytes: {$ref: "#/components/schemas/Count"}
        body_bytes: {$ref: "#/components/schemas/Count"}
        time_ms: {$ref: "#/components/schemas/UnixMs"}
        parts:
          allOf: [{$ref: "#/components/schemas/Count"}]
          description: Number of parts; GET lists them.
        replay: {type: boolean}
        not_batched:
          type: string
          description: In a transaction with `batch`, why this write was not batched. For people. Missing in a replay.
        slow_parsing:
          type: string
          description: Why this large write's `LowCardinality` columns were parsed the slow way. For people. Missing in a replay.
    Part:
      type: object
      required: [name, partition_id, rows, bytes, disk, discarded]
      properties:
        name:
          type: string
          description: Name in the ATTACH statement; ClickHouse then gives the part another name.
        partition_id: {type: string}
        rows: {$ref: "#/components/schemas/Count"}
        bytes: {$ref: "#/components/schemas/Count"}
        disk:
          type: integer
          minimum: 0
          description: Index of the table's disk.
        discarded:
          type: boolean
          description: "An operator discarded it: its rows are not in the table, or this is unknown."
    TransactionList:
      type: object
      required: [transactions, next]
      properties:
        transactions:
          type: array
          items: {$ref: "#/components/schemas/Transaction"}
        next:
          type: string
          nullable: true
          description: Value of `page` for the next page; null on the last one.
    Sink:
      type: object
      required: [sink, epoch, checkpoint]
      properties:
        sink: {$ref: "#/components/schemas/Id"}
        epoch:
          allOf: [{$ref: "#/components/schemas/Count"}]
          description: The newest epoch. It does not decrease until a forgotten sink's entry is removed.
        checkpoint: {$ref: "#/components/schemas/Checkpoint"}
    SinkList:
      type: object
      required: [sinks, next]
      properties:
        sinks:
          type: array
          items: {$ref: "#/components/schemas/Sink"}
        next:
          type: string
          nullable: true
          description: Value of `page` for the next page; null on the last one.
    Checkpoint:
      type: object
      nullable: true
      description: >-
        What the sink committed last: the transaction of its newest epoch that began last. Kept until the sink is
        forgotten, even when the transaction's record is removed. null: nothing yet.
      required: [xid, epoch, sink_number, created_ms, committed_ms, meta]
      properties:
        xid: {$ref: "#/components/schemas/Id"}
        epoch: {type: integer, format: int64, minimum: 0}
        sink_number: {$ref: "#/components/schemas/SinkNumber"}
        created_ms: {$ref: "#/components/schemas/UnixMs"}
        committed_ms: {$ref: "#/components/schemas/UnixMs"}
        meta:
          nullable: true
          description: The transaction's meta, such as source offsets.
    SinkNumber:
      allOf: [{$ref: "#/components/schemas/Count"}]
      description: >-
        The sink's transactions are numbered from 1 in the order of their begins, for the whole cluster. 0: no sink.
    SinkState:
      allOf:
        - {$ref: "#/components/schemas/Sink"}
        - type: object
          required: [open, more]
          properties:
            open:
              type: array
              description: Its unfinished transactions, without their writes; at most 1000.
              items: {$ref: "#/components/schemas/Transaction"}
            more:
              type: boolean
              description: There are more; `GET /v1/transactions?unfinished=1&sink=…` lists all.
    SinkRecover:
      type: object
      required: [epoch]
      properties:
        epoch:
          allOf: [{$ref: "#/components/schemas/Count"}]
          description: Epoch of the writer that recovers. FENCED if the sink has a newer one.
        commit:
          type: array
          maxItems: 10000
          description: Prepared transactions to commit.
          items: {$ref: "#/components/schemas/Id"}
        rollback:
          type: array
          maxItems: 10000
          description: >-
            Roll back only these. Transactions in neither list stay as they are, and are listed with the action `none`.
            Without this field, everything else from older epochs is rolled back.
          items: {$ref: "#/components/schemas/Id"}
    SinkRecovered:
      allOf:
        - {$ref: "#/components/schemas/Sink"}
        - type: object
          required: [complete, transactions, history_starts_ms]
          properties:
            complete:
              type: boolean
              description: Each transaction ended as its `action` says.
            history_starts_ms: {$ref: "#/components/schemas/HistoryStarts"}
            transactions:
              type: array
              description: >-
                The transactions in `commit`, in that order, then those in `rollback`, then everything else that the
                sink has open.
              items: {$ref: "#/components/schemas/SinkTransaction"}
    SinkTransaction:
      type: object
      required: [xid, action, pending]
      properties:
        xid: {$ref: "#/components/schemas/Id"}
        action:
          type: string
          enum: [commit, rollback, none]
          description: "`none`: it belongs to this epoch and was not listed, so nothing was done."
        pending:
          type: boolean
          description: Still running after `wait_ms`, or not started because an earlier commit is.
        state: {$ref: "#/components/schemas/State"}
        owner: {type: string}
        owner_url:
          type: string
          nullable: true
          format: uri
          description: The owner's present address.
        error: {$ref: "#/components/schemas/ErrorDetail"}
    Check:
      type: object
      required: [name, status, message, grants]
      properties:
        name: {type: string, description: What was checked.}
        status: {type: string, enum: [ok, skipped, warning, failed]}
        message: {type: string, description: For people.}
        grants: {type: array, items: {type: string}, description: GRANT and REVOKE statements to run in this order.}
        code: {type: string, description: "The error that a client would get, if there is one."}
        engine: {type: string, description: Of a table.}
        replicated: {type: boolean, description: Of a table.}
        fills:
          type: array
          description: With `brief`, the tables that its views fill, directly or not, each as database and name.
          items: {type: array, items: {type: string}}
        copies:
          type: object
          description: Of a writable table, whether a transaction with `copies` could write to it and be prepared now.
          required: [possible, message]
          properties:
            possible: {type: boolean}
            message: {type: string, description: "At which node, or why not."}
        shards:
          type: array
          description: Of a table whose rows go through a Distributed table, one check for each shard.
          items: {type: object, required: [name, status, message, grants], additionalProperties: true}

    NodeChecks:
      type: object
      required: [node, user, ready, checks, tables]
      properties:
        node: {type: string}
        user: {type: string, description: The caller's name in ClickHouse.}
        ready: {type: boolean, description: Tables can be checked.}
        checks: {type: array, items: {$ref: "#/components/schemas/Check"}}
        tables:
          type: array
          items:
            type: object
            required: [database, table, engine]
            properties:
              database: {type: string}
              table: {type: string}
              engine: {type: string}
              has_views: {type: boolean}

    Target:
      type: object
      required: [clickhouse, columns, settings, limits]
      properties:
        clickhouse: {type: string, description: ClickHouse's version.}
        timezone: {type: string, description: "That of ClickHouse, for times in columns without one."}
        read_only: {type: boolean, description: The table is a replica that is read-only now.}
        may_deduplicate: {type: boolean, description: "The table has a deduplication window, or passes its rows on to other tables."}
        columns:
          type: array
          description: All columns of the table, as in system.columns.
          items:
            type: object
            required: [name, type, default_kind, default_expression]
            properties:
              name: {type: string}
              type: {type: string}
              default_kind: {type: string}
              default_expression: {type: string}
        settings:
          type: object
          description: ClickHouse's settings for reading a body, with the values of the node's account.
          additionalProperties: {type: string}
        route:
          type: object
          description: Of a Distributed table only. Where it sends its rows.
          required: [cluster, database, table, sharding_key, shards]
          properties:
            cluster: {type: string, description: With its macros expanded.}
            database: {type: string}
            table: {type: string}
            sharding_key: {type: string, description: An expression; empty if there is none.}
            shards:
              type: array
              items:
                type: object
                required: [shard, weight, replicas]
                properties:
                  shard: {$ref: "#/components/schemas/Count"}
                  weight: {$ref: "#/components/schemas/Count"}
                  replicas: {type: array, items: {type: string, description: "host:port"}}
                  internal_replication: {type: boolean, description: Missing if ClickHouse does not show it.}
            local:
              type: object
              description: The shards' table as in system.tables, if this node's server has it.
              required: [engine, engine_full, sorting_key]
              properties:
                engine: {type: string}
                engine_full: {type: string}
                sorting_key: {type: string}
        limits:
          type: object
          description: The node's settings of these names.
          required: [writes_per_transaction_max, parts_per_partition_max, body_bytes_max]
          properties:
            writes_per_transaction_max: {$ref: "#/components/schemas/Count"}
            parts_per_partition_max: {$ref: "#/components/schemas/Count"}
            body_bytes_max: {$ref: "#/components/schemas/Count"}

    Fsck:
      type: object
      required: [node, transactions, folders, tables, truncated, findings]
      properties:
        node: {type: string}
        transactions:
          allOf: [{$ref: "#/components/schemas/Count"}]
          description: Unfinished transactions of this node that were checked.
        folders:
          allOf: [{$ref: "#/components/schemas/Count"}]
          description: Folders in the staging areas.
        tables:
          allOf: [{$ref: "#/components/schemas/Count"}]
          description: Tables whose detached/ was checked, counted for each disk.
        truncated:
          type: boolean
          description: Not everything was checked or listed.
        findings:
          type: array
          items: {$ref: "#/components/schemas/Finding"}
    Finding:
      type: object
      required: [kind, message, meaning, mend]
      properties:
        kind:
          type: string
          description: |
            * `missing_part`: a staged part that its record names is not on the disk
            * `blocked`: a commit that cannot continue
            * `missing_node`: a prepared root or branch that waits for a node that is not running
            * `detached_part`: a part that chxad staged is in a table's `detached/`, also as `attaching_…` or `ignored_…`
            * `unnamed_part`: a staged part that a failed write has left; harmless
            * `unexplained_part`: any other staged part that its record does not name; it blocks the commit
            * `newer_folder`: a staging folder or journal of a newer format
            * `orphan_folder`: a staging folder without a record
            * `finished_folder`: a staging folder of a transaction that has ended
            * `foreign_folder`: a staging folder of another node's transaction
            * `unknown_folder`: a staging folder that does not show whose it is
            * `strange_entry`: a file or folder that chxad did not create
            * `set_aside`: rows in `lost/`, with their size and age
            * `scratch_table`: a table in chxad's database that nobody uses
            * `unreadable_record`: a transaction with staged parts whose record cannot be decoded
            * `not_looked_at`: ClickHouse does not respond
          enum:
            - missing_part
            - blocked
            - missing_node
            - detached_part
            - unnamed_part
            - unexplained_part
            - newer_folder
            - orphan_folder
            - finished_folder
            - foreign_folder
            - unknown_folder
            - strange_entry
            - set_aside
            - scratch_table
            - unreadable_record
            - not_looked_at
        xid: {$ref: "#/components/schemas/Id"}
        path:
          type: string
          description: Path on the node; for a scratch table, its name.
        part: {type: string}
        message:
          type: string
          description: What it is.
        meaning:
          type: string
          description: What it means.
        mend:
          type: string
          description: How to fix it, with the command.
        converted:
          type: boolean
          description: The set-aside folder has the old parts of a conversion, which cannot be restored.
        bytes: {$ref: "#/components/schemas/Count"}
        age_ms: {$ref: "#/components/schemas/Count"}
    NodeList:
      type: object
      required: [nodes]
      properties:
        caller:
          type: object
          description: Who asks. While ClickHouse cannot confirm a higher role, it is `user`.
          required: [user, role]
          properties:
            user: {type: string, nullable: true}
            role: {type: string, enum: [user, watcher, operator]}
        relays:
          type: boolean
          description: This node has `forward`, and all running nodes know `relay_to`.
        nodes:
          type: array
          items:
            type: object
            required: [node, url, epoch, live]
            properties:
              node: {type: string}
              url: {type: string, format: uri}
              version:
                type: string
                nullable: true
                description: The release that it ran last. Null for the first release, and after it was abandoned.
              epoch:
                type: integer
                format: int64
                description: Increases with every start of that node.
              live:
                type: boolean
                description: The node holds its lock in the store.
              addresses:
                type: array
                items: {type: string, example: "ch1.example:9000"}
                description: How system.clusters names its ClickHouse. Empty with the SQLite store.
              lost_folders:
                type: integer
                nullable: true
                description: With check. The folders in its lost/. Null if it was not asked, or did not say.
              read_only_tables:
                type: integer
                nullable: true
                description: Likewise, the replicated tables that are read-only in its ClickHouse.
    Error:
      type: object
      required: [error]
      properties:
        error: {$ref: "#/components/schemas/ErrorDetail"}
        xid:
          allOf: [{$ref: "#/components/schemas/Id"}]
          description: Present with the next three if the error is about a transaction that exists.
        state: {$ref: "#/components/schemas/State"}
        owner: {type: string}
        owner_url: {type: string, nullable: true, format: uri}
        history_starts_ms: {$ref: "#/components/schemas/HistoryStarts"}
        sink:
          allOf: [{$ref: "#/components/schemas/Sink"}]
          description: With TXN_NOT_FOUND, if the request named a sink; and if a sink cannot be forgotten.
        open:
          type: array
          description: Why a sink cannot be forgotten. Its unfinished transactions, without their writes; at most 1000.
          items: {$ref: "#/components/schemas/Transaction"}
        more:
          type: boolean
          description: With `open`, there are more.
    Causes:
      type: array
      description: >-
        What the reason or the message means, for programs. causes.def lists the names; ignore those that you do not
        know.
      items: {type: string, pattern: "^[a-z_]+$"}
    ErrorDetail:
      type: object
      required: [code, message, retryable, outcome]
      properties:
        code: {type: string, pattern: "^[A-Z_]+$", description: PROTOCOL.md lists them.}
        message:
          type: string
          description: For people. Contains ClickHouse's error text in full.
        causes: {$ref: "#/components/schemas/Causes"}
        retryable:
          type: boolean
          description: The same request may succeed later without any change.
        outcome:
          type: string
          enum: [known, unknown]
          description: "`unknown`: the request may have been carried out. Ask, or send it again, before deciding."
    HistoryStarts:
      allOf: [{$ref: "#/components/schemas/Count"}]
      description: >-
        With TXN_NOT_FOUND: records of transactions that finished before this time may have been removed
        (`retention_ms`). For an older transaction, "not found" does not say how it ended. The same for the whole
        cluster; it never goes back. Milliseconds since 1970-01-01 UTC.
    UnixMs:
      type: integer
      format: int64
      description: Wall clock, milliseconds since 1970-01-01 UTC.
    Count:
      type: integer
      format: int64
      minimum: 0
