# SPDX-License-Identifier: Apache-2.0
"""A proxy that makes a ZooKeeper behave like a follower of ClickHouse Keeper.

The habits were read from ClickHouse's source, not seen on a running Keeper. The files are in src/Coordination, except
src/Server/KeeperTCPHandler.cpp. Newer versions have the code of KeeperDispatcher.cpp in KeeperRequestDispatcherOld.cpp.

Always
  every connection is a new session      KeeperTCPHandler.cpp: receiveHandshake, runImpl
  a session lasts `min_session_ms`       KeeperTCPHandler.cpp: runImpl
  reads do not keep a session alive      KeeperDispatcher.cpp: requestThread, sessionCleanerTask
  a read may be `lag_s` old              KeeperDispatcher.cpp: requestThread, which reads locally
  a password may have no colon           KeeperStorage.cpp: preprocess, of an AuthRequest
  a removal leaves the parent's pzxid    https://github.com/ClickHouse/ClickHouse/issues/115457
  a set raises the parent's cversion     the same

While the attribute is set
  is_full        -10 for what needs memory            KeeperDispatcher.cpp: checkIfRequestIncreaseMem
  is_leaderless  -4 for every request                 KeeperDispatcher.cpp: requestThread
                 and no new session                   KeeperTCPHandler.cpp: sendHandshake

By chance, or when planned. A "write" is all that goes through Raft, so also a sync and a ping.
  overtaken    a write waits, and reads pass it       KeeperDispatcher.cpp: requestThread, without async_replication
  failed_late  a write's answer, then an error        KeeperDispatcher.cpp: forceWaitAndProcessResult, addErrorResponses
  failed_made  an error, then the write's answer      the same; KeeperRequestDispatcher.cpp: dropInFlightRequests
  straggling   the same, but later writes come first  the same: nothing recalls a request that was sent to the leader
  failed       an error, and the write is not made    the same
  vanished     a write is not made, and no answer     KeeperDispatcher.cpp: requestThread, with async_replication
  read_failed  an error for a read                    KeeperDispatcher.cpp: requestThread, where it asks isLeaderAlive
  read_slow    a read's answer takes `late_s`         any network
  read_parked  no answer to a read                    KeeperDispatcher.cpp: read_request_queue, behind a failed write
"""

import asyncio
import collections
import contextlib
import io
import random
import struct
import threading
import time
import weakref

CREATE, DELETE, EXISTS, GET, SET, CHILDREN, SYNC, PING, CHILDREN2, MULTI = 1, 2, 3, 4, 5, 8, 9, 11, 12, 14
CHECK, CREATE2, LOGIN, CLOSE = 13, 15, 100, -11
READS = (EXISTS, GET, CHILDREN, CHILDREN2)
WITH_STAT = (EXISTS, GET, SET, CHILDREN2)  # their answers end with it
STAT = struct.Struct(">q28si20sq")  # czxid, others, cversion, others, pzxid
CONNECTION_LOSS, TIMEOUT, OUT_OF_MEMORY, AUTH_FAILED = -4, -7, -10, -115
NO_LEADER = 42

# The chance of each habit, for one request. A client can hide the first ones from its callers.
HARMLESS = {"overtaken": 0.3, "failed_late": 0.1, "read_parked": 0.001}
ALL = {**HARMLESS, "failed_made": 0.01, "straggling": 0.01, "failed": 0.01, "vanished": 0.002, "read_failed": 0.002}


def framed(body):
    return struct.pack(">i", len(body)) + body


async def next_frame(reader):
    return await reader.readexactly(int.from_bytes(await reader.readexactly(4)))


def needs_memory(operation, request):
    """Keeper also lets a multi pass that deletes more bytes than it adds."""
    heads = [struct.pack(">i?i", kind, False, -1) for kind in (CREATE, SET)]
    return operation in (CREATE, SET) or (operation == MULTI and any(head in request for head in heads))


def take_text(request):
    return request.read(max(0, int.from_bytes(request.read(4), signed=True)))


def changes_of(operation, request):
    """Yields (CREATE, DELETE or SET; its path). The request is a stream, behind its header."""
    if operation == MULTI:
        while not (head := struct.unpack(">i?i", request.read(9)))[1]:
            yield from changes_of(head[0], request)
    elif operation in (CREATE, CREATE2, DELETE, SET, CHECK):
        path = take_text(request)
        if operation not in (DELETE, CHECK):
            take_text(request)
        if operation in (CREATE, CREATE2):
            for _ in range(int.from_bytes(request.read(4))):  # the ACL
                request.read(4), take_text(request), take_text(request)
        request.read(4)
        if operation != CHECK:
            yield CREATE if operation == CREATE2 else operation, path


