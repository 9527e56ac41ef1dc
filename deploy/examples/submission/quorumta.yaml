# A submission server. Clients authenticate with a password over TLS, or with a
# certificate signed by the CA in machines.pem. Edit hostname, postmaster and the
# tables: "logins" holds password hashes (mode 0600), and "senders" lists the users
# who may send from each address.
#
# To generate the keys, run:
# quorumta init --dir /etc/quorumta --nodes 1 && chown -R quorumta: /etc/quorumta
node: n1
user: quorumta
cluster: {members: {n1: "127.0.0.1:7901"}, tls: {ca: n1/ca.pem, cert: n1/n1.pem, key: n1/n1.key}}
hostname: send.mill.example
postmaster: admins@mill.example
tls: {cert: n1/mx.pem, key: n1/mx.key, clients: machines.pem}
nets: {private: [0.0.0.0/8, 10.0.0.0/8, 127.0.0.0/8, 169.254.0.0/16, 172.16.0.0/12, 192.168.0.0/16, "::1", "fc00::/7", "fe80::/10"]}
lookups:
  - {name: hashes, file: logins}
  - {name: senders, file: senders}
logins: [{name: people, password: lookups.hashes.get(login), senders: lookups.senders.find(address)}]
listeners:
  - {name: submission, address: ":587", tls: require, logins: [people], submission: {hide_client: true}}
  - {name: submissions, address: ":465", tls: implicit, logins: [people], submission: {hide_client: true}}
policy:
  rcpt:
    - {name: known, if: client.login != "" || client.certificate != "", do: accept}
    - {name: strangers, do: reject, reply: 530 5.7.0 Authentication required}
routers: [{name: internet, mx: {}, ignore_target_hosts: [private]}]
