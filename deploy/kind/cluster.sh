#!/usr/bin/env bash
# Manages Tally's kind cluster:  cluster.sh COMMAND [--name NAME] [--no-install]
#
#   up              create or restart the cluster; prints its context and the gateway's address
#   load IMAGE...   load images from the local Docker daemon onto its nodes
#   metrics         install metrics-server, which kind's own node image lacks
#   address         print the gateway's HOST:PORT
#   down            delete the cluster; succeeds if there is none
#
# NAME defaults to $TALLY_KIND_CLUSTER or `tally`. The node image is the first of: $TALLY_KIND_NODE_IMAGE, an image that node-image/
# built earlier, kind's own, and a new one that node-image/ builds from packages (only without a registry; takes some minutes, as
# root on Debian 12). Docker, kind and kubectl (1.27 or newer) are installed the same way if missing; a Docker that works is left
# alone. With --no-install, which `tally` always passes, nothing is installed. Exits with 2 on bad usage, and 5 if something is missing.
#
# A new cluster has $TALLY_KIND_WORKERS worker nodes: by default one, or four if $TALLY_HIGHLY_AVAILABLE is `on`.
set -euo pipefail

here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
made_image=localhost/kind-node
metrics_server=https://github.com/kubernetes-sigs/metrics-server/releases/download/v0.7.2/components.yaml

say() { printf '%s\n' "$*" >&2; }
die() { say "error: $1"; exit "${2:-5}"; }

# tools: installs and starts Docker, kind and kubectl unless they already work.
tools() {
  local missing=""
  docker info >/dev/null 2>&1 || missing+=", a running Docker"
  command -v kind >/dev/null || missing+=", kind"
  command -v kubectl >/dev/null || missing+=", kubectl"
  [ -n "$missing" ] || return 0
  on_debian "missing: ${missing#, }"
  "$here/node-image/host-setup.sh" >&2
}

# on_debian PROBLEM: exits unless this is root on Debian, where missing parts can be installed, and installing is allowed.
on_debian() {
  if [ -z "$may_install" ] || [ "$(id -u)" != 0 ] || ! [ -e /etc/debian_version ]; then
    say "error: $1"
    say "as root on Debian 12, this command makes what is missing from packages: $(printf %q "$here/cluster.sh") up --name $name"
    exit 5
  fi
}

exists() { kind get clusters 2>/dev/null | grep -x "$name" >/dev/null; }
has_node() { kind get nodes --name "$name" | grep -x "$name-$1" >/dev/null; }

# made: the image of the newest Kubernetes that node-image/ has made here, if any.
made() {
  docker image ls --format '{{.Repository}}:{{.Tag}}' "$made_image" | grep -v -- '-plain$' | sort -V | tail -n1
}

# make_image: builds a node image from packages.
make_image() {
  on_debian "kind's node image cannot be pulled: set TALLY_KIND_NODE_IMAGE to one you have"
  say "no node image can be pulled: building one from packages"
  "$here/node-image/build-kubernetes.sh" >&2
  "$here/node-image/build-node-image.sh" >&2
}

# configuration IMAGE: the cluster's configuration; our image brings its own pod network, and has no systemd cgroups and an older etcd.
configuration() {
  local patches=/kind/patches mount="" only=""
  if is_ours "$1"; then
    only='"{kind: KubeletConfiguration, cgroupDriver: cgroupfs}"'
    # kubeadm of 1.20 knows no patches, and needs none.
    case $1 in
      *:v1.20.*) ;;
      *)
        mount="  extraMounts: [{hostPath: \"$here/node-image/patches\", containerPath: $patches, readOnly: true}]"
        only+=", \"{kind: InitConfiguration, patches: {directory: $patches}}\""
        ;;
    esac
  fi
  while IFS= read -r line; do
    printf '%s\n' "$line"
    [ -z "$mount" ] || [ "$line" != "- role: control-plane" ] || printf '%s\n' "$mount"
  done <"$here/cluster.yaml"
  for _ in $(seq 2 "$workers"); do echo '- role: worker'; done
  [ -z "$only" ] || printf 'networking: {disableDefaultCNI: true}\n'
  # The kubelet's default of 110 pods is less than the quotas of base/ allow.
  printf 'kubeadmConfigPatches: ["{kind: KubeletConfiguration, maxPods: 250}"%s]\n' "${only:+, $only}"
}
is_ours() { [ -n "$1" ] && docker image inspect -f '{{json .Config.Entrypoint}}' "$1" 2>/dev/null | grep /kind/bin/entrypoint >/dev/null; }
is_tallys_cluster() { [ "$name" = tally ] || is_ours "$(docker inspect -f '{{.Image}}' "$name-control-plane")"; }

# create IMAGE: with kind's own image if none is named. kind removes a cluster that it could not finish.
create() {
  local image=${1:-}
  configuration "$image" |
    kind create cluster --name "$name" ${image:+--image "$image"} --config - --wait 300s 2>&1 | tee "$log" >&2
}

# restore_context: kind makes its cluster the current context, which would redirect the user's next kubectl command.
restore_context() {
  [ -z "$context" ] || [ "$context" = "$(kubectl config current-context 2>/dev/null)" ] ||
    kubectl config use-context "$context" >/dev/null || true
}

up() {
  workers=1
  [ "${TALLY_HIGHLY_AVAILABLE:-}" != on ] || workers=4
  workers=${TALLY_KIND_WORKERS:-$workers}
  [[ $workers =~ ^[1-9]$ ]] || die "TALLY_KIND_WORKERS is \`$workers\`: write a number from 1 to 9" 2
  tools
  context=$(kubectl config current-context 2>/dev/null) || true
  log=$(mktemp)
  trap 'rm -f "$log"; restore_context' EXIT
  is_tallys=yes
  if exists; then
    say "cluster $name is there: using it"
    # shellcheck disable=SC2046 # several names
    docker start $(kind get nodes --name "$name") >/dev/null
    kind export kubeconfig --name "$name" >/dev/null 2>&1
    is_tallys_cluster || is_tallys=""
  elif [ -n "${TALLY_KIND_NODE_IMAGE:-}" ]; then
    create "$TALLY_KIND_NODE_IMAGE" || die "kind could not create a cluster of $TALLY_KIND_NODE_IMAGE"
  elif [ -n "$(made)" ]; then
    create "$(made)" || die "kind could not create a cluster of $(made)"
  elif ! create; then
    # kind has one exit code for all errors.
    grep -q 'failed to pull image' "$log" || die "kind could not create a cluster of its own image"
    make_image
    create "$(made)" || die "kind could not create a cluster of $(made)"
  fi
  restore_context
  ready
  if [ "${TALLY_HIGHLY_AVAILABLE:-}" = on ]; then
    has_node worker3 || die "a highly available platform needs three worker nodes, and cluster $name has fewer: name a new one in TALLY_KIND_CLUSTER"
    spare_dns
  fi
  say "cluster $name is ready"
  printf 'context=kind-%s\ngateway=%s\n' "$name" "$(address)"
}

# ready: waits for the nodes and the metrics API.
ready() {
  local control="$name-control-plane" i
  for i in $(seq 120); do
    if kube get namespace default >/dev/null 2>&1; then break; fi
    [ "$i" -lt 120 ] || die "the API server of $name does not answer"
    sleep 1
  done
  kube wait --for=condition=Ready node --all --timeout=300s >/dev/null || die "a node of $name does not become ready"
  [ -z "$is_tallys" ] || refuse_unserved
  if docker exec "$control" test -e /kind/manifests/metrics.yaml; then
    docker exec "$control" kubectl --kubeconfig /etc/kubernetes/admin.conf apply -f /kind/manifests/metrics.yaml >/dev/null
    kube -n kube-system rollout status deployment/metrics --timeout=300s >/dev/null
  fi
}

# spare_dns: moves DNS to the control-plane node. Both of its pods start on whichever node is ready first, and would be lost with it.
spare_dns() {
  [ -z "$is_tallys" ] || kube -n kube-system patch deployment coredns \
    -p '{"spec": {"template": {"spec": {"nodeSelector": {"node-role.kubernetes.io/control-plane": ""}}}}}' >/dev/null
}

# metrics: installs metrics-server, or leaves nothing of it: an API without a server blocks the deletion of namespaces.
metrics() {
  ! kube get apiservice v1beta1.metrics.k8s.io >/dev/null 2>&1 || return 0
  is_tallys_cluster || die "cluster $name is not Tally's own, so nothing is installed on it"
  trap 'timeout 60 kubectl --context "kind-$name" delete --ignore-not-found --wait=false -f "$metrics_server" >/dev/null 2>&1 || true' EXIT
  timeout 60 kubectl --context "kind-$name" apply -f "$metrics_server" >&2 || die "$metrics_server cannot be applied"
  # The kubelets of kind sign their own certificates.
  kube -n kube-system patch deployment metrics-server --type=json \
    -p '[{"op": "add", "path": "/spec/template/spec/containers/0/args/-", "value": "--kubelet-insecure-tls"}]' >&2
  local waiting
  for _ in $(seq 60); do
    if kube wait --for=condition=Available apiservice/v1beta1.metrics.k8s.io --timeout=5s >/dev/null 2>&1; then
      trap - EXIT
      return
    fi
    waiting=$(kube -n kube-system get pods -l k8s-app=metrics-server -o 'jsonpath={.items[*].status.containerStatuses[*].state.waiting}')
    [[ $waiting != *ImagePull* ]] || die "the image of metrics-server cannot be pulled: $waiting"
  done
  die "metrics-server is not ready after five minutes"
}

# refuse_unserved: runs guard.sh on every node, now and whenever the node starts. The nodes of a user's own cluster stay as they are.
refuse_unserved() {
  local manifest=/etc/kubernetes/manifests/kube-controller-manager.yaml pods services node
  pods=$(docker exec "$name-control-plane" grep -oP -- '--cluster-cidr=\K[^ ,]+' $manifest) || die "$name has no pod range"
  services=$(docker exec "$name-control-plane" grep -oP -- '--service-cluster-ip-range=\K[^ ,]+' $manifest) || die "$name has no service range"
  for node in $(kind get nodes --name "$name"); do
    docker exec -i "$node" sh -c "cat >/kind/tally-guard.sh && sh /kind/tally-guard.sh $pods $services --at-boot" <"$here/guard.sh" ||
      die "node $node does not reject packets to unassigned addresses"
  done
}

kube() { kubectl --context "kind-$name" "$@"; }

address() { docker port "$name-control-plane" 30080/tcp | head -n1; }

load() {
  [ $# -gt 0 ] || die "load: which image?" 2
  ! kind load docker-image --name "$name" "$@" >&2 || return 0
  # With containerd's image store, Docker saves a pulled image as an index of all platforms, but has the layers of only one
  # (kubernetes-sigs/kind#3795).
  archive=$(mktemp)
  trap 'rm -f "$archive"' EXIT
  docker save --platform "linux/$(docker version --format '{{.Server.Arch}}')" "$@" >"$archive"
  kind load image-archive --name "$name" "$archive" >&2
}

command=${1:-}
[ $# = 0 ] || shift
name=${TALLY_KIND_CLUSTER:-tally}
arguments=()
may_install=yes
while [ $# -gt 0 ]; do
  case $1 in
    --name) name=${2:?--name wants a name}; shift 2 ;;
    --no-install) may_install=""; shift ;;
    *) arguments+=("$1"); shift ;;
  esac
done
[[ $name =~ ^[a-z0-9][a-z0-9.-]*$ ]] || die "\`$name\` is no name for a cluster" 2

case $command in
  up) up ;;
  load) load "${arguments[@]}" ;;
  metrics) metrics ;;
  address) address ;;
  down) if command -v kind >/dev/null && docker info >/dev/null 2>&1; then kind delete cluster --name "$name" >&2; fi ;;
  *) sed -n '2,/^set /{/^set /!s/^# \{0,1\}//p}' "${BASH_SOURCE[0]}" >&2; exit 2 ;;
esac