class Stats:
    """Turns ZooKeeper's stats into Keeper's. It knows only the changes that have passed a proxy."""

    def __init__(self):
        self.parents = {}  # path: {CREATE and DELETE: the last zxid, SET: how many}

    def note(self, operation, request, zxid):
        for change, path in changes_of(operation, request):
            parent = self.parents.setdefault(path.rpartition(b"/")[0], collections.Counter())
            parent[change] = parent[SET] + 1 if change == SET else zxid
            if change == DELETE:
                self.parents.pop(path, None)

    def rewrite(self, path, answer):
        parent = self.parents.get(path, collections.Counter())
        czxid, before, cversion, after, pzxid = STAT.unpack(answer[-STAT.size :])
        if pzxid == parent[DELETE] and czxid <= parent[CREATE] <= pzxid:
            pzxid = parent[CREATE]
        return answer[: -STAT.size] + STAT.pack(czxid, before, cversion + parent[SET], after, pzxid)

    def answer(self, request, answer):
        """Returns Keeper's answer in the place of ZooKeeper's."""
        operation, (zxid, error) = int.from_bytes(request[4:8], signed=True), struct.unpack_from(">qi", answer, 4)
        if error or (operation == MULTI and answer[16:20] == struct.pack(">i", -1)):
            return answer
        self.note(operation, io.BytesIO(request[8:]), zxid)
        return self.rewrite(take_text(io.BytesIO(request[8:])), answer) if operation in WITH_STAT else answer


STATS = weakref.WeakKeyDictionary()  # the proxies of one ZooKeeper share them


class Connection:
    def __init__(self, keeper, client, server):
        self.keeper, self.client, self.server = keeper, client, server
        self.loop = keeper.loop
        self.held = []  # writes, behind one that is overtaken
        self.habits = {}  # xid: the habit that concerns its answer
        self.reads = {}  # xid: the request
        self.asked = {}  # xid: the whole request, also of a write
        self.state, self.zxid = {}, None  # {a read: (when, its answer)}, as of that zxid
        self.session_s, self.heard = None, time.monotonic()

    def tell(self, answer):
        if not self.client.is_closing():
            self.client.write(framed(answer))

    def ask(self, request):
        self.asked[request[:4]] = request
        if not self.server.is_closing():
            self.server.write(framed(request))

    def fail(self, xid, error=None):
        self.tell(xid + struct.pack(">qi", 0, error or self.keeper.random.choice((CONNECTION_LOSS, TIMEOUT))))

    async def requests(self, reader):
        (asked_ms,) = struct.unpack_from(">i", await next_frame(reader), 12)
        if self.keeper.is_leaderless:
            self.keeper.seen["refused"] += 1
            self.tell(struct.pack(">iiqi16x", NO_LEADER, asked_ms, -1, 16))
            return
        self.keeper.seen["session"] += 1
        self.server.write(framed(struct.pack(">iqiqi16x", 0, 0, max(asked_ms, self.keeper.min_session_ms), 0, 16)))
        while self.session_s is None or time.monotonic() < self.heard + self.session_s:
            self.take(await next_frame(reader))

    def take(self, request):
        xid, (operation,) = request[:4], struct.unpack_from(">i", request, 4)
        if self.keeper.is_leaderless:
            self.fail(xid, CONNECTION_LOSS)
        elif operation == LOGIN and request[26:].count(b":") != 1:
            self.fail(xid, AUTH_FAILED)
        elif self.keeper.is_full and needs_memory(operation, request):
            self.keeper.seen["full"] += 1
            self.fail(xid, OUT_OF_MEMORY)
        elif operation in READS:
            self.read(xid, request, self.keeper.habit_for(operation, request))
        else:
            self.write(xid, request, self.keeper.habit_for(operation, request))

    def read(self, xid, request, habit):
        when, old = self.state.get(request[4:], (0, None))
        if habit == "read_failed":
            self.fail(xid, CONNECTION_LOSS)
        elif habit == "read_slow":
            self.habits[xid] = habit
            self.ask(request)
        elif habit is None and old and time.monotonic() < when + self.keeper.lag_s:
            self.tell(xid + old)
        elif habit is None:
            self.reads[xid] = request[4:]
            self.ask(request)

    def write(self, xid, request, habit):
        if habit in ("failed", "failed_made", "straggling"):
            self.fail(xid)
        if habit in ("failed", "vanished"):
            return
        self.heard = time.monotonic()
        self.habits[xid] = habit
        if habit == "straggling":
            self.keeper.stragglers.append((self, request))
            self.loop.call_later(self.keeper.late_s, self.keeper.send_stragglers)
        elif self.held or habit == "overtaken":
            if not self.held:
                self.loop.call_later(self.keeper.random.uniform(0.001, 0.005), self.release)
            self.held.append(request)
        else:
            self.ask(request)

    def release(self):
        for request in self.held:
            self.ask(request)
        self.held = []

    async def answers(self, reader):
        greeting = await next_frame(reader)
        self.session_s, self.heard = int.from_bytes(greeting[4:8]) / 1000, time.monotonic()
        self.tell(greeting[:20] + bytes(16))
        while True:
            answer = await next_frame(reader)
            xid, zxid = answer[:4], answer[4:12]
            if xid in self.asked:
                answer = self.keeper.stats.answer(self.asked.pop(xid), answer)
            if zxid != self.zxid:
                self.state, self.zxid = {}, zxid
            if xid in self.reads:
                self.state[self.reads.pop(xid)] = time.monotonic(), answer[4:]
            habit = self.habits.pop(xid, None)
            if habit == "failed_made":
                self.loop.call_later(self.keeper.late_s, self.tell_again, answer)
            elif habit == "read_slow":
                self.loop.call_later(self.keeper.late_s, self.tell, answer)
            elif habit == "straggling":
                self.tell_again(answer)
            else:
                self.tell(answer)
            if habit == "failed_late":
                self.fail(xid)
                self.keeper.seen["answered twice"] += 1

    def tell_again(self, answer):
        self.tell(answer)
        self.keeper.seen["answered twice"] += 1


