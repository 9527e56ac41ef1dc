#!/usr/bin/env python3
"""Keeps a copy of a cluster's events in SQLite, which DuckDB can attach.

copy-events.py CREDENTIALS DATABASE HOST:PORT...

CREDENTIALS is a directory written by `quorumta cluster token --role viewer --dir`. Each page is
stored in the same transaction as its cursor, so the script can safely be killed at any time.
"""
import http.client
import itertools
import json
import pathlib
import sqlite3
import ssl
import sys
import time

credentials, nodes = pathlib.Path(sys.argv[1]), sys.argv[3:]
tls = ssl.create_default_context(cafile=credentials / "ca.pem")
headers = {"Content-Type": "application/json", "Authorization": "Bearer " + (credentials / "token").read_text().strip()}
db = sqlite3.connect(sys.argv[2])
db.executescript("create table if not exists events (number text, json text); create table if not exists place (cursor text)")

for node in itertools.cycle(nodes):
    try:
        connection = http.client.HTTPSConnection(node, context=tls, timeout=30)
        while True:
            (cursor,) = db.execute("select cursor from place").fetchone() or ("",)
            connection.request("POST", "/v1/EventPage", json.dumps({"cursor": cursor, "wait_seconds": 10}), headers)
            answer = connection.getresponse()
            page = json.load(answer)
            if answer.status in (400, 401, 403):
                sys.exit(page["message"])
            if answer.status != 200:
                raise OSError(page["message"])
            with db:
                db.executemany("insert into events values (?, ?)", [(e["number"], json.dumps(e)) for e in page["events"]])
                db.execute("delete from place")
                db.execute("insert into place values (?)", (page["cursor"],))
    except (OSError, ValueError, http.client.HTTPException) as error:
        print(f"{node}: {error}; trying the next node", file=sys.stderr)
        time.sleep(0.5)
