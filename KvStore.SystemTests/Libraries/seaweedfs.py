"""SeaweedFS: a filer with the redis2 store, whose directory keys end in a zero byte, uploads, lists and reads files."""
import json
import pathlib
import socket
import subprocess
import tempfile
import time
import urllib.request

import redis

from cluster import URL, repeat_during_failover

http = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def reserve_port():
    """Returns a port that stays reserved for a listener that sets SO_REUSEADDR, as Go's do."""
    with socket.create_server(("127.0.0.1", 0)) as listener, socket.create_connection(listener.getsockname()):
        listener.accept()[0].close()  # Leaves the port in TIME_WAIT.
        return listener.getsockname()[1]


ports = {f"{server}.port{kind}": reserve_port() for server in ("master", "volume", "filer") for kind in ("", ".grpc")}


def request(method, path, data=None):
    url = f"http://127.0.0.1:{ports['filer.port']}{path}"
    headers = {"Accept": "application/json", "Content-Type": "text/plain"}
    with http.open(urllib.request.Request(url, data, headers, method=method), timeout=60) as response:
        return response.read()


uploaded = []


def upload():
    path = f"/docs/{len(uploaded):04}.txt"
    request("PUT", path, path.encode() * 100)
    uploaded.append(path)


def verify():
    listing = json.loads(request("GET", "/docs/?limit=10000"))
    assert [entry["FullPath"] for entry in listing["Entries"]] == uploaded, listing
    for path in uploaded:
        assert request("GET", path) == path.encode() * 100


def upload_when_started():
    deadline = time.monotonic() + 100
    while True:
        try:
            return upload()
        except OSError:
            if time.monotonic() > deadline:
                raise
            time.sleep(0.2)


with tempfile.TemporaryDirectory() as folder:
    pathlib.Path(folder, "filer.toml").write_text(
        f'[redis2]\nenabled = true\naddress = "{URL.removeprefix("redis://")}"\ndatabase = 2\n')
    weed = subprocess.Popen(
        ["weed", "server", "-filer", "-dir=.", "-ip=127.0.0.1", "-master.telemetry=false", "-master.volumeSizeLimitMB=16",
         "-volume.minFreeSpace=0", *(f"-{name}={port}" for name, port in ports.items())],
        cwd=folder, stdin=subprocess.DEVNULL)
    try:
        upload_when_started()
        verify()

        repeat_during_failover(upload)

        upload()
        verify()
        assert redis.from_url(f"{URL}/2").zcard(b"/docs\0") == len(uploaded)
    finally:
        weed.kill()
        weed.wait()
