# Installs the keepalived files of the quorumta package, with this cluster's address.
- name: Check the floating address
  ansible.builtin.assert:
    quiet: true
    that:
      - quorumta_floating_address is match('([0-9]+[.]){3}[0-9]+$')
      - quorumta_router_id | default(1) | int in range(1, 256)
      - quorumta_smtp is match('(0[.]0[.]0[.]0|systemd)?:')
    fail_msg: quorumta_floating_address must be an IPv4 address, quorumta_router_id from 1 to 255, and quorumta_smtp a port on all addresses.

- name: Look for a keepalived configuration that serves something else
  ansible.builtin.command: grep -sL quorumta-check /etc/keepalived/keepalived.conf
  register: foreign
  changed_when: false
  failed_when: false

- name: Refuse to replace it
  ansible.builtin.fail: {msg: "{{ foreign.stdout }} is not quorumta's. Delete it if it is unused, or set up the address by hand."}
  when: foreign.stdout != ''

- name: Look for keepalived and curl
  ansible.builtin.shell: command -v keepalived && command -v curl
  register: programs
  changed_when: false
  failed_when: false

- name: Install keepalived and curl
  ansible.builtin.package: {name: [keepalived, curl]}
  when: programs.rc != 0

- name: Find the interface whose subnet contains the address
  ansible.builtin.command: ip -json route show scope link match {{ quorumta_floating_address }}
  register: routes
  changed_when: false

- name: Require such an interface
  ansible.builtin.fail: {msg: "{{ quorumta_floating_address }} is in no subnet of {{ inventory_hostname }}."}
  when: routes.stdout | from_json | length == 0

- name: Read the shipped configuration
  ansible.builtin.slurp: {src: "{{ quorumta_share }}/keepalived/keepalived.conf"}
  register: shipped

# This includes the hosts outside --limit, because nodes with different IDs would each take the address.
- name: Read the address and router ID of every host
  ansible.builtin.command: sed -nE 's/^[$](ADDRESS|ROUTER_ID)=//p' /etc/keepalived/keepalived.conf
  delegate_to: "{{ item }}"
  loop: "{{ groups.quorumta }}"
  when: quorumta_router_id is undefined
  register: peers
  changed_when: false
  failed_when: false
  ignore_unreachable: true
  any_errors_fatal: false # it would end the play despite ignore_unreachable

- name: List the installed router IDs, those for this address first
  vars:
    files: "{{ peers.results | map(attribute='stdout_lines', default=[]) | selectattr('1', 'defined') | list }}"
  ansible.builtin.set_fact:
    installed_ids: "{{ (files | selectattr('0', 'eq', quorumta_floating_address) | list + files) | map('last') | list }}"

- name: Refuse to guess the router ID
  ansible.builtin.fail: {msg: "An unreachable host may have a router ID. Start that host, or set quorumta_router_id."}
  when: installed_ids | length == 0 and peers.results | selectattr('unreachable', 'defined') | list | length > 0

# Until the rollout reaches this node, that may differ from quorumta_metrics.
- name: Read the node's admin.metrics
  ansible.builtin.command:
    argv: [grep, -m1, -soP, '^[^#]*\bmetrics: *\W??\K[][\w.:-]*:\d+', "{{ quorumta_dir }}/quorumta.yaml"]
  register: metrics
  changed_when: false
  failed_when: false

# It cannot be validated, because "keepalived --config-test" of version 2.2.7 kills itself.
# The derived ID and the first line are those of "quorumta cluster floating-address". The node watches only such a file.
- name: Install the configuration
  vars:
    derived_id: "{{ quorumta_floating_address.split('.') | map('int') | sum % 255 + 1 }}"
    text: >-
      {{ shipped.content | b64decode
      | regex_replace('ADDRESS=.*', 'ADDRESS=' ~ quorumta_floating_address)
      | regex_replace('INTERFACE=.*', 'INTERFACE=' ~ (routes.stdout | from_json | last).dev)
      | regex_replace('ROUTER_ID=.*', 'ROUTER_ID=' ~ quorumta_router_id | default((installed_ids + [derived_id]) | first))
      | regex_replace('METRICS=.*', 'METRICS=' ~ (metrics.stdout | default(quorumta_metrics, true) | regex_replace('^:', '127.0.0.1:'))) }}
  ansible.builtin.copy:
    content: "# Written by quorumta, which never replaces an edited file. SHA-256 of the rest: {{ text | hash('sha256') }}\n{{ text }}"
    dest: "/etc/keepalived/keepalived.conf"
    mode: "0644"
  register: vrrp

- name: Start or reload keepalived
  ansible.builtin.systemd: {name: keepalived, state: "{{ 'reloaded' if vrrp is changed else 'started' }}", enabled: true}
