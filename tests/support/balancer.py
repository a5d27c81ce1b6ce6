"""A load balancer, as people put before a cluster: connections go to nodes that are ready."""

import asyncio
import contextlib
import itertools
import threading

from support import ports

CHECK_SECONDS = 0.1
BYTES = 1 << 16


class Balancer(threading.Thread):
    """Listens on `port` of the loopback address."""

    def __init__(self, nodes):
        super().__init__(daemon=True)
        self.nodes, self.ready, self.turns = nodes, list(nodes), itertools.count()
        [self.port] = ports.take(1)
        self.loop = asyncio.new_event_loop()
        self.is_open = threading.Event()

    def __enter__(self):
        self.start()
        assert self.is_open.wait(10)
        return self

    def __exit__(self, *_):
        self.loop.call_soon_threadsafe(self.checking.cancel)
        self.join()

    def run(self):
        asyncio.set_event_loop(self.loop)
        self.checking = self.loop.create_task(self._check())
        serving = asyncio.start_server(self._serve, "127.0.0.1", self.port)
        self.server = self.loop.run_until_complete(serving)
        self.is_open.set()
        with contextlib.suppress(asyncio.CancelledError):
            self.loop.run_until_complete(self.checking)
        for task in (tasks := asyncio.all_tasks(self.loop)):
            task.cancel()
        self.loop.run_until_complete(asyncio.gather(*tasks, return_exceptions=True))

    async def _check(self):
        while True:
            for node in self.nodes:
                is_ready = await asyncio.to_thread(lambda node=node: node.is_ready)
                if is_ready and node not in self.ready:
                    self.ready.append(node)
                elif not is_ready and node in self.ready:
                    self.ready.remove(node)
            await asyncio.sleep(CHECK_SECONDS)

    async def _serve(self, reader, writer):
        ready = list(self.ready)
        first = next(self.turns)
        for turn in range(len(ready)):
            node = ready[(first + turn) % len(ready)]
            try:
                there, back = await asyncio.open_connection("127.0.0.1", node.ports["clients"])
                ways = (pass_on(reader, back), pass_on(there, writer))
                await asyncio.gather(*ways)
                return
            except OSError:
                continue
            except asyncio.CancelledError:
                break
        writer.close()


async def pass_on(reader, writer):
    with contextlib.suppress(OSError):
        while data := await reader.read(BYTES):
            writer.write(data)
            await writer.drain()
    with contextlib.suppress(OSError):
        writer.close()
