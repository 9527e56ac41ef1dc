package kubecmd

import "slices"

// kubeObject is one of the types in this file. They have only the fields that the chart's pods use.
type kubeObject interface {
	name() string
	// collectionPath returns the URL path of all objects of the type.
	collectionPath(namespace string) string
}

// ObjectMeta is an object's metadata.
type ObjectMeta struct {
	Name              string            `json:"name,omitempty"`
	ResourceVersion   string            `json:"resourceVersion,omitempty"`
	DeletionTimestamp string            `json:"deletionTimestamp,omitempty"`
	Labels            map[string]string `json:"labels,omitempty"`
	Annotations       map[string]string `json:"annotations,omitempty"`
}

func (m ObjectMeta) name() string { return m.Name }

// kubeSecret holds secret files.
type kubeSecret struct {
	ObjectMeta `json:"metadata"`
	Data       map[string][]byte `json:"data,omitempty"`
}

func (kubeSecret) collectionPath(namespace string) string {
	return "/api/v1/namespaces/" + namespace + "/secrets"
}

// configMap holds strings.
type configMap struct {
	ObjectMeta `json:"metadata"`
	Data       map[string]string `json:"data,omitempty"`
}

func (configMap) collectionPath(namespace string) string {
	return "/api/v1/namespaces/" + namespace + "/configmaps"
}

// volumeClaim is a PersistentVolumeClaim.
type volumeClaim struct {
	ObjectMeta `json:"metadata"`
}

func (volumeClaim) collectionPath(namespace string) string {
	return "/api/v1/namespaces/" + namespace + "/persistentvolumeclaims"
}

// kubeNode is a machine.
type kubeNode struct {
	ObjectMeta `json:"metadata"`
}

func (kubeNode) collectionPath(string) string { return "/api/v1/nodes" }

// statefulSet manages numbered pods.
type statefulSet struct {
	ObjectMeta `json:"metadata"`
	Spec       struct {
		Template struct {
			ObjectMeta `json:"metadata"`
			Spec       struct {
				Containers []kubeContainer `json:"Containers"`
				Volumes    []kubeVolume    `json:"Volumes"`
			} `json:"Spec"`
		} `json:"Template"`
	} `json:"Spec"`
	Status struct {
		UpdateRevision string `json:"UpdateRevision"`
	} `json:"Status"`
}

func (statefulSet) collectionPath(namespace string) string {
	return "/apis/apps/v1/namespaces/" + namespace + "/statefulsets"
}

// Env returns the value of an environment variable in the pod template, or "".
func (s statefulSet) Env(name string) string {
	for _, c := range s.Spec.Template.Spec.Containers {
		for _, v := range c.Env {
			if v.Name == name {
				return v.Value
			}
		}
	}
	return ""
}

// kubeContainer is a container in a pod template.
type kubeContainer struct {
	Env []struct {
		Name  string `json:"Name"`
		Value string `json:"Value"`
	} `json:"Env"`
}

// kubeVolume is a volume in a pod template.
type kubeVolume struct {
	Name        string `json:"Name"`
	DownwardAPI struct {
		Items []struct {
			Path     string `json:"Path"`
			FieldRef struct {
				FieldPath string `json:"FieldPath"`
			} `json:"FieldRef"`
		} `json:"Items"`
	} `json:"DownwardAPI"`
}

// kubePod is a group of containers.
type kubePod struct {
	ObjectMeta `json:"metadata"`
	Status     struct {
		Conditions        []podCondition    `json:"Conditions"`
		ContainerStatuses []containerStatus `json:"ContainerStatuses"`
	} `json:"Status"`
}

func (kubePod) collectionPath(namespace string) string {
	return "/api/v1/namespaces/" + namespace + "/pods"
}

// podCondition is one aspect of a pod's status.
type podCondition struct {
	Type   string `json:"Type"`
	Status string `json:"Status"`
}

// containerStatus is the state of a container.
type containerStatus struct {
	Name  string `json:"Name"`
	State struct {
		Running *struct{} `json:"Running"`
	} `json:"State"`
}

// IsReady reports whether the pod is ready and is not being deleted.
func (p kubePod) IsReady() bool {
	return p.DeletionTimestamp == "" && slices.Contains(p.Status.Conditions, podCondition{"Ready", "True"})
}

// IsRunning reports whether the named container is running.
func (p kubePod) IsRunning(container string) bool {
	return slices.ContainsFunc(p.Status.ContainerStatuses, func(c containerStatus) bool {
		return c.Name == container && c.State.Running != nil
	})
}

// Revision returns the revision of the statefulSet that the pod was created from.
func (p kubePod) Revision() string { return p.Labels["controller-revision-hash"] }
