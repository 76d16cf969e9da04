"""Django with its own memcached backend, which spreads keys over both nodes: sessions, counters and a cached page."""

import os

import django
from django.conf import settings
from django.core.cache import cache
from django.http import JsonResponse
from django.test import Client
from django.urls import path
from django.views.decorators.cache import cache_page

from cluster import same, together

VISITORS, VISITS = 60, 5
settings.configure(
    SECRET_KEY="only for this test",
    ALLOWED_HOSTS=["testserver"],
    ROOT_URLCONF=__name__,
    MIDDLEWARE=["django.contrib.sessions.middleware.SessionMiddleware"],
    SESSION_ENGINE="django.contrib.sessions.backends.cache",
    CACHES={
        "default": {
            "BACKEND": "django.core.cache.backends.memcached.PyMemcacheCache",
            "LOCATION": os.environ["MEMCACHED_ADDRESSES"].split(),
        }
    },
)
django.setup()


def visit(request):
    request.session["visits"] = request.session.get("visits", 0) + 1
    return JsonResponse({"own": request.session["visits"], "all": cache.incr("visits")})


@cache_page(1000)
def news(request):
    return JsonResponse({"edition": cache.incr("editions")})


def visitor(number):
    browser = Client()
    pages = [browser.get("/").json() for _ in range(VISITS)]
    same([page["own"] for page in pages], list(range(1, VISITS + 1)))
    same(browser.get("/news").json(), {"edition": 1})
    return [page["all"] for page in pages]


urlpatterns = [path("", visit), path("news", news)]
same(cache.set_many({"visits": 0, "editions": 0, "page": {"title": "Torc"}}), [])
same(Client().get("/news").json(), {"edition": 1})
same(sorted(count for counts in together(VISITORS, visitor) for count in counts), [*range(1, VISITORS * VISITS + 1)])
same(cache.get_many(["page", "editions", "absent"]), {"page": {"title": "Torc"}, "editions": 1})
# A timeout of 0 is sent as a negative time, and one of more than 30 days as a date.
same([cache.touch("page", 0), cache.touch("visits", 40 * 86400)], [True, True])
same(cache.get_many(["page", "visits"]), {"visits": VISITORS * VISITS})
cache.clear()
same(cache.get_many(["visits", "editions"]), {})
