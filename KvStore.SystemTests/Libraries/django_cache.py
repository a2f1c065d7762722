"""django-redis: the cache of Django, with its lock."""
import django
from django.conf import settings

from cluster import NODES, URL, lose_leader, until_it_works

if URL:
    settings.configure(CACHES={"default": {"BACKEND": "django_redis.cache.RedisCache", "LOCATION": f"{URL}/1"}})
else:
    settings.configure(
        DJANGO_REDIS_CONNECTION_FACTORY="django_redis.pool.SentinelConnectionFactory",
        CACHES={
            "default": {
                "BACKEND": "django_redis.cache.RedisCache",
                "LOCATION": "redis://mymaster/0",
                "OPTIONS": {
                    "SENTINELS": NODES,
                    "CONNECTION_POOL_CLASS": "redis.sentinel.SentinelConnectionPool",
                },
            }
        },
    )
django.setup()

from django.core.cache import cache  # This import requires the settings above.

cache.set("city", "Orhei", timeout=600)
cache.set("visits", 1, timeout=600)
assert cache.incr("visits") == 2
assert 0 < cache.ttl("city") <= 600
door = cache.lock("door", timeout=600)
assert door.acquire()

lose_leader()

assert until_it_works(lambda: cache.get("city")) == "Orhei"
assert until_it_works(lambda: cache.incr("visits")) >= 3
assert not cache.lock("door", timeout=600).acquire(blocking=False)
door.release()
assert cache.get_or_set("river", lambda: "Prut") == "Prut"
assert cache.get_many(["city", "river"]) == {"city": "Orhei", "river": "Prut"}
assert list(cache.iter_keys("riv*")) == ["river"]
assert cache.delete_pattern("*") >= 3 and cache.get("city") is None
