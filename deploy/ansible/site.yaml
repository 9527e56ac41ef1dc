# Sets up a quorumta cluster, adds and replaces nodes, and rolls out configuration changes one node at a time:
#
#   ansible-playbook -i inventory.yaml site.yaml
#
# The hosts need the quorumta package, and the control machine needs the quorumta binary.
# inventory.yaml and group_vars/all.yaml describe the variables.
#
# New files are validated on all nodes in /etc/quorumta/staged, under the service's restrictions. If a
# setting needs a restart, the playbook waits until the node can stop without interrupting mail, and reserves
# it. A failed reload restores that node's files and stops the rollout. The playbook also stops at a defect
# that a node has not accepted, unless you add -e quorumta_force=true.
#
# To change the cluster's members, prepare as follows and run the playbook again:
#
#   Add a node                Install the package, and add the host to the inventory. At five nodes, also
#                             raise the number of replicas.
#   Replace a dead machine    Install the package on a new machine, and give it the dead one's name in the
#                             inventory. Its address may differ.
#   Replace a lost data disk  Stop the service and delete /etc/quorumta/quorumta.yaml. Until then the
#                             playbook stops, because the disk may only be unmounted.
#   Remove a node             Run "quorumta cluster remove NAME", and delete the host from the inventory.
#
# New nodes join one at a time, with a token and the CA key from a running member. The cluster must have a
# quorum, but secrets/ is not needed. With --limit, include at least one existing member.

- name: Validate the configuration on all nodes, and start those that are not running
  hosts: quorumta
  gather_facts: false
  any_errors_fatal: true
  tasks:
    - ansible.builtin.import_tasks: tasks/survey.yaml

    - name: Generate the cluster's certificates
      ansible.builtin.command: >-
        {{ quorumta_local_binary | quote }} init --ensure --json --dir {{ quorumta_secrets | quote }}
        --domain {{ quorumta_domain | default(quorumta_hostname.partition('.')[2]) | quote }} --port {{ quorumta_cluster_port }}
        {% for name in groups.quorumta %} --node {{ hostvars[name].quorumta_node }}={{ hostvars[name].quorumta_address | quote }}{% endfor %}
      delegate_to: localhost
      vars: {ansible_become: false}
      run_once: true
      when: new_cluster
      register: init
      changed_when: init.rc == 0 and (init.stdout | from_json).changed > 0

    # Only once: a node renews its own certificate, and first-start.json would let it start
    # without its queue if its disk were missing.
    - name: Install the keys of an initial member
      ansible.builtin.copy:
        src: "{{ quorumta_secrets }}/{{ quorumta_node }}/{{ item }}"
        dest: "{{ quorumta_dir }}/"
        owner: "{{ quorumta_user }}"
        mode: "0600"
      loop: [ca.pem, ca.key, "{{ quorumta_node }}.pem", "{{ quorumta_node }}.key", mx.pem, mx.key, first-start.json]
      when: new_cluster
      no_log: true

    - name: Stage the tables and keys
      ansible.builtin.copy:
        src: "{{ playbook_dir }}/files/{{ item }}"
        dest: "{{ [quorumta_dir, 'staged', item] | path_join | dirname }}/"
        owner: "{{ quorumta_user }}"
        mode: "0600"
      loop: "{{ quorumta_copied_files }}"
      no_log: true

    - name: Create the staging directory
      ansible.builtin.file: {path: "{{ quorumta_dir }}/staged", state: directory, owner: "{{ quorumta_user }}", mode: "0700"}

    - name: Stage the configuration
      ansible.builtin.template:
        src: quorumta.yaml.j2
        dest: "{{ quorumta_dir }}/staged/quorumta.yaml"
        owner: "{{ quorumta_user }}"
        mode: "0600"
      diff: false # it may contain passwords

    # This fails for a defect that the node has not accepted. A host that has yet to join has no keys, and
    # takes the cluster as it is, with its defects and an even number of nodes.
    - name: Validate the staged files
      ansible.builtin.command: >-
        {{ quorumta_binary | quote }} check --config {{ quorumta_dir | quote }}/staged/quorumta.yaml
        {{ '--force' if quorumta_force | default(false) | bool or not (has_data or new_cluster) else '' }}
        {{ '--no-secrets' if joins else '' }}
      changed_when: false

    # These nodes handle no mail, and a new cluster needs all of them before it can start.
    - name: Start the node
      when: service.stdout != 'active' and not joins
      block:
        - ansible.builtin.import_tasks: tasks/install.yaml
        - name: Enable and start the service
          ansible.builtin.systemd: {name: "{{ quorumta_service }}", state: started, enabled: true}

