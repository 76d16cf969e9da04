"""redis-py with TLS and a key. The driver's side is described in xtask/src/frameworks/secured.rs."""

import os
import ssl
import sys

import redis
from redis.cluster import RedisCluster

HOST, PORT = os.environ["HOST"], int(os.environ["PORT"])
SECURED = {
    "password": os.environ["KEY"],
    "ssl": True,
    "ssl_ca_certs": os.environ["CA_FILE"],
    # The default from Python 3.13 on.
    "ssl_include_verify_flags": [ssl.VERIFY_X509_STRICT],
}

if sys.argv[1] == "sentinel":
    client = redis.Sentinel([(HOST, PORT)], sentinel_kwargs=SECURED, **SECURED).master_for("mymaster")
elif sys.argv[1] == "cluster":
    client = RedisCluster(HOST, PORT, **SECURED)
else:
    client = redis.Redis(HOST, PORT, **SECURED)
client.sadd("done", os.environ["NAME"])
try:
    client.publish("forbidden", "m")
except redis.exceptions.NoPermissionError as error:
    print(error)
