"""django-redis as its README sets it up, on database 1: cache_page stores a page of 2 MB."""
import os

import django
import redis
from django.conf import settings

from cluster import URL, repeat_during_failover

settings.configure(
    ALLOWED_HOSTS=["testserver"],
    ROOT_URLCONF=__name__,
    SECRET_KEY="unused",  # Without one, Django fails while it logs a view's error, and raises that failure instead.
    CACHES={"default": {"BACKEND": "django_redis.cache.RedisCache", "LOCATION": f"{URL}/1", "KEY_PREFIX": "pages"}},
)
django.setup()

# These imports require the settings above.
from django.core.cache import cache
from django.http import HttpResponse
from django.test import Client
from django.urls import path
from django.views.decorators.cache import cache_page


@cache_page(600)
def report(request, name):
    """Differs each time that it is rendered, so an equal page must have come from the cache."""
    return HttpResponse(os.urandom(1_000_000).hex())


urlpatterns = [path("<name>", report)]


def get(name):
    response = Client().get(f"/{name}")
    assert response.status_code == 200 and len(response.content) == 2_000_000
    return response.content


def visit():
    cache.set("visited", True)
    assert get("before") == before, "The page was rendered again."


before = get("before")
visit()

repeat_during_failover(visit)

visit()
assert get("after") == get("after") != before
assert redis.from_url(f"{URL}/1").keys("pages:*") and not redis.from_url(f"{URL}/0").keys("pages:*")
