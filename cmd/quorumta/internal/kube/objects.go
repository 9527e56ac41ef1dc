package kube

import "slices"

// Object is one of the types in this file. They have only the fields that the chart's pods use.
type Object interface {
	name() string
	// collection returns the URL path of all objects of the type.
	collection(namespace string) string
}

// Meta is an object's metadata.
type Meta struct {
	Name              string            `json:"name,omitempty"`
	ResourceVersion   string            `json:"resourceVersion,omitempty"`
	DeletionTimestamp string            `json:"deletionTimestamp,omitempty"`
	Labels            map[string]string `json:"labels,omitempty"`
	Annotations       map[string]string `json:"annotations,omitempty"`
}

func (m Meta) name() string { return m.Name }

// Secret holds secret files.
type Secret struct {
	Meta `json:"metadata"`
	Data map[string][]byte `json:"data,omitempty"`
}

func (Secret) collection(namespace string) string {
	return "/api/v1/namespaces/" + namespace + "/secrets"
}

// ConfigMap holds strings.
type ConfigMap struct {
	Meta `json:"metadata"`
	Data map[string]string `json:"data,omitempty"`
}

func (ConfigMap) collection(namespace string) string {
	return "/api/v1/namespaces/" + namespace + "/configmaps"
}

// Claim is a PersistentVolumeClaim.
type Claim struct {
	Meta `json:"metadata"`
}

func (Claim) collection(namespace string) string {
	return "/api/v1/namespaces/" + namespace + "/persistentvolumeclaims"
}

// Node is a machine.
type Node struct {
	Meta `json:"metadata"`
}

func (Node) collection(string) string { return "/api/v1/nodes" }

// StatefulSet manages numbered pods.
type StatefulSet struct {
	Meta `json:"metadata"`
	Spec struct {
		Template struct {
			Meta `json:"metadata"`
			Spec struct {
				Containers []Container `json:"Containers"`
				Volumes    []Volume    `json:"Volumes"`
			} `json:"Spec"`
		} `json:"Template"`
	} `json:"Spec"`
	Status struct {
		UpdateRevision string `json:"UpdateRevision"`
	} `json:"Status"`
}

func (StatefulSet) collection(namespace string) string {
	return "/apis/apps/v1/namespaces/" + namespace + "/statefulsets"
}

// Env returns the value of an environment variable in the pod template, or "".
func (s StatefulSet) Env(name string) string {
	for _, c := range s.Spec.Template.Spec.Containers {
		for _, v := range c.Env {
			if v.Name == name {
				return v.Value
			}
		}
	}
	return ""
}

// Container is a container in a pod template.
type Container struct {
	Env []struct {
		Name  string `json:"Name"`
		Value string `json:"Value"`
	} `json:"Env"`
}

// Volume is a volume in a pod template.
type Volume struct {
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

// Pod is a group of containers.
type Pod struct {
	Meta   `json:"metadata"`
	Status struct {
		Conditions        []Condition       `json:"Conditions"`
		ContainerStatuses []ContainerStatus `json:"ContainerStatuses"`
	} `json:"Status"`
}

func (Pod) collection(namespace string) string { return "/api/v1/namespaces/" + namespace + "/pods" }

// Condition is one aspect of a pod's status.
type Condition struct {
	Type   string `json:"Type"`
	Status string `json:"Status"`
}

// ContainerStatus is the state of a container.
type ContainerStatus struct {
	Name  string `json:"Name"`
	State struct {
		Running *struct{} `json:"Running"`
	} `json:"State"`
}

// IsReady reports whether the pod is ready and is not being deleted.
func (p Pod) IsReady() bool {
	return p.DeletionTimestamp == "" && slices.Contains(p.Status.Conditions, Condition{"Ready", "True"})
}

// IsRunning reports whether the named container is running.
func (p Pod) IsRunning(container string) bool {
	return slices.ContainsFunc(p.Status.ContainerStatuses, func(c ContainerStatus) bool {
		return c.Name == container && c.State.Running != nil
	})
}

// Revision returns the revision of the StatefulSet that the pod was created from.
func (p Pod) Revision() string { return p.Labels["controller-revision-hash"] }
