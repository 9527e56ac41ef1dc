# nfpm definition of the server package. main.go sets the ${…} variables.
name: quorumta
arch: ${ARCH}
version_schema: none
version: ${VERSION}
release: ${RELEASE}
section: mail
priority: optional
maintainer: ${MAINTAINER}
license: see /usr/share/doc/quorumta/copyright
description: |
  highly available SMTP relay with a replicated queue
  A mail transport agent that replicates its queue with Raft. It acknowledges
  a message only after a quorum of nodes has stored it, and delivery fails
  over automatically when a node is lost.

  Run "quorumta init" to set up a node on this machine.
suggests: [keepalived, curl]
contents:
  - {src: "${STAGE}/quorumta", dst: /usr/bin/quorumta, expand: true, file_info: {mode: 0755}}
  - {src: "../quorumta.service", dst: /usr/lib/systemd/system/quorumta.service, expand: true, file_info: {mode: 0644}}
  - {src: "../quorumta-smtp.socket", dst: /usr/lib/systemd/system/quorumta-smtp.socket, expand: true, file_info: {mode: 0644}}
  - {src: "../logrotate", dst: /etc/logrotate.d/quorumta, type: "config|noreplace", expand: true, file_info: {mode: 0644}}
  - {src: "${STAGE}/share", dst: /usr/share, type: tree, expand: true}
  - {dst: /usr/share/quorumta, type: dir, file_info: {mode: 0755}}
  - {dst: /usr/share/quorumta/keepalived, type: dir, file_info: {mode: 0755}}
  - {src: "../keepalived/keepalived.conf", dst: /usr/share/quorumta/keepalived/keepalived.conf, file_info: {mode: 0644}}
  # SELinux lets keepalived's scripts connect to the node only from this directory.
  - {dst: /usr/libexec/keepalived, type: dir, file_info: {mode: 0755}}
  - {src: "../keepalived/quorumta-check", dst: /usr/libexec/keepalived/quorumta-check, file_info: {mode: 0755}}
  # Playbooks of earlier releases copy this file.
  - {src: "../keepalived/quorumta-check", dst: /usr/share/quorumta/keepalived/quorumta-check, file_info: {mode: 0755}}
  - {src: "${STAGE}/doc/quorumta", dst: /usr/share/doc/quorumta, type: tree, expand: true}
  - {src: "${STAGE}/zsh/_quorumta", dst: /usr/share/zsh/vendor-completions/_quorumta, expand: true, packager: deb}
  - {src: "${STAGE}/quorumta.deb.copyright", dst: /usr/share/doc/quorumta/copyright, expand: true, packager: deb}
  - {src: "${STAGE}/zsh/_quorumta", dst: /usr/share/zsh/site-functions/_quorumta, expand: true, packager: rpm}
  - {src: "${STAGE}/quorumta.rpm.copyright", dst: /usr/share/doc/quorumta/copyright, type: license, expand: true, packager: rpm}
  - {dst: /etc/quorumta, type: dir, file_info: {mode: 0755, owner: quorumta, group: quorumta}, packager: rpm}
  - {dst: /var/lib/quorumta, type: dir, file_info: {mode: 0750, owner: quorumta, group: quorumta}, packager: rpm}
rpm: {buildhost: localhost} # the real host name would make builds differ
overrides:
  deb:
    depends: ["quorumta-client (= ${VERSION})", "${LIBC}"]
    recommends: [ca-certificates]
    scripts: {preinstall: deb/node.preinst, postinstall: deb/node.postinst, preremove: deb/node.prerm, postremove: deb/node.postrm}
  rpm:
    depends: ["quorumta-client = ${VERSION}", "${LIBC}"]
    recommends: [ca-certificates]
    scripts: {postinstall: rpm/node.post, preremove: rpm/node.preun, postremove: rpm/node.postun}
