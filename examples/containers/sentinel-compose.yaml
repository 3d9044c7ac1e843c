# A Redis primary, two replicas and three Sentinels.
x-redis: &redis
  image: example-redis:1
  pull_policy: never
  working_dir: /data

services:
  primary:
    <<: *redis
    command: redis-server --protected-mode no --repl-diskless-sync-delay 0
    healthcheck:
      test: [CMD, redis-cli, ping]
      interval: 2s
  replica:
    <<: *redis
    command: redis-server --protected-mode no --repl-diskless-sync-delay 0 --replicaof primary 6379
    deploy: {replicas: 2}
    depends_on:
      primary: {condition: service_healthy}
  sentinel:
    <<: *redis
    command: redis-server sentinel.conf --sentinel
    configs: [{source: sentinel, target: /data/sentinel.conf}]
    deploy: {replicas: 3}
    depends_on: [replica]

configs:
  sentinel:
    content: |
      sentinel resolve-hostnames yes
      sentinel monitor main primary 6379 2
      sentinel down-after-milliseconds main 1000
      sentinel failover-timeout main 2000
