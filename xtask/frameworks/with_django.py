"""Django with django-redis: sessions behind the middleware, and the cache's counters, conditions and patterns."""

import django
from django.conf import settings
from django.core.cache import caches
from django.http import JsonResponse
from django.test import Client
from django.urls import path

from cluster import URLS, same, together

VISITORS, VISITS = 60, 5
settings.configure(
    SECRET_KEY="only for this test",
    ALLOWED_HOSTS=["testserver"],
    ROOT_URLCONF=__name__,
    MIDDLEWARE=["django.contrib.sessions.middleware.SessionMiddleware"],
    SESSION_ENGINE="django.contrib.sessions.backends.cache",
    CACHES={
        name: {"BACKEND": "django_redis.cache.RedisCache", "LOCATION": url}
        for name, url in zip(["default", "other"], URLS)
    },
)
django.setup()


def visit(request):
    request.session["visits"] = request.session.get("visits", 0) + 1
    if request.session["visits"] == 2:
        request.session.cycle_key()  # As a login does.
    return JsonResponse({"own": request.session["visits"], "all": caches["other"].incr("visits")})


def visitor(number):
    is_first = caches[["default", "other"][number % 2]].add(f"prize:{number // 4}", number)
    browser = Client()
    pages = [browser.get("/").json() for _ in range(VISITS)]
    same([page["own"] for page in pages], list(range(1, VISITS + 1)))
    return is_first, [page["all"] for page in pages]


urlpatterns = [path("", visit)]
cache = caches["default"]
cache.set_many({"visits": 0, "page": {"title": "Torc"}}, timeout=1000)
results = together(VISITORS, visitor)
same(sorted(count for _, counts in results for count in counts), list(range(1, VISITORS * VISITS + 1)))
winners = [number for number, (is_first, _) in enumerate(results) if is_first]
same(sorted(cache.get_many(cache.keys("prize:*")).values()), winners)
same(cache.delete_pattern("prize:*"), VISITORS // 4)
same(len(cache.keys("django.contrib.sessions*")), VISITORS)
same((cache.get("page"), 0 < cache.ttl("page") <= 1000), ({"title": "Torc"}, True))
cache.clear()
same(caches["other"].keys("*"), [])
