# nfpm definition of the sendmail package. main.go sets the ${…} variables.
name: quorumta-client
arch: ${ARCH}
version_schema: none
version: ${VERSION}
release: ${RELEASE}
section: mail
priority: optional
maintainer: ${MAINTAINER}
license: see /usr/share/doc/quorumta-client/copyright
description: |
  sendmail command for quorumta clusters
  Submits mail from local programs, such as cron and PHP, to a local or remote
  quorumta node. If no node is available, it spools the mail and retries.
contents:
  - {src: "${STAGE}/quorumta-client", dst: /usr/bin/quorumta-client, expand: true, file_info: {mode: 0755}}
  - {src: "../quorumta-client.service", dst: /usr/lib/systemd/system/quorumta-client.service, expand: true, file_info: {mode: 0644}}
  - {src: "../client.yaml", dst: /etc/quorumta/client.yaml, type: "config|noreplace", expand: true, file_info: {mode: 0644}}
  - {src: "${STAGE}/client-share", dst: /usr/share, type: tree, expand: true}
  - {src: "${STAGE}/doc/quorumta-client", dst: /usr/share/doc/quorumta-client, type: tree, expand: true}
  - {src: "${STAGE}/quorumta-client.deb.copyright", dst: /usr/share/doc/quorumta-client/copyright, expand: true, packager: deb}
  - {src: ../bin/quorumta-client, dst: /usr/sbin/sendmail, type: symlink, packager: deb}
  - {src: ../bin/quorumta-client, dst: /usr/sbin/rmail, type: symlink, packager: deb}
  - {src: ../bin/quorumta-client, dst: /usr/sbin/runq, type: symlink, packager: deb}
  - {src: ../sbin/sendmail, dst: /usr/lib/sendmail, type: symlink, packager: deb}
  - {src: quorumta-client, dst: /usr/bin/mailq, type: symlink, packager: deb}
  - {src: quorumta-client, dst: /usr/bin/newaliases, type: symlink, packager: deb}
  - {src: "${STAGE}/quorumta-client.rpm.copyright", dst: /usr/share/doc/quorumta-client/copyright, type: license, expand: true, packager: rpm}
  # Every user can leave mail in the spool, but only its owner can list it.
  - {dst: /var/spool/quorumta, type: dir, file_info: {mode: 03733, owner: quorumta, group: quorumta}, packager: rpm}
rpm: {buildhost: localhost} # the real host name would make builds differ
overrides:
  deb:
    depends: [adduser, "${LIBC}"]
    recommends: [ca-certificates]
    provides: [mail-transport-agent]
    conflicts: [mail-transport-agent]
    replaces: [mail-transport-agent]
    scripts: {postinstall: deb/client.postinst, preremove: deb/client.prerm, postremove: deb/client.postrm}
  rpm:
    depends: [shadow-utils, /usr/sbin/alternatives, "${LIBC}"]
    recommends: [ca-certificates]
    provides: [MTA, smtpdaemon, /usr/sbin/sendmail]
    scripts: {preinstall: rpm/client.pre, postinstall: rpm/client.post, preremove: rpm/client.preun, postremove: rpm/client.postun}
