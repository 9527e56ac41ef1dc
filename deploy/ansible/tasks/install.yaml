# The configuration comes last, so that it never refers to a missing file.
- name: Install the validated files
  ansible.builtin.copy:
    src: "{{ quorumta_dir }}/staged/{{ item }}"
    dest: "{{ [quorumta_dir, item] | path_join | dirname }}/"
    remote_src: true
    backup: true
    owner: "{{ quorumta_user }}"
    mode: "0600"
  loop: "{{ quorumta_copied_files + ['quorumta.yaml'] }}"
  register: replaced
  no_log: true
