"""django-redis with thousands of entries. The argument names the case to run."""
import os
import sys

import django
from django.conf import settings

settings.configure(
    CACHES={"default": {"BACKEND": "django_redis.cache.RedisCache", "LOCATION": os.environ["KVSTORE_URL"]}})
django.setup()

from django.core.cache import cache  # This import requires the settings above.


def set_many_and_clear():
    """set_many() is one transaction with a command for each entry, and clear() is FLUSHDB."""
    products = {f"product:{number}": {"price": number} for number in range(11_000)}

    cache.set_many(products, timeout=3_600)

    assert cache.get_many(products) == products
    assert 0 < cache.ttl("product:10999") <= 3_600

    cache.clear()

    assert cache.keys("*") == []


globals()[sys.argv[1]]()
