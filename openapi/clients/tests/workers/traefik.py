"""A restart behind a real Traefik, which has no route to a container that restarts, and responds with 404."""

import asyncio
import json

from failures import WRITES, check_each_is_copied_once, copy, create_topics, for_each_kind_of_worker, start_copying
from ports import reserved_port
from scenarios import Handler

DOWNTIME = 2  # seconds


class Traefik:
    """Takes its route from a file, which changes as Docker's list of containers would."""

    def __init__(self, stage):
        self.stage, self.port = stage, stage.enter_context(reserved_port())
        self.url = f"http://127.0.0.1:{self.port}"
        self.routes, self.access_log = stage.folder / "routes", stage.folder / "access.log"

    async def start(self):
        self.routes.mkdir()
        command = [
            "traefik",
            f"--entryPoints.web.address=127.0.0.1:{self.port}",
            "--global.checkNewVersion=false",
            "--global.sendAnonymousUsage=false",
            f"--providers.file.directory={self.routes}",
            "--providers.providersThrottleDuration=10ms",
            f"--accessLog.filePath={self.access_log}",
            "--accessLog.format=json",
        ]
        await self.stage.spawn(command, self.stage.new_log("traefik"))
        await self._responds_with(404)
        await self.add_route()

    async def add_route(self):
        server = {"url": f"http://127.0.0.1:{self.stage.port}"}
        routers = {"oncelog": {"rule": "PathPrefix(`/`)", "service": "oncelog"}}
        services = {"oncelog": {"loadBalancer": {"servers": [server]}}}
        draft = self.stage.folder / "oncelog.yaml"  # Traefik must not read half a file
        draft.write_text(json.dumps({"http": {"routers": routers, "services": services}}))
        draft.rename(self.routes / draft.name)
        await self._responds_with(200)

    async def remove_route(self):
        (self.routes / "oncelog.yaml").unlink()
        await self._responds_with(404)

    def has_refused_a_write(self):
        entries = map(json.loads, self.access_log.read_text().split("\n")[:-1])
        return any(entry["RequestMethod"] == "POST" and entry["DownstreamStatus"] == 404 for entry in entries)

    async def _responds_with(self, status):
        async def has_status():
            try:
                reader, writer = await asyncio.open_connection("127.0.0.1", self.port)
            except ConnectionRefusedError:
                return False
            writer.write(b"GET /readyz HTTP/1.0\r\nHost: localhost\r\n\r\n")
            response = await reader.read()
            writer.close()
            return response.startswith(b"HTTP/1.0 %d" % status)

        await self.stage.until(f"Traefik responds with {status}", has_status)


@for_each_kind_of_worker(traefik=True)
async def restart_behind_traefik_loses_nothing(s, kind):
    """Calls are held until the route is gone, so that their writes and commits meet the 404."""
    await create_topics(s)
    await (traefik := Traefik(s)).start()
    handler = Handler()
    await start_copying(s, kind, handler=handler, name=s.topic if kind == "serial" else None, url=traefik.url)
    await copy(s, WRITES)

    handler.held.update(WRITES)
    records = await s.append(WRITES * 3)
    await s.begins(records[:1])
    await traefik.remove_route()
    handler.release()
    await s.until("Traefik has refused a write", traefik.has_refused_a_write)

    await s.restart_server(DOWNTIME)
    await traefik.add_route()
    await copy(s, WRITES)
    await check_each_is_copied_once(s)
