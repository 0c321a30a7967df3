# Five Redis servers for redlock on one host, for development and CI. See docs/setup.md#docker-compose.

x-server: &server
  image: ${REDIS_IMAGE:-redis:8}
  restart: unless-stopped
  command:
    - redis-server
    - --requirepass
    - ${REDIS_PASSWORD:?set it to the output of openssl rand -hex 16}
    - --maxmemory
    - 256mb
    - --maxmemory-policy
    - noeviction
    - --appendonly
    - "yes"
    - --save
    - ""

services:
  redis-1:
    <<: *server
    ports: ["127.0.0.1:${REDIS_PORT_1-7001}:6379"]
    volumes: ["data-1:/data"]
  redis-2:
    <<: *server
    ports: ["127.0.0.1:${REDIS_PORT_2-7002}:6379"]
    volumes: ["data-2:/data"]
  redis-3:
    <<: *server
    ports: ["127.0.0.1:${REDIS_PORT_3-7003}:6379"]
    volumes: ["data-3:/data"]
  redis-4:
    <<: *server
    ports: ["127.0.0.1:${REDIS_PORT_4-7004}:6379"]
    volumes: ["data-4:/data"]
  redis-5:
    <<: *server
    ports: ["127.0.0.1:${REDIS_PORT_5-7005}:6379"]
    volumes: ["data-5:/data"]

volumes:
  data-1:
  data-2:
  data-3:
  data-4:
  data-5:
