package store

import (
	"encoding/json"
	"fmt"
)

// The floating addresses are stored in a backup's metadata rather than in the Snapshot, so that a witness can record them
// and no encryption key is needed to read them. The metadata is a JSON array with an object for each cluster item, and
// older versions accept no other form. The addresses are therefore a further key of the first object, which is otherwise
// empty if there are no items. Older versions ignore both.
const floatingKey = "floating_addresses"

// AddFloatingAddresses returns a backup's metadata with the cluster's floating addresses and their VRRP router IDs.
func AddFloatingAddresses(metadata string, routerIDs map[string]int) (string, error) {
	if len(routerIDs) == 0 {
		return metadata, nil
	}
	objects, err := parseMetadata(metadata)
	if err != nil {
		return "", err
	}
	objects[0][floatingKey], _ = json.Marshal(routerIDs) // its types cannot fail to encode
	text, err := json.Marshal(objects)
	return string(text), err
}

// FloatingAddresses returns the floating addresses in a backup's metadata, with their VRRP router IDs.
func FloatingAddresses(metadata string) (routerIDs map[string]int, err error) {
	objects, err := parseMetadata(metadata)
	if err != nil || objects[0][floatingKey] == nil {
		return nil, err
	}
	if err := json.Unmarshal(objects[0][floatingKey], &routerIDs); err != nil {
		return nil, fmt.Errorf("cannot read the floating address in the backup: %w", err)
	}
	return routerIDs, nil
}

// parseMetadata returns the objects in a backup's metadata. There is at least one.
func parseMetadata(metadata string) (objects []map[string]json.RawMessage, err error) {
	if metadata != "" {
		if err := json.Unmarshal([]byte(metadata), &objects); err != nil {
			return nil, fmt.Errorf("cannot read the backup's metadata: %w", err)
		}
	}
	if len(objects) == 0 {
		objects = append(objects, map[string]json.RawMessage{})
	}
	return objects, nil
}
