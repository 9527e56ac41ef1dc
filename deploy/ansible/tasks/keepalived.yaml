# Installs the keepalived files of the quorumta package, with this cluster's address.
- name: Check the floating address
  ansible.builtin.assert:
    quiet: true
    that:
      - quorumta_floating_address is match('([0-9]+[.]){3}[0-9]+$')
      - quorumta_router_id | default(25) | int in range(1, 256)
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

- name: Install the health check of an older package
  ansible.builtin.copy: {src: "{{ quorumta_share }}/keepalived/quorumta-check", dest: "/etc/keepalived/", remote_src: true, mode: "0755"}
  when: "'/etc/keepalived/quorumta-check' in shipped.content | b64decode"

# It cannot be validated, because "keepalived --config-test" of version 2.2.7 kills itself.
- name: Install the configuration
  ansible.builtin.copy:
    content: >-
      {{ shipped.content | b64decode
      | regex_replace('ADDRESS=.*', 'ADDRESS=' ~ quorumta_floating_address)
      | regex_replace('INTERFACE=.*', 'INTERFACE=' ~ (routes.stdout | from_json | last).dev)
      | regex_replace('ROUTER_ID=.*', 'ROUTER_ID=' ~ quorumta_router_id | default(25))
      | regex_replace('METRICS=.*', 'METRICS=' ~ (quorumta_metrics | regex_replace('^:', '127.0.0.1:'))) }}
    dest: "/etc/keepalived/keepalived.conf"
    mode: "0644"
  register: vrrp

- name: Start or reload keepalived
  ansible.builtin.systemd: {name: keepalived, state: "{{ 'reloaded' if vrrp is changed else 'started' }}", enabled: true}
