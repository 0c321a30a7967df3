# Redis with the redlock command, for the readiness probe in kubernetes.yaml. See docs/setup.md#kubernetes.
ARG REDIS_IMAGE=redis:8
FROM ${REDIS_IMAGE}
COPY redlock /usr/bin/redlock
