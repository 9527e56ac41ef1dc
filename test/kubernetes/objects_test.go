package kubernetes

import (
	"encoding/json"
	"time"
)

// These types hold the fields of the Kubernetes API that the simulation reads.

type metadata struct {
	Name, Namespace, UID       string
	Labels, Annotations        map[string]string
	DeletionTimestamp          *time.Time
	DeletionGracePeriodSeconds *int
}

type podObject struct {
	Metadata metadata
	Spec     struct {
		NodeName, Hostname, Subdomain, ServiceAccountName, RestartPolicy string
		TerminationGracePeriodSeconds                                    int
		SecurityContext                                                  securityContext
		InitContainers, Containers                                       []containerSpec
		Volumes                                                          []volumeSpec
		ReadinessGates                                                   []struct{ ConditionType string }
	}
	Status podStatus
}

// hasCondition reports whether the pod's condition of this type is true.
func (p podObject) hasCondition(kind string) bool {
	for _, c := range p.Status.Conditions {
		if c.Type == kind {
			return c.Status == "True"
		}
	}
	return false
}

type securityContext struct {
	RunAsUser, RunAsGroup, FSGroup *int
	SupplementalGroups             []int
	FSGroupChangePolicy            string
	RunAsNonRoot                   *bool
	ReadOnlyRootFilesystem         bool
}

type containerSpec struct {
	Name, Image, WorkingDir, RestartPolicy           string
	TerminationMessagePath, TerminationMessagePolicy string
	Command, Args                                    []string
	Env                                              []envVar
	EnvFrom                                          []struct {
		Prefix                  string
		SecretRef, ConfigMapRef *reference
	}
	Ports []struct {
		Name          string
		ContainerPort int
	}
	VolumeMounts []struct {
		Name, MountPath, SubPath, SubPathExpr string
		ReadOnly                              bool
	}
	StartupProbe, LivenessProbe, ReadinessProbe *probe
	Lifecycle                                   struct{ PostStart, PreStop *handler }
	SecurityContext                             securityContext
}

type envVar struct {
	Name, Value string
	ValueFrom   *struct {
		FieldRef                      *fieldRef
		SecretKeyRef, ConfigMapKeyRef *reference
	}
}

type fieldRef struct{ FieldPath string }

// reference names a Secret or ConfigMap, and optionally some of its keys.
type reference struct {
	Name, SecretName, Key string
	Optional              bool
	DefaultMode           *int
	Items                 []struct {
		Key, Path string
		Mode      *int
		FieldRef  *fieldRef
	}
}

type volumeSpec struct {
	Name                  string
	EmptyDir              *struct{}
	PersistentVolumeClaim *struct{ ClaimName string }
	Projected             *struct {
		DefaultMode *int
		Sources     []projection
	}
	projection
}

type projection struct {
	Secret, ConfigMap, DownwardAPI *reference
	ServiceAccountToken            *struct{ Path string }
}

type probe struct {
	handler
	InitialDelaySeconds, PeriodSeconds, TimeoutSeconds, SuccessThreshold, FailureThreshold int
}

type handler struct {
	Exec               *struct{ Command []string }
	HTTPGet, TCPSocket *struct {
		Path string
		Port json.RawMessage // a number or a name
	}
	Sleep *struct{ Seconds int }
}

type podStatus struct {
	Phase                 string            `json:"phase"`
	PodIP                 string            `json:"podIP,omitempty"`
	StartTime             time.Time         `json:"startTime"`
	Conditions            []condition       `json:"conditions"`
	InitContainerStatuses []containerStatus `json:"initContainerStatuses,omitempty"`
	ContainerStatuses     []containerStatus `json:"containerStatuses"`
}

type condition struct {
	Type               string    `json:"type"`
	Status             string    `json:"status"`
	LastTransitionTime time.Time `json:"lastTransitionTime"`
}

type containerStatus struct {
	Name         string         `json:"name"`
	Image        string         `json:"image"`
	Ready        bool           `json:"ready"`
	Started      bool           `json:"started"`
	RestartCount int            `json:"restartCount"`
	State        containerState `json:"state"`
	LastState    containerState `json:"lastState"`
}

type containerState struct {
	Waiting    *stateDetails `json:"waiting,omitempty"`
	Running    *stateDetails `json:"running,omitempty"`
	Terminated *stateDetails `json:"terminated,omitempty"`
}

type stateDetails struct {
	Reason     string    `json:"reason,omitempty"`
	Message    string    `json:"message,omitempty"`
	ExitCode   int       `json:"exitCode,omitempty"`
	StartedAt  time.Time `json:"startedAt,omitzero"`
	FinishedAt time.Time `json:"finishedAt,omitzero"`
}

type secretObject struct {
	Metadata metadata
	Data     map[string][]byte
}

type configMapObject struct {
	Data       map[string]string
	BinaryData map[string][]byte
}

type claimObject struct {
	Metadata metadata
	Spec     struct {
		VolumeName string
		Resources  struct{ Requests struct{ Storage string } }
	}
}

type serviceObject struct {
	Metadata metadata
	Spec     struct {
		ClusterIP string
		Ports     []struct {
			Name string
			Port int
		}
	}
}

// hasAddress reports whether the Service has a cluster IP address, unlike a headless one.
func (s serviceObject) hasAddress() bool { return s.Spec.ClusterIP != "" && s.Spec.ClusterIP != "None" }

type endpointSlice struct {
	Metadata  metadata
	Endpoints []struct {
		Addresses  []string
		Hostname   string
		Conditions struct{ Ready bool }
	}
	Ports []struct {
		Name string
		Port int
	}
}
