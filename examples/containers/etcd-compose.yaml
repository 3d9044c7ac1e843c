# Three members of etcd. No port is published.
x-member: &member
  image: example-etcd:1
  pull_policy: never
  entrypoint:
    - etcd
    - --data-dir=/data/etcd
    - --listen-client-urls=http://0.0.0.0:2379
    - --listen-peer-urls=http://0.0.0.0:2380
    - --initial-cluster=etcd-0=http://etcd-0:2380,etcd-1=http://etcd-1:2380,etcd-2=http://etcd-2:2380

services:
  etcd-0:
    <<: *member
    command: --name=etcd-0 --advertise-client-urls=http://etcd-0:2379 --initial-advertise-peer-urls=http://etcd-0:2380
    volumes: ["etcd-0:/data"]
  etcd-1:
    <<: *member
    command: --name=etcd-1 --advertise-client-urls=http://etcd-1:2379 --initial-advertise-peer-urls=http://etcd-1:2380
    volumes: ["etcd-1:/data"]
  etcd-2:
    <<: *member
    command: --name=etcd-2 --advertise-client-urls=http://etcd-2:2379 --initial-advertise-peer-urls=http://etcd-2:2380
    volumes: ["etcd-2:/data"]

volumes:
  etcd-0:
  etcd-1:
  etcd-2:
