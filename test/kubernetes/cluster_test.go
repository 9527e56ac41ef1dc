package kubernetes

import (
	"context"
	"crypto/ecdsa"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"syscall"
	"testing"
	"time"

	"quorumta/internal/testenv"
)

// cluster is the control plane and the simulated parts of Kubernetes, which all scenarios share.
type cluster struct {
	t     *testing.T
	dir   string // a tmpfs
	api   *apiClient
	tasks sync.WaitGroup // goroutines that end with the test

	pods       *cache[podObject]
	secrets    *cache[secretObject]
	configMaps *cache[configMapObject]
	claims     *cache[claimObject]
	services   *cache[serviceObject]
	endpoints  *cache[endpointSlice]

	images  map[string]*image // by REPOSITORY:TAG
	kubelet *kubelet
}

// The tags of the two images that exist.
const (
	currentTag  = "current"
	releasedTag = "released"
)

func startCluster(t *testing.T) *cluster {
	c := &cluster{t: t, dir: os.TempDir()}
	syscall.Umask(0o022)
	must(t, syscall.Mount("proc", "/proc", "proc", 0, ""))
	must(t, syscall.Mount("tmpfs", c.dir, "tmpfs", 0, "size=64g,mode=755"))
	must(t, os.MkdirAll(*logDir, 0o755))
	t.Cleanup(c.tasks.Wait)
	createBridge(t)
	c.startControlPlane()
	c.images = map[string]*image{
		"quorumta:" + currentTag:  buildImage(t, c.path("images", currentTag), *project, os.Getenv("QUORUMTA_BIN")),
		"quorumta:" + releasedTag: buildImage(t, c.path("images", releasedTag), os.Getenv(releasedVariable), os.Getenv("COMPAT_PROGRAM")),
	}
	c.pods = watch[podObject](c, "/api/v1/pods")
	c.secrets = watch[secretObject](c, "/api/v1/secrets")
	c.configMaps = watch[configMapObject](c, "/api/v1/configmaps")
	c.claims = watch[claimObject](c, "/api/v1/persistentvolumeclaims")
	c.services = watch[serviceObject](c, "/api/v1/services")
	c.endpoints = watch[endpointSlice](c, "/apis/discovery.k8s.io/v1/endpointslices")
	c.startDNS()
	c.startProvisioner()
	c.kubelet = startKubelet(c)
	c.installKubectlWrapper()
	return c
}

func (c *cluster) path(names ...string) string {
	return filepath.Join(c.dir, filepath.Join(names...))
}

// controllers leaves out the node lifecycle controller, so that the simulated nodes need no heartbeats.
const controllers = "statefulset,deployment,replicaset,job,cronjob,ttl-after-finished,disruption,endpointslice,garbagecollector,namespace," +
	"serviceaccount,root-ca-cert-publisher,clusterrole-aggregation,persistentvolume-binder,pvc-protection,pv-protection"

func (c *cluster) startControlPlane() {
	t := c.t
	cert, key, tokens, kubeconfig := c.path("api.pem"), c.path("api.key"), c.path("tokens.csv"), c.path("kubeconfig")
	certPEM, keyPEM := selfSigned(t, "kubernetes.default.svc", "kubernetes.default.svc.cluster.local")
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(certPEM)
	c.api = &apiClient{
		token: rand.Text(), http: &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}, ForceAttemptHTTP2: true}},
	}
	for name, data := range map[string][]byte{
		cert: certPEM, key: keyPEM,
		tokens: []byte(c.api.token + ",admin,admin,system:masters\n"),
		kubeconfig: fmt.Appendf(nil, `{apiVersion: v1, kind: Config, current-context: test,
  clusters: [{name: test, cluster: {server: "https://%s", certificate-authority: %q}}],
  users: [{name: test, user: {token: %s}}], contexts: [{name: test, context: {cluster: test, user: test}}]}`, apiAddress, cert, c.api.token),
	} {
		must(t, os.WriteFile(name, data, 0o600))
	}
	c.startDaemon("etcd", "--data-dir="+c.path("etcd"), "--listen-client-urls=http://127.0.0.1:2379", "--advertise-client-urls=http://127.0.0.1:2379")
	c.startDaemon("kube-apiserver", "--etcd-servers=http://127.0.0.1:2379", "--bind-address="+apiAddress, "--advertise-address="+apiAddress,
		"--secure-port=443", "--tls-cert-file="+cert, "--tls-private-key-file="+key, "--token-auth-file="+tokens, "--authorization-mode=RBAC",
		"--service-account-issuer=https://kubernetes.default.svc", "--service-account-key-file="+key, "--service-account-signing-key-file="+key,
		"--service-cluster-ip-range=10.96.0.0/16", "--kubelet-preferred-address-types=InternalIP", "--enable-priority-and-fairness=false",
		"--enable-admission-plugins=PodNodeSelector", "--disable-admission-plugins=TaintNodesByCondition")
	waitFor(t, "the API server", func() error { return c.api.call(t.Context(), http.MethodGet, "/readyz", nil) })
	c.startDaemon("kube-controller-manager", "--kubeconfig="+kubeconfig,
		"--leader-elect=false", "--secure-port=0", "--root-ca-file="+cert, "--controllers="+controllers)
	c.startDaemon("kube-scheduler", "--kubeconfig="+kubeconfig, "--leader-elect=false", "--secure-port=0")
}

func (c *cluster) startDaemon(name string, args ...string) {
	log, err := os.Create(filepath.Join(*logDir, name+".log"))
	must(c.t, err)
	defer log.Close()
	cmd := exec.CommandContext(c.t.Context(), name, args...)
	cmd.Stdout, cmd.Stderr, cmd.Env = log, log, []string{"GOGC=400"}
	must(c.t, cmd.Start())
	c.tasks.Go(func() { reportUnlessDone(c.t, name, cmd.Wait()) })
}

// command prepares a run of kubectl or Helm that sees none of the user's settings.
func (c *cluster) command(ctx context.Context, name string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Env = []string{"KUBECONFIG=" + c.path("kubeconfig"), "HOME=" + c.path("home"), "TMPDIR=" + c.dir, "PATH=" + os.Getenv("PATH"), "GOGC=400"}
	return cmd
}

// repeat calls f at an interval until the test ends.
func (c *cluster) repeat(interval time.Duration, f func()) {
	c.tasks.Go(func() {
		for pause(c.t.Context(), interval) {
			f()
		}
	})
}

// pause waits for the duration. It returns false if the context ends first.
func pause(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
	return ctx.Err() == nil
}

// selfSigned returns a certificate for the names and for the API server's address, and its key.
func selfSigned(t *testing.T, names ...string) (certPEM, keyPEM []byte) {
	cert := testenv.NewCert(t, testenv.CertSpec{
		CommonName: names[0], Names: append([]string{apiAddress}, names...), CA: true, NotAfter: time.Now().AddDate(1, 0, 0),
	})
	der, err := x509.MarshalECPrivateKey(cert.Key.(*ecdsa.PrivateKey))
	must(t, err)
	return cert.CertPEM, pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: der})
}
