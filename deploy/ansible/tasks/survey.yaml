# Decides whether the hosts form a new cluster (new_cluster), and whether a host must join one (joins).
- name: Check the node's name
  ansible.builtin.assert:
    quiet: true
    that:
      - quorumta_node is match('[A-Za-z0-9][A-Za-z0-9_-]*$')
      - groups.quorumta | map('extract', hostvars, 'quorumta_node') | select('eq', quorumta_node) | list | length == 1
    fail_msg: The node name {{ quorumta_node }} is invalid or not unique. Set quorumta_node for {{ inventory_hostname }}.

- name: List the node's files
  ansible.builtin.find:
    paths: ["{{ quorumta_dir }}", "{{ quorumta_data }}"]
    patterns: [quorumta.yaml, first-start.json, ca.key, mx.key, "{{ quorumta_node }}.key", id, state]
    file_type: any
  register: listing

- name: Find out whether the node is running
  ansible.builtin.command: systemctl is-active {{ quorumta_service | quote }}
  register: service
  changed_when: false
  failed_when: false

- name: Note what the host has
  vars:
    paths: "{{ listing.files | map(attribute='path') | list }}"
  ansible.builtin.set_fact:
    has_config: "{{ [quorumta_dir, 'quorumta.yaml'] | path_join in paths }}"
    has_node_key: "{{ [quorumta_dir, quorumta_node ~ '.key'] | path_join in paths }}"
    has_ca_key: "{{ [quorumta_dir, 'ca.key'] | path_join in paths }}"
    has_mx_key: "{{ [quorumta_dir, 'mx.key'] | path_join in paths }}"
    has_data: "{{ service.stdout == 'active' or [quorumta_data, 'id'] | path_join in paths or [quorumta_data, 'state'] | path_join in paths }}"
    may_start_empty: "{{ [quorumta_dir, 'first-start.json'] | path_join in paths }}"

- name: Decide how the node starts
  vars:
    states: "{{ ansible_play_hosts | map('extract', hostvars, 'has_config') | list + ansible_play_hosts | map('extract', hostvars, 'has_data') | list }}"
  ansible.builtin.set_fact:
    new_cluster: "{{ states is not any }}"
    joins: "{{ states is any and not has_data and not may_start_empty }}"

- name: Refuse to create a cluster from some of the hosts
  ansible.builtin.fail:
    msg: None of the selected hosts has a node. Include a member of the cluster in --limit, or all hosts for a new cluster.
  when: new_cluster and ansible_play_hosts | length < groups.quorumta | length

- name: Refuse to replace a node whose disk may only be missing
  ansible.builtin.fail:
    msg: >-
      {{ quorumta_data }} is empty, but this node has run before. Check that its disk is mounted. If the data is lost,
      stop the service, delete {{ quorumta_dir }}/quorumta.yaml and run the playbook again, which replaces the node.
  when: joins and has_config

- name: Refuse to replace a node that still has data
  ansible.builtin.fail:
    msg: >-
      {{ quorumta_data }} holds a node's data, but {{ quorumta_dir }} lacks its key. Move the data aside, run the
      playbook again, and then run quorumta queue import on the old directory.
  when: has_data and not has_config and not has_node_key
