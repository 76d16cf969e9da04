"""Flask-Limiter: two servers share each limit, and every strategy lets exactly the allowed requests through."""

from collections import Counter

from flask import Flask
from flask_limiter import Limiter

from cluster import URLS, same, together

STRATEGIES = ["fixed-window", "moving-window", "sliding-window-counter"]
REQUESTS, ALLOWED = 240, 160


def server(strategy, url):
    app = Flask(strategy)
    Limiter(lambda: strategy, app=app, default_limits=[f"{ALLOWED}/day"], storage_uri=url, strategy=strategy)
    app.add_url_rule("/", "home", lambda: "welcome")
    return app


servers = [[server(strategy, url) for strategy in STRATEGIES] for url in URLS]
rounds = together(REQUESTS, lambda number: [app.test_client().get("/").status_code for app in servers[number % 2]])
for strategy, statuses in zip(STRATEGIES, zip(*rounds)):
    same((strategy, Counter(statuses)), (strategy, {200: ALLOWED, 429: REQUESTS - ALLOWED}))
