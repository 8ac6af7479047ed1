#!/usr/bin/env bash
# Start a Kubernetes node with default feature gates, run the arguments as a command, and exit.
# run.sh starts this as the first process of new namespaces, whose network has no link to the machine's.
set -euo pipefail
[ $$ = 1 ] || { echo "error: run make test-pods instead" >&2; exit 1; }
trap 'tail -n 8 /var/log/*.log; echo "error: cannot start a node: $BASH_COMMAND failed" >&2' ERR

# Files: the machine's root is read-only, and the node gets its own state directories.
mount --bind "$WORK" "$WORK"
mkdir -p "$WORK/lib/tmp"
mount --bind "$WORK/lib" /var/lib
for directory in /run /var/log /dev/shm; do mount -t tmpfs tmpfs $directory; done
mount -o remount,bind,ro /
export TMPDIR=/var/lib/tmp HOME=/var/lib/tmp PYTHONPYCACHEPREFIX=/var/lib/pycache HYPOTHESIS_STORAGE_DIRECTORY=/var/lib/tmp
pushd "$WORK" >/dev/null

# Cgroups: the node sees only its own.
mount --mkdir -t tmpfs tmpfs /run/cgroup
for cgroup in $CGROUPS; do mount --mkdir --bind "$cgroup" "/run/cgroup/$(cut -d/ -f5 <<<"$cgroup")"; done
umount --lazy /sys
mount -t sysfs -o ro sysfs /sys
mount --move /run/cgroup /sys/fs/cgroup

# Kernel settings: only those of this network are writable. The kubelet insists on six others, so it sees copies.
mount --bind -o ro /proc/sys /proc/sys
mount --bind /proc/sys/net /proc/sys/net
mount -o remount,bind,rw /proc/sys/net
for setting in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1 \
  kernel/keys/root_maxkeys=1000000 kernel/keys/root_maxbytes=25000000; do
  copy=$(mktemp)
  echo "${setting#*=}" >"$copy"
  mount --bind "$copy" "/proc/sys/${setting%=*}"
done

hostname node
ip link set lo up
ip link add node type bridge
ip address add 10.200.0.1/24 dev node
ip link set node up
ip route add default dev node

# One certificate is the CA, every server and the administrator. Pods get service account tokens, so RBAC applies.
openssl req -x509 -newkey rsa:2048 -nodes -keyout node.key -out node.crt -subj /O=system:masters/CN=node \
  -addext subjectAltName=IP:10.200.0.1,IP:10.96.0.1 -addext keyUsage=digitalSignature,keyCertSign 2>/var/log/openssl.log
cat >kubeconfig <<END
clusters: [{name: node, cluster: {server: "https://10.200.0.1:6443", certificate-authority: node.crt}}]
users: [{name: node, user: {client-certificate: node.crt, client-key: node.key}}]
contexts: [{name: node, context: {cluster: node, user: node}}]
current-context: node
END
cat >containerd.toml <<END
version = 2
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "docker.io/library/kagent-base:trial"
restrict_oom_score_adj = true
disable_apparmor = true # Its profile would stay in the machine's kernel.
cni = {bin_dir = "/usr/lib/cni", conf_dir = "$WORK/cni"}
END
mkdir cni
cat >cni/pods.conf <<END
{"cniVersion": "0.4.0", "name": "pods", "type": "ptp",
 "ipam": {"type": "host-local", "subnet": "10.244.0.0/24", "routes": [{"dst": "0.0.0.0/0"}]}}
END
cat >kubelet.yaml <<END
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
authentication: {x509: {clientCAFile: node.crt}}
protectKernelDefaults: true
oomScoreAdj: 0
failSwapOn: false
resolvConf: ""
volumePluginDir: /var/lib/volume-plugins
evictionHard: {memory.available: 0%}
imageGCHighThresholdPercent: 100
END

start() { "$@" >"/var/log/$1.log" 2>&1 & }
retry() { timeout 180 sh -c 'until "$@"; do sleep 1; done' retry "$@" >/var/log/retry.log 2>&1; }

start containerd --config containerd.toml
start etcd --unsafe-no-fsync
start kube-apiserver --etcd-servers=http://127.0.0.1:2379 --advertise-address=10.200.0.1 --authorization-mode=RBAC \
  --service-cluster-ip-range=10.96.0.0/16 --service-account-issuer=https://kubernetes.default.svc.cluster.local \
  --{tls-cert-file,client-ca-file,kubelet-client-certificate}=node.crt --kubelet-preferred-address-types=InternalIP \
  --{tls-private-key-file,kubelet-client-key,service-account-key-file,service-account-signing-key-file}=node.key
export PODS_CTR="ctr --namespace k8s.io"
retry ctr version
printf '%s\n' images/*.tar | xargs -n 1 -P 0 $PODS_CTR images import >/var/log/import.log
retry kubectl get --raw /readyz
start kube-controller-manager --kubeconfig=kubeconfig --leader-elect=false --root-ca-file=node.crt \
  --flex-volume-plugin-dir=/var/lib/volume-plugins
start kube-scheduler --kubeconfig=kubeconfig --leader-elect=false
start kubelet --kubeconfig=kubeconfig --config=kubelet.yaml --node-ip=10.200.0.1
start kube-proxy --kubeconfig=kubeconfig --conntrack-max-per-core=0 --oom-score-adj=0
retry kubectl wait --for=condition=Ready node/node
echo "The node is ready after $SECONDS s"

trap - ERR
popd >/dev/null
"$@"
