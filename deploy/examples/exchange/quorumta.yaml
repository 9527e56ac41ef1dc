# A replacement for an Exchange or IIS relay: applications and devices send through it
# to Microsoft 365, and Active Directory checks logins and recipients.
# Edit the names and networks, and add these files:
#   ad-ca.pem      the CA that issued the domain controllers' certificates
#   ad.password    the password of an ordinary domain account (mode 0600)
#   connector.pem  a certificate from a public CA that the Microsoft 365 connector names
#   connector.key  its private key (mode 0600); in a cluster, install and renew both on every node
#
# To generate the keys, run:
# quorumta init --dir /etc/quorumta --nodes 1 && chown -R quorumta: /etc/quorumta
node: n1
user: quorumta
cluster: {members: {n1: "127.0.0.1:7901"}, tls: {ca: n1/ca.pem, cert: n1/n1.pem, key: n1/n1.key}}
hostname: relay.corp.example
postmaster: postmaster@corp.example
tls: {cert: connector.pem, key: connector.key}
keep: {history: 35d}     # long enough for "quorumta clients" to see monthly jobs

# The bindings of the receive connectors.
listeners:
  - {name: anonymous, address: ":25", tls: offer, bare_lf: internal, submission: {from: internal}, strict: forwarders}
  - {name: client, address: ":587", tls: require, logins: [ad], bare_lf: internal, submission: {}, strict: forwarders}
# Their remote IP ranges.
nets:
  internal: [10.0.0.0/8]             # may send to the accepted domains
  relay: [10.20.0.0/24]              # may send anywhere
  forwarders: [10.0.0.25]            # servers that forward internet mail, which must not be repaired
lists: {accepted_domains: [corp.example]}
# Their permissions.
policy:
  rcpt:
    - {name: strangers, if: 'client.login == "" && !(client.ip in nets.internal)', do: reject}
    - {name: unknown, if: 'rcpt.domain in lists.accepted_domains && lookups.recipients.find(rcpt) == ""', do: reject, reply: 550 5.1.1 No such recipient}
    - {name: users, if: client.login != "", do: accept}
    - {name: relay, if: client.ip in nets.relay, do: accept}
    - {name: internal, if: rcpt.domain in lists.accepted_domains, do: accept}

# ann@corp.example, ann and CORP\ann all log in as ann@corp.example.
logins:
  - name: ad
    ldap:
      servers: ["ldaps://dc1.corp.example", "ldaps://dc2.corp.example"]
      ca: ad-ca.pem
      bind_dn: relay@corp.example
      password_file: ad.password
      base: dc=corp,dc=example
      filter: "(&(objectCategory=person)(|(userPrincipalName=%s)(sAMAccountName=%s)))"
      login_attribute: userPrincipalName
      windows_domain: CORP
    senders: lookups.owners.find(address)    # users may send only from their own addresses
lookups:
  - name: recipients                 # mailboxes, groups and contacts
    find: [address, plain]           # ann+news@ is ann@
    ldap:
      servers: ["ldaps://dc1.corp.example", "ldaps://dc2.corp.example"]
      ca: ad-ca.pem
      bind_dn: relay@corp.example
      password_file: ad.password
      base: dc=corp,dc=example
      filter: "(proxyAddresses=smtp:%s)"
      attributes: [proxyAddresses]
  - name: owners
    find: [address, plain]
    ldap:
      servers: ["ldaps://dc1.corp.example", "ldaps://dc2.corp.example"]
      ca: ad-ca.pem
      bind_dn: relay@corp.example
      password_file: ad.password
      base: dc=corp,dc=example
      filter: "(proxyAddresses=smtp:%s)"
      attributes: [userPrincipalName]

# The send connector. The host is the MX endpoint of your Microsoft 365 domain.
# For a certificate from ACME, write tls: {certificate: NAME} in the transport.
transports:
  - {name: connector, smtp: {tls: {cert: connector.pem, key: connector.key}}}
routers:
  - {name: microsoft, hosts: [corp-example.mail.protection.outlook.com], tls: verify, transport: connector}