class LikeKeeper:
    """Runs on a thread of its own. `seen` counts the habits and the sessions."""

    is_full = is_leaderless = False
    min_session_ms = 0  # Keeper's default is 10,000
    lag_s = 0.1
    late_s = 0.3  # from an error to the second answer

    def __init__(self, zookeeper, chances=None, seed=1):
        self.zookeeper, self.chances, self.random = zookeeper, chances or {}, random.Random(seed)
        self.seen, self.stats = collections.Counter(), STATS.setdefault(zookeeper, Stats())
        self.plans, self.stragglers, self.connections = [], [], set()
        self.loop = asyncio.new_event_loop()
        self.listener = self.loop.run_until_complete(asyncio.start_server(self.serve, "127.0.0.1", 0))
        self.port = self.listener.sockets[0].getsockname()[1]
        self.address = f"127.0.0.1:{self.port}"
        self.thread = threading.Thread(target=self.loop.run_forever, daemon=True)
        self.thread.start()

    def plan(self, habit, operation, text=b"", times=1):
        """For the next requests of that kind which contain the text. `plans` has those that are left."""
        self.plans.append([habit, operation, text, times])

    def habit_for(self, operation, request):
        habit = self.planned(operation, request) or self.drawn(operation)
        self.seen[habit or "as usual"] += 1
        return habit

    def planned(self, operation, request):
        plans = self.plans
        for plan in plans:
            if plan[1] == operation and plan[2] in request:
                plan[3] -= 1
                if plan[3] == 0:
                    plans.remove(plan)
                return plan[0]
        return None

    def drawn(self, operation):
        if operation in (CLOSE, EXISTS):  # only the tests' own clients ask whether a znode exists
            return None
        draw = self.random.random()
        for habit, chance in self.chances.items():
            if habit.startswith("read_") == (operation in READS) and (draw := draw - chance) < 0:
                return habit
        return None

    async def serve(self, from_client, client):
        with contextlib.closing(client), contextlib.suppress(OSError):
            from_server, server = await asyncio.open_connection("127.0.0.1", self.zookeeper.port)
            connection = Connection(self, client, server)
            self.connections.add(connection)
            tasks = [*map(asyncio.create_task, (connection.requests(from_client), connection.answers(from_server)))]
            await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
            connection.release()
            server.close()
            for task in tasks:
                task.cancel()
                with contextlib.suppress(OSError, EOFError, asyncio.CancelledError):
                    await task
            self.connections.remove(connection)

    def send_stragglers(self):
        while self.stragglers:
            connection, request = self.stragglers.pop(0)
            self.loop.call_soon_threadsafe(connection.ask, request)

    def cut(self):
        """The sessions live on until they expire, with their locks."""
        for connection in list(self.connections):
            self.loop.call_soon_threadsafe(connection.client.transport.abort)

    def close(self):
        async def end():
            self.listener.close()
            while len(asyncio.all_tasks()) > 1:
                self.cut()
                await asyncio.sleep(0.01)

        asyncio.run_coroutine_threadsafe(end(), self.loop).result()
        self.loop.call_soon_threadsafe(self.loop.stop)
        self.thread.join()
        self.loop.close()
