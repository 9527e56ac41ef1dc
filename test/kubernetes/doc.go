// Package kubernetes tests the Helm chart under mail load against a real Kubernetes control plane.
//
// etcd, the API server, the controller manager, the scheduler, kubectl and Helm are the real programs. The
// kubelet, the container runtime, the volume provisioner and the cluster DNS are simulated. The simulated
// kubelet builds the image from the Dockerfile's last stage, and runs each container in a chroot with its own
// user and namespaces. It does not enforce resource limits, seccomp profiles or network policies, and it
// restarts containers and updates projected volumes sooner than a real kubelet.
//
// Everything runs in network, mount and PID namespaces that the test creates. Run it with "make kubernetes".
package kubernetes
