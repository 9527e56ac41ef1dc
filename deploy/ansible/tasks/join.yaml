# Has a running member admit this host. If a dead member has the same name, this host replaces it.
- name: Choose a member that has the CA key
  ansible.builtin.set_fact:
    member: >-
      {%- for name in ansible_play_hosts_all if hostvars[name].has_ca_key and not hostvars[name].joins -%}
      {{ name if loop.first else '' }}
      {%- endfor -%}
    joining_dir: "{{ quorumta_dir }}/joining"

- name: Require such a member
  ansible.builtin.fail: {msg: "No selected member has ca.key, so none can admit {{ inventory_hostname }}."}
  when: not member

- name: Get a join token and the CA key
  delegate_to: "{{ member }}"
  vars:
    cluster: "{{ hostvars[member].quorumta_binary | quote }} cluster"
    config: "--config {{ hostvars[member].quorumta_dir | quote }}/quorumta.yaml"
  block:
    - name: Wait until the member is ready
      ansible.builtin.command: "{{ cluster }} wait --local {{ config }}"
      changed_when: false

    - name: Update the member's key files after a CA rotation
      ansible.builtin.command: "{{ cluster }} certificate install --json {{ config }}"
      register: updated
      changed_when: updated.rc == 0 and (updated.stdout | from_json).changed > 0

    - name: Read the CA key
      ansible.builtin.slurp: {src: "{{ hostvars[member].quorumta_dir }}/ca.key"}
      register: ca_key
      no_log: true

    - name: Create a join token
      ansible.builtin.command: "{{ cluster }} token --for 10m {{ config }}"
      register: token
      failed_when: false
      no_log: true

- name: Report why there is no token
  ansible.builtin.fail: {msg: "{{ token.stderr }}"}
  when: token.rc != 0

- name: Remove the files of an interrupted join
  ansible.builtin.file: {path: "{{ joining_dir }}", state: absent}

# The tables are staged, and are checked below. The cluster needs a few seconds to notice that a member is dead.
- name: Join the cluster
  ansible.builtin.command:
    cmd: >-
      {{ quorumta_binary | quote }} init --join {{ hostvars[member].quorumta_endpoint | quote }} --dir {{ joining_dir | quote }}
      --name {{ quorumta_node }} --host {{ quorumta_address | quote }} --port {{ quorumta_cluster_port }} --ignore-missing-files
    stdin: "{{ token.stdout }}"
  register: admission
  until: admission.rc == 0
  retries: 5
  delay: 3
  ignore_errors: true
  no_log: true

- name: Report why the node was not admitted
  ansible.builtin.fail: {msg: "{{ admission.stderr }}"}
  when: admission.rc != 0

# Otherwise the key would be lost once all nodes have been replaced.
- name: Install the CA key
  ansible.builtin.copy: {content: "{{ ca_key.content | b64decode }}", dest: "{{ quorumta_dir }}/ca.key", owner: "{{ quorumta_user }}", mode: "0600"}
  no_log: true

# first-start.json comes last, because it marks the join as complete. A certificate for clients is kept.
- name: Install the node's keys
  ansible.builtin.copy:
    src: "{{ joining_dir }}/{{ quorumta_node }}/{{ item }}"
    dest: "{{ quorumta_dir }}/{{ item }}"
    remote_src: true
    owner: "{{ quorumta_user }}"
    mode: "0600"
  loop: [ca.pem, "{{ quorumta_node }}.pem", "{{ quorumta_node }}.key", mx.pem, mx.key, first-start.json]
  when: not (has_mx_key and item in ['mx.pem', 'mx.key'])
  no_log: true

- name: Remove the other generated files
  ansible.builtin.file: {path: "{{ joining_dir }}", state: absent}

- name: Validate the staged files with the keys
  ansible.builtin.command: "{{ quorumta_binary | quote }} check --force --config {{ quorumta_dir | quote }}/staged/quorumta.yaml"
  changed_when: false

- ansible.builtin.import_tasks: install.yaml

- name: Enable and start the service
  ansible.builtin.systemd: {name: "{{ quorumta_service }}", state: started, enabled: true}

- name: Wait until the node accepts mail and has caught up
  ansible.builtin.command: "{{ quorumta_binary | quote }} cluster wait --local --config {{ quorumta_dir | quote }}/quorumta.yaml"
  changed_when: false