# This precedes the rollout, because a cluster with a dead member cannot spare another node.
- name: Add new and replaced nodes, one at a time
  hosts: quorumta
  gather_facts: false
  serial: 1
  any_errors_fatal: true
  tasks:
    - name: Add the node
      ansible.builtin.include_tasks: tasks/join.yaml
      when: joins

# This precedes the rollout too, because the holder of the address can be spared only if another node can take it.
- name: Set up the floating address, one node at a time
  hosts: quorumta
  gather_facts: false
  serial: 1
  any_errors_fatal: true
  tags: keepalived
  tasks:
    - name: Configure keepalived
      ansible.builtin.include_tasks: tasks/keepalived.yaml
      when: quorumta_floating_address | default('') != ''

- name: Roll out the configuration, one node at a time
  hosts: quorumta
  gather_facts: false
  serial: 1
  any_errors_fatal: true
  vars:
    quorumta: "{{ quorumta_binary | quote }}"
    config: "--config {{ quorumta_dir | quote }}/quorumta.yaml"
  tasks:
    - name: Apply the staged files
      when: service.stdout == 'active'
      block:
        - ansible.builtin.import_tasks: tasks/install.yaml

        # Not a handler, so that the next run completes an interrupted one.
        - name: Reload the node
          ansible.builtin.command: "{{ quorumta }} reload --json {{ config }} {{ '--force' if quorumta_force | default(false) | bool else '' }}"
          register: reload
          # Useless lines do not stop a reload. Those in the staged files have been judged above.
          failed_when: reload.rc != 0 and '"useless_lines"' not in reload.stdout
          changed_when: (reload.rc == 0 or '"useless_lines"' in reload.stdout) and (reload.stdout | from_json).changed > 0
      rescue:
        - name: Put the previous files back
          ansible.builtin.copy: {src: "{{ item.backup_file }}", dest: "{{ item.dest }}", remote_src: true, owner: "{{ quorumta_user }}", mode: "0600"}
          loop: "{{ replaced.results | selectattr('backup_file', 'defined') | list }}"
          no_log: true

        - name: Stop the rollout
          ansible.builtin.fail: {msg: "{{ inventory_hostname }} keeps its previous configuration."}

    - name: Restart the node if a changed key requires that
      when: reload is not skipped and (reload.stdout | from_json).restart | length > 0
      block:
        - name: Check whether the installed version can reserve a node
          ansible.builtin.command: "{{ quorumta }} cluster wait --help"
          register: wait_help
          changed_when: false

        - name: Wait until the cluster can spare the node, and reserve it
          ansible.builtin.command: >-
            {{ quorumta }} cluster wait {{ quorumta_node }} --spare {{ '--reserve' if '--reserve' in wait_help.stdout else '' }} {{ config }}
          changed_when: false

        - name: Restart the service
          ansible.builtin.systemd: {name: "{{ quorumta_service }}", state: restarted}
          register: restarted

    # admin.metrics may have changed, and the next node may need this one to take the address.
    - name: Update keepalived
      ansible.builtin.include_tasks: tasks/keepalived.yaml
      when: restarted is defined and restarted is changed and quorumta_floating_address | default('') != ''
      tags: keepalived

    - name: Wait until the node accepts mail and has caught up
      ansible.builtin.command: "{{ quorumta }} cluster wait {{ quorumta_node }} {{ config }}"
      changed_when: false
